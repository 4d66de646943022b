"""Keeps a file that is being received: a small one in memory, any other in a temporary file."""

import asyncio
import hashlib
import tempfile
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Self

from common.errors import Unavailable
from common.ports.blob_store import IN_MEMORY_BYTES
from common.runtime.scratch import restore_scratch_folder

# How much is collected for one write to the disk.
BATCH_BYTES = 256 * 1024
SHORT_BYTES = 4096

InThread = Callable[[Callable[[], object]], Awaitable[object]]
"""Runs a function that blocks."""


@dataclass(slots=True)
class MemoryBudget:
    """The memory that all spools of a process share.

    Use it on the event loop only.
    """

    free_bytes: int


class BudgetedSpool:
    """Implements the port `Spool`.

    The file stays in memory, and needs no thread, while it has at most IN_MEMORY_BYTES and it fits into the budget.
    Only bytes that have arrived count against the budget. `expected_bytes`: the announced size, so that a large file
    takes none of it.
    """

    def __init__(
        self, budget: MemoryBudget, in_thread: InThread = asyncio.to_thread, expected_bytes: int | None = None
    ) -> None:
        self.size_bytes = 0
        self.in_thread = in_thread
        self._budget = budget
        self._charged_bytes = 0
        self._in_memory = (expected_bytes or 0) <= IN_MEMORY_BYTES
        self._chunks: list[bytes] = []
        self._file: IO[bytes] | None = None
        self._written_bytes = 0
        self._hash = hashlib.sha256()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.clear()
        self._refund()

    @property
    def content(self) -> bytes | Path:
        """The file, after `finish`.

        Don't keep it beyond the `with` block, where the budget no longer counts it.
        """
        return b"".join(self._chunks) if self._file is None else Path(self._file.name)

    def write(self, chunk: bytes) -> None:
        """Keeps long chunks without a copy.

        Joins short ones, because each takes memory and time.
        """
        self.size_bytes += len(chunk)
        if self._chunks and len(self._chunks[-1]) < SHORT_BYTES:
            self._chunks[-1] += chunk
        else:
            self._chunks.append(chunk)

    def clear(self) -> None:
        """Discards the content, so that another file can be written."""
        if self._file is not None:
            # Closing fails if the disk was full, but it removes the file all the same.
            with suppress(OSError):
                self._file.close()
        self._file, self._chunks, self._hash = None, [], hashlib.sha256()
        self.size_bytes = self._written_bytes = 0

    async def drain(self) -> None:
        """Charges the new bytes to the budget, or writes them to the disk.

        Raises Unavailable if the disk is full.
        """
        if self._in_memory:
            more = self.size_bytes - self._charged_bytes
            if self.size_bytes <= IN_MEMORY_BYTES and more <= self._budget.free_bytes:
                self._budget.free_bytes -= more
                self._charged_bytes += more
                return
            self._in_memory = False
        if self._charged_bytes or self.size_bytes - self._written_bytes >= BATCH_BYTES:
            await self._flush()

    async def finish(self) -> str:
        await self.drain()
        if self._in_memory:
            # Joining a single chunk makes no copy, so neither does `content`.
            self._chunks = [b"".join(self._chunks)]
            self._hash.update(self._chunks[0])
        else:
            await self._flush()
        return self._hash.hexdigest()

    async def _flush(self) -> None:
        try:
            restore_scratch_folder()
            # Created on the event loop: a thread could do that after the request was cancelled, and leave the file
            # behind.
            # `clear` closes it
            file = self._file = self._file or tempfile.NamedTemporaryFile(prefix="upload-")  # noqa: SIM115
            chunks = self._chunks
            digest = self._hash

            def write() -> None:
                for chunk in chunks:
                    digest.update(chunk)
                    file.write(chunk)
                file.flush()
                chunks.clear()

            await self.in_thread(write)
        except OSError as error:
            raise Unavailable("disk of the gateway", f"{type(error).__name__}: {error}") from error
        self._written_bytes = self.size_bytes
        self._refund()

    def _refund(self) -> None:
        self._budget.free_bytes += self._charged_bytes
        self._charged_bytes = 0

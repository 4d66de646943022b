"""Stores a new copy's file in the background, while its first picture is rendered from memory.

If another gateway misses the file meanwhile, that gateway fetches it like any lost file.
"""

import asyncio
import random
from contextlib import suppress

from common.domain.accounts.payer import Party, Payer
from common.domain.images.image import Upload
from common.errors import Unavailable
from common.observability.telemetry import log
from common.observability.tracing import span
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import WorkLimits
from common.usecases.finish_deletion import is_deleted
from gateway.images.new_files import NewFile

# The pauses before the further attempts to store a file. The file stays in memory meanwhile.
STORE_AGAIN_SECONDS: tuple[float, ...] = (3, 27)


class CopyStorer:
    """Runs the tasks that store new copies' files."""

    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._ports = ports
        self._limits = limits
        self._tasks: set[asyncio.Task[None]] = set()

    def store_later(self, copy: Upload, file: NewFile) -> None:
        """Begins to store a copy's file. `file.storing` is the current attempt, which others may wait for."""
        file.storing = asyncio.create_task(self._put(copy, file.content))
        task = asyncio.create_task(self._finish(copy, file, file.storing))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def flush(self, seconds: float) -> None:
        """Waits up to `seconds` for the files that are being stored."""
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=seconds)

    async def _put(self, copy: Upload, content: bytes) -> bool:
        """Makes one attempt, and returns whether the file is stored."""
        try:
            async with self._limits.transfers.slot(Payer(copy.owner, Party.FETCHES)):
                with span("store original", size_bytes=copy.size_bytes):
                    await self._ports.blobs.put(Bucket.RAW, copy.raw_key, content, copy.content_type, durable=False)
        except Unavailable as error:
            log.warning("copy not stored", image_id=str(copy.id), service=error.service, reason=error.reason)
            return False
        return True

    async def _finish(self, copy: Upload, file: NewFile, first_attempt: asyncio.Task[bool]) -> None:
        """Repeats a failed attempt, and deletes the file if the copy has gone meanwhile.

        A failure alone deletes nothing, because another gateway may have stored and pinned the file.
        """
        is_stored = await first_attempt
        for pause_seconds in STORE_AGAIN_SECONDS:
            if is_stored:
                break
            await asyncio.sleep(pause_seconds * random.uniform(0.5, 1))  # noqa: S311 - not for security
            file.storing = asyncio.create_task(self._put(copy, file.content))
            is_stored = await file.storing

        with suppress(Unavailable):  # the sweep removes an object without a row
            with self._limits.paid_by(Payer(copy.owner, Party.FETCHES)):
                is_gone = await is_deleted(self._ports, copy.id)
            if is_gone:
                await self._ports.blobs.delete(Bucket.RAW, copy.raw_key)

"""Send large variants from temporary files, whose hash is checked before a response begins.

A variant's object may be purged, evicted or replaced at any time, and only its whole hash shows whether a range is
right. Downloads share a file, and no file is removed early to make room. So requests for single bytes can't make a
gateway read more than MAX_BYTES in KEEP_SECONDS.
"""

import asyncio
import hashlib
import shutil
import tempfile
import weakref
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager, suppress
from contextvars import Context
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

from common.domain.accounts.payer import Payer
from common.errors import VariantLost
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import CHUNK_BYTES
from common.ports.work_limits import WorkLimits
from common.runtime.scratch import restore_scratch_folder
from gateway.images.fetch_content import PART_BYTES, Content, damaged_variant, opened

# For one process. One payer may use half of it.
MAX_BYTES = 2 * 1024**3
KEEP_SECONDS = 30.0


@dataclass(slots=True)
class _File:
    """A variant's file on this gateway's disk.

    `filling` returns whether the file could be written.

    `remove` also runs when the process ends.
    """

    path: Path
    payer: Payer
    size_bytes: int
    filling: asyncio.Task[bool]
    remove: weakref.finalize[..., VariantFiles]
    downloads: int = 0


class VariantFiles:
    """The temporary files of one gateway process."""

    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._ports = ports
        self._limits = limits
        self._files: dict[tuple[str, str], _File] = {}
        self._used_bytes: Counter[Payer] = Counter()

    @asynccontextmanager
    async def open(
        self, payer: Payer, content: Content, part: range | None, read_bytes: int
    ) -> AsyncIterator[AsyncIterator[bytes] | None]:
        """Yields the chunks of the variant or of its part, or None if there is no room for its file.

        Raises Unavailable, which is a VariantLost if the object is gone or damaged.
        """
        file = self._files.get((content.key, content.sha256)) or self._add(payer, content)
        if file is None:
            yield None
            return
        file.downloads += 1
        try:
            # Somebody may have emptied the temporary folder.
            is_written = await asyncio.shield(file.filling) and file.path.exists()
            async with aclosing(_chunks(file.path, part or range(content.size_bytes), read_bytes)) as chunks:
                yield chunks if is_written else None
        finally:
            file.downloads -= 1

    def _add(self, payer: Payer, content: Content) -> _File | None:
        name = (content.key, content.sha256)
        size_bytes = content.size_bytes
        free_bytes = 0
        with suppress(OSError):
            restore_scratch_folder()
            free_bytes = shutil.disk_usage(tempfile.gettempdir()).free
        # Uploads need that disk too.
        max_bytes = min(MAX_BYTES, free_bytes // 2)
        if self._used_bytes.total() + size_bytes > max_bytes or self._used_bytes[payer] + size_bytes > MAX_BYTES // 2:
            return None
        path = Path(tempfile.gettempdir(), f"variant-{uuid4().hex}")
        filling = asyncio.create_task(self._fill(payer, content, path))
        file = self._files[name] = _File(path, payer, size_bytes, filling, weakref.finalize(self, _unlink, path))
        self._used_bytes[payer] += size_bytes

        def keep_or_remove(_: object) -> None:
            error = None if filling.cancelled() else filling.exception()
            # Nothing makes an owner's damaged rendition again, so that failure is kept too.
            if error is None or (isinstance(error, VariantLost) and not content.is_disposable):
                self._remove_later(name)
            else:
                self._remove(name)

        filling.add_done_callback(keep_or_remove)
        return file

    async def _fill(self, payer: Payer, content: Content, path: Path) -> bool:
        digest = hashlib.sha256()
        batch = bytearray()
        async with self._limits.transfers.slot(payer), opened(self._ports, content, None, PART_BYTES) as blob:
            left_bytes = content.size_bytes
            async for chunk in blob.chunks:
                batch += chunk
                left_bytes -= len(chunk)
                if len(batch) >= PART_BYTES or left_bytes <= 0:
                    try:
                        await asyncio.to_thread(_append, path, batch, digest)
                    except OSError as error:
                        log.warning("variant not copied to a temporary file", reason=str(error))
                        _unlink(path)
                        return False
                    batch.clear()
        if digest.hexdigest() != content.sha256:
            raise await damaged_variant(self._ports, content)
        return True

    def _remove_later(self, name: tuple[str, str]) -> None:
        def remove_if_unused() -> None:
            (self._remove_later if self._files[name].downloads else self._remove)(name)

        asyncio.get_running_loop().call_later(KEEP_SECONDS, remove_if_unused, context=Context())

    def _remove(self, name: tuple[str, str]) -> None:
        file = self._files.pop(name)
        self._used_bytes[file.payer] -= file.size_bytes
        file.remove()


async def _chunks(path: Path, part: range, read_bytes: int) -> AsyncGenerator[bytes]:
    for start in range(0, len(part), read_bytes):
        read = await asyncio.to_thread(_read, path, part[start : start + read_bytes])
        for at in range(0, len(read), CHUNK_BYTES):
            yield read[at : at + CHUNK_BYTES]


# A file is open only within one call. So thousands of them need no descriptors, and a cancellation closes none under a
# thread.
def _read(path: Path, part: range) -> bytes:
    with path.open("rb") as file:
        file.seek(part.start)
        return file.read(len(part))


def _append(path: Path, content: bytearray, digest: hashlib._Hash) -> None:
    digest.update(content)
    path.touch(0o600)
    with path.open("ab") as file:
        file.write(content)


def _unlink(path: Path) -> None:
    with suppress(OSError):
        path.unlink()

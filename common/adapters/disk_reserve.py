"""Keeps free space on the disk of an SQLite database.

Without it, even a deletion or a revocation can't be written.
"""

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from common.errors import Full, Unavailable
from common.ports.blob_store import BlobStore, Bucket
from common.ports.store_slots import SlottedStore, no_slot, transfers

# For the database's log and new rows. No object may use it.
RESERVE_BYTES = 32 * 1024 * 1024
# For the renditions of uploads that were accepted.
RESULTS_BYTES = 32 * 1024 * 1024
# A measurement that leaves this much to spare holds for AMPLE_SECONDS. That much is for what others write meanwhile.
AMPLE_BYTES = 1024 * 1024 * 1024
AMPLE_SECONDS = 1.0
_DETAIL = (
    "The server's disk is nearly full, so it stores no new pictures. Delete images, or ask the operator to make room."
)


class ReservingBlobStore(SlottedStore):
    """Wraps a BlobStore, and raises Full for an object that would use the disk's reserve.

    Uploads and a source's copies and variants are refused first. They also leave space for a copy of the database,
    which a migration or a backup on this disk needs.
    `is_on_disk`: if False, the objects are in a bucket, and only their rows take space.
    """

    def __init__(self, blobs: BlobStore, database: Path, *, is_on_disk: bool) -> None:
        self._blobs = blobs
        self._database = database
        self._is_on_disk = is_on_disk
        self._writing_bytes = 0
        # What may be written until `_measure_at` without another look at the disk.
        self._allowance_bytes = 0
        self._measure_at = 0.0

    @transfers
    async def put(
        self,
        bucket: Bucket,
        key: str,
        source: Path | bytes,
        content_type: str,
        *,
        durable: bool = True,
        owner_hash: str = "",
    ) -> None:
        size_bytes = len(source) if isinstance(source, bytes) else _size_of(source)
        with self._space_for(size_bytes, is_accepted=bucket is Bucket.PROCESSED and durable):
            await self._blobs.put(bucket, key, source, content_type, durable=durable, owner_hash=owner_hash)

    @transfers
    async def copy(self, bucket: Bucket, source_key: str, key: str, content_type: str, *, owner_hash: str = "") -> None:
        size_bytes = (await self._blobs.head(bucket, source_key, 1)).size_bytes if self._is_on_disk else 0
        with self._space_for(size_bytes, is_accepted=False):
            await self._blobs.copy(bucket, source_key, key, content_type, owner_hash=owner_hash)

    @no_slot
    async def check(self) -> None:
        await self._blobs.check()
        self.check_free_space()

    @no_slot
    def check_free_space(self) -> None:
        """Checks the disk's free space.

        Raises Full if even the smallest upload would be refused.
        """
        self._require(0, is_accepted=False)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._blobs, name)

    @contextmanager
    def _space_for(self, size_bytes: int, *, is_accepted: bool) -> Iterator[None]:
        """Counts the object until it is written, so that concurrent writes don't share the same space."""
        size_bytes = size_bytes if self._is_on_disk else 0
        self._require(self._writing_bytes + size_bytes, is_accepted=is_accepted)
        self._writing_bytes += size_bytes
        self._allowance_bytes -= size_bytes
        try:
            yield
        finally:
            self._writing_bytes -= size_bytes

    def _require(self, size_bytes: int, *, is_accepted: bool) -> None:
        if size_bytes < self._allowance_bytes and time.monotonic() < self._measure_at:
            return
        folder = self._database.parent
        for_new = RESERVE_BYTES + RESULTS_BYTES + _size_of(self._database)
        needed = size_bytes + (RESERVE_BYTES if is_accepted else for_new)
        try:
            usage = shutil.disk_usage(folder)
        except FileNotFoundError:
            return  # the first write makes the folder
        except OSError as error:
            raise Unavailable("object store", f"{type(error).__name__}: {error}") from error
        self._allowance_bytes = usage.free - for_new - self._writing_bytes - AMPLE_BYTES
        self._measure_at = time.monotonic() + AMPLE_SECONDS
        # Some file systems report no size at all.
        if usage.total and usage.free < needed:
            reason = f"the disk of {folder} has {usage.free >> 20} MiB free, and needs more than {needed >> 20} MiB"
            raise Full("object store", reason, _DETAIL)


def _size_of(path: Path) -> int:
    with suppress(OSError):
        return path.stat().st_size
    return 0

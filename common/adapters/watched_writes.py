"""Notices that one server can't write to its store.

It stays ready then, because no other server could show its pictures.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from common.domain.ids import uuid7
from common.errors import BlobNotFound, StoreFault, Unavailable
from common.observability.telemetry import log
from common.ports.blob_store import BlobStore, Bucket
from common.ports.store_slots import SlottedStore, no_slot, transfers

# A write that hangs must not use up the time limit of a check.
TRIAL_WAIT_SECONDS = 0.5


class WatchedBlobStore(SlottedStore):
    """Wraps a BlobStore, and remembers the buckets whose last write failed.

    `check` passes while reads work.
    """

    def __init__(self, blobs: BlobStore) -> None:
        self._blobs = blobs
        self._failing = set[Bucket]()
        self._trial: asyncio.Task[None] | None = None
        # Like the keys of real objects, so the sweep removes a leftover.
        self._trial_keys = {Bucket.RAW: str(uuid7()), Bucket.PROCESSED: f"{uuid7()}/1"}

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
        with self._watching(bucket):
            await self._blobs.put(bucket, key, source, content_type, durable=durable, owner_hash=owner_hash)

    @transfers
    async def copy(self, bucket: Bucket, source_key: str, key: str, content_type: str, *, owner_hash: str = "") -> None:
        with self._watching(bucket):
            await self._blobs.copy(bucket, source_key, key, content_type, owner_hash=owner_hash)

    @no_slot
    async def check(self) -> None:
        try:
            await self._blobs.check()
        except StoreFault as error:
            # A folder's check also writes, so perhaps only that has failed.
            for bucket, key in self._trial_keys.items():
                with suppress(BlobNotFound):
                    await self._blobs.head(bucket, key, 1)
            self._note_failure(Bucket.RAW, error)
            return
        # Only after a failure, because stores charge for writes, and may keep every version.
        if self._failing and (self._trial is None or self._trial.done()):
            self._trial = asyncio.create_task(self._try_writes())
            await asyncio.wait([self._trial], timeout=TRIAL_WAIT_SECONDS)

    @no_slot
    def write_fault(self) -> str | None:
        return "can't write to the object store" if self._failing else None

    @no_slot
    async def finish_trial(self) -> None:
        if self._trial:
            await self._trial

    def __getattr__(self, name: str) -> Any:
        return getattr(self._blobs, name)

    async def _try_writes(self) -> None:
        with suppress(Unavailable):
            for bucket in list(self._failing):
                await self.put(bucket, self._trial_keys[bucket], b"probe", "text/plain")
                await self._blobs.delete(bucket, self._trial_keys[bucket])

    @contextmanager
    def _watching(self, bucket: Bucket) -> Iterator[None]:
        try:
            yield
        except Unavailable as error:
            self._note_failure(bucket, error)
            raise
        self._failing.discard(bucket)

    def _note_failure(self, bucket: Bucket, error: Unavailable) -> None:
        if not self._failing:
            log.warning("this server can't write to the object store", reason=error.reason)
        self._failing.add(bucket)

"""Keeps a database from deleting in an object store that another one may use.

A clone of a database deletes nothing until it claims the store. From then on, its original deletes nothing.

Every deletion of an image's object passes through here. Writes need no guard: new originals and results get new keys,
a repair stores an original only with its recorded checksum, and a variant is made again if its bytes differ.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from common.errors import BlobNotFound
from common.ports.blob_store import CLAIM_BYTES, CLAIM_KEY, BlobStore, Bucket
from common.ports.upkeep import Upkeep

# `doctor` removes what it has stored there.
_PROBES = "doctor/"


class GuardedBlobStore:
    """Passes every call on, but deletes nothing while `is_clone` returns True, or the last claim is another's."""

    def __init__(self, blobs: BlobStore, upkeep: Upkeep, is_clone: Callable[[], Awaitable[bool]]) -> None:
        self._blobs = blobs
        self._upkeep = upkeep
        self._is_clone = is_clone
        self._may_delete = False

    async def delete(self, bucket: Bucket, key: str) -> None:
        if key.startswith(_PROBES) or not await self.is_shared():
            await self._blobs.delete(bucket, key)

    async def is_shared(self, *, refresh: bool = False) -> bool:
        # A clone asks each time, so that a claim needs no restart.
        if refresh or not self._may_delete:
            self._may_delete = not (await self._is_clone() or await self._is_claimed_by_another())
        return not self._may_delete

    async def _is_claimed_by_another(self) -> bool:
        try:
            token = await self._blobs.read(Bucket.RAW, CLAIM_KEY, CLAIM_BYTES)
        except BlobNotFound:
            return False
        return not await self._upkeep.has_claim(token)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._blobs, name)

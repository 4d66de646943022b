"""An object store that another installation may use too, as a restored backup shares the bucket of its original."""

from typing import Any

from common.ports.blob_store import BlobStore, Bucket

# `doctor` removes what it has stored there.
_PROBES = "doctor/"


class SharedBlobStore:
    """Passes every call on, but leaves the objects of images: the other installation's rows may name them."""

    def __init__(self, blobs: BlobStore) -> None:
        self._blobs = blobs

    async def delete(self, bucket: Bucket, key: str) -> None:
        if key.startswith(_PROBES):
            await self._blobs.delete(bucket, key)

    def is_shared(self) -> bool:
        return True

    def __getattr__(self, name: str) -> Any:
        return getattr(self._blobs, name)

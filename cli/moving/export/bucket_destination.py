"""A bucket as the destination of an export."""

import asyncio
import hashlib
from dataclasses import dataclass
from pathlib import Path

from cli.moving.importing.sources.bucket_source import S3Folder
from common.errors import BlobNotFound, Unavailable
from common.ports.blob_store import Bucket


@dataclass(frozen=True, slots=True)
class BucketDestination:
    """A folder in an S3 bucket. Its methods do what those of `FolderDestination` do."""

    folder: S3Folder
    scratch: Path

    async def read(self, name: str) -> Path | None:
        return await self.folder.download_export_file(name, self.scratch)

    async def remove(self, name: str) -> None:
        """Deletes a file, or empties it if the credentials can't delete, as is usual for backups."""
        if not await self._size_bytes(name):  # The file is missing, or has been emptied already.
            return
        try:
            await self.folder.blobs.delete(Bucket.RAW, self.folder.prefix + name)
        except Unavailable:
            empty = self.scratch / name
            empty.write_bytes(b"")
            await self.put(name, empty, "text/plain")

    async def fingerprint(self, path: str) -> str:
        """Returns the object's size as a text, or an empty text if there is no object."""
        size_bytes = await self._size_bytes(path)
        return "" if size_bytes is None else str(size_bytes)

    async def _size_bytes(self, path: str) -> int | None:
        try:
            head = await self.folder.blobs.head(Bucket.RAW, self.folder.prefix + path, 1)
        except BlobNotFound:
            return None
        return head.size_bytes

    async def sha256(self, path: str) -> str:
        digest = hashlib.sha256()
        async with self.folder.blobs.open(Bucket.RAW, self.folder.prefix + path) as blob:
            async for chunk in blob.chunks:
                digest.update(chunk)
        return digest.hexdigest()

    async def put(self, path: str, file: Path, content_type: str) -> str:
        await self.folder.blobs.put(Bucket.RAW, self.folder.prefix + path, file, content_type)
        return str((await asyncio.to_thread(file.stat)).st_size)

    async def copy(self, source: str, path: str, content_type: str) -> None:
        await self.folder.blobs.copy(Bucket.RAW, self.folder.prefix + source, self.folder.prefix + path, content_type)

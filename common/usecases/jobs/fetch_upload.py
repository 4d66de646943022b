"""Fetch an image's file, and check that it is unchanged. That of a new copy may be in the handover, on its way to the store."""

import asyncio
import hashlib
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from common.domain.image import Upload
from common.domain.rendition import FailureCode
from common.errors import BlobNotFound, RenderInterrupted
from common.ports import Ports
from common.ports.blob_store import IN_MEMORY_BYTES, Bucket

# The pauses between queries for a file that a gateway is storing.
FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS = 0.005, 0.5


class FetchedFile(NamedTuple):
    """`is_handed`: it came from the handover, so the store may not have it yet."""

    content: Path | bytes
    is_handed: bool = False


async def fetch_upload(ports: Ports, upload: Upload, new_path: Callable[[], Path], *, handover_first: bool = False) -> FetchedFile:
    """Returns the file's bytes, up to IN_MEMORY_BYTES. Writes a larger file to the path that `new_path` returns, and returns that.

    Raises BlobNotFound, Unavailable, and RenderInterrupted if the store returns other bytes than were uploaded."""
    if not handover_first:
        try:
            return FetchedFile(await _stored(ports, upload, new_path))
        except BlobNotFound:
            pass
    # A gateway discards the entry only after it has stored the file, so the store is asked last.
    handed = await ports.handover.get(upload.raw_key) if upload.size_bytes <= IN_MEMORY_BYTES else None
    if handed is not None and hashlib.sha256(handed).hexdigest() == upload.sha256:
        return FetchedFile(handed, is_handed=True)
    return FetchedFile(await _stored(ports, upload, new_path))


async def reaches_store(ports: Ports, upload: Upload) -> bool:
    """Returns whether the store has the file in its full length. Waits while the handover has it. Raises Unavailable."""
    pause_seconds = FIRST_PAUSE_SECONDS
    while not await _is_stored(ports, upload):
        if await ports.handover.get(upload.raw_key) is None:
            return await _is_stored(ports, upload)
        await asyncio.sleep(pause_seconds)
        pause_seconds = min(2 * pause_seconds, LONGEST_PAUSE_SECONDS)
    return True


async def _is_stored(ports: Ports, upload: Upload) -> bool:
    try:
        return (await ports.blobs.head(Bucket.RAW, upload.raw_key, 1)).size_bytes == upload.size_bytes
    except BlobNotFound:
        return False


async def _stored(ports: Ports, upload: Upload, new_path: Callable[[], Path]) -> Path | bytes:
    content: Path | bytes
    if upload.size_bytes <= IN_MEMORY_BYTES:
        # One more byte shows an object that has grown.
        content = await ports.blobs.read(Bucket.RAW, upload.raw_key, upload.size_bytes + 1)
        sha256 = hashlib.sha256(content).hexdigest()
    else:
        content = new_path()
        sha256 = await ports.blobs.fetch(Bucket.RAW, upload.raw_key, content)
    if sha256 != upload.sha256:  # the result would be another picture's
        detail = "The object store gives back other bytes than were uploaded. Upload it again."
        raise RenderInterrupted(FailureCode.SOURCE_MISSING, detail)
    return content

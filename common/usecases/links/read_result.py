"""Reads a rendition's picture from the object store. A source's size is checked, because it was stored without fsync."""

import hashlib

from common.domain.rendition import Result
from common.errors import BlobNotFound
from common.ports import Ports
from common.ports.blob_store import Bucket

# No format begins with this many zeros.
START_BYTES = 16


async def read_small(ports: Ports, result: Result, *, is_checked: bool) -> bytes:
    """Raises BlobNotFound if the object is missing, or if it `is_checked` and has other bytes than were stored."""
    body = await ports.blobs.read(Bucket.PROCESSED, result.key, result.size_bytes)
    if is_checked and hashlib.sha256(body).hexdigest() != result.sha256:
        raise BlobNotFound(f"{result.key} is damaged")
    return body


async def check_large(ports: Ports, result: Result) -> None:
    """Raises BlobNotFound if the object is missing, has another size, or begins with zeros."""
    head = await ports.blobs.head(Bucket.PROCESSED, result.key, START_BYTES)
    if head.size_bytes != result.size_bytes or not any(head.content):
        raise BlobNotFound(f"{result.key} is damaged")

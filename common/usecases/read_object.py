"""Decide whether a failed read means one unreadable file, or an outage of the store."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from uuid import uuid4

from common.errors import BlobNotFound, StoreFault, Unreadable
from common.ports.blob_store import BlobStore, Bucket

# The pause after each failed read.
PAUSES_SECONDS = (0.1, 0.3, 0.0)
PROBES = 4


async def read_object[T](blobs: BlobStore, bucket: Bucket, read: Callable[[], Awaitable[T]]) -> T:
    """Returns the result of `read`, which reads one object and may be repeated.

    Raises Unreadable if it keeps failing while every read of another key gets a proper response. Other errors pass.
    """
    for seconds in PAUSES_SECONDS:
        try:
            return await read()
        except StoreFault as error:
            reason = error.reason
        # Random keys spread over a cluster's disks, and need no listing or write. A stored file might be damaged too.
        for _ in range(PROBES):
            with suppress(BlobNotFound):
                await blobs.head(bucket, str(uuid4()), 1)
        await asyncio.sleep(seconds)
    raise Unreadable(reason)

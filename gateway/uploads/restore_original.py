"""Bring back a missing or damaged original, when its file is uploaded again."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from datetime import timedelta
from pathlib import Path

from common.domain.image import Image, Upload
from common.domain.rendition import FailureCode
from common.domain.steps import Watermark
from common.errors import Unreadable
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.announce import notify
from common.usecases.fetch_file import matches_checksum
from common.usecases.finish_deletion import is_deleted
from common.usecases.publish_job import publish
from common.usecases.retry_jobs import MAX_JOBS, retry_jobs

NewSlot = Callable[[], AbstractAsyncContextManager[None]]


async def write_original(ports: Ports, upload: Upload, source: Path | bytes | str, *, durable: bool = True) -> None:
    """Writes an upload's original to the object store.

    `source`: the file, or the key of an object to copy, which raises BlobNotFound if it is gone.
    """
    if isinstance(source, str):
        await ports.blobs.copy(Bucket.RAW, source, upload.raw_key, upload.content_type)
    else:
        await ports.blobs.put(Bucket.RAW, upload.raw_key, source, upload.content_type, durable=durable)


async def restore_original(
    ports: Ports, stored: Upload, source: Path | bytes | str, stale_after: timedelta, new_slot: NewSlot
) -> Image | None:
    """Stores the file again unless the original is whole, and queues the renditions that failed without it.

    `source` must have the image's checksum. Returns the image if anything was done, and it still exists.
    Raises Unavailable, and is then safe to repeat.
    """
    async with new_slot():
        try:
            is_lost = not await matches_checksum(ports, stored)
        except Unreadable:
            is_lost = True
        if is_lost:
            await write_original(ports, stored, source)
            # A deletion marks the row before it removes the object, so one of the two removes this file.
            if await is_deleted(ports, stored.id):
                await ports.blobs.delete(Bucket.RAW, stored.raw_key)
                return None
            log.warning("original restored", image_id=str(stored.id))
    # Also for a whole file, because an earlier request may have ended here. But a deleted watermark fails with the same
    # code.
    failed = [
        job.id
        for job in await ports.catalog.failures(owner=None, before=None, limit=MAX_JOBS, of_id=stored.id)
        if job.failure
        and job.failure.code is FailureCode.SOURCE_MISSING
        and (is_lost or Watermark.name not in job.processing)
    ]
    if not (is_lost or failed):
        return None
    for job in {job.message_group: job async for job in retry_jobs(ports, failed)}.values():
        await publish(ports, job, stale_after)
    await notify(ports, stored.id)  # gateways remember the failures of links
    return await ports.images.get(stored.id)

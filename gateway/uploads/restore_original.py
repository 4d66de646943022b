"""Bring back a missing, damaged or deleted original, when its file is uploaded again."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from datetime import timedelta
from uuid import UUID

from common.domain.accounts.audit import Action
from common.domain.accounts.principal import Actor
from common.domain.images.image import Image, Upload
from common.domain.images.rendition import FailureCode
from common.domain.images.set_aside import hash_owner
from common.domain.images.upload_options import UploadOptions
from common.domain.steps import Watermark
from common.errors import QuotaExceeded, Unreadable
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import ReceivedFile
from common.usecases.announce import announce_images, notify
from common.usecases.delete_originals import remove_stray_original
from common.usecases.fetch_file import matches_checksum
from common.usecases.finish_deletion import is_deleted
from common.usecases.publish_job import publish
from common.usecases.record_action import record_image_action
from common.usecases.retry_jobs import MAX_JOBS, retry_jobs
from gateway.images.add_rendition import RenditionPolicy
from gateway.uploads.upload_request import StoredFile


def asks_for_original(options: UploadOptions, image: Upload) -> bool:
    """Whether an upload of the image's own file undoes the deletion of that original.

    It must name the image's key, and must not respect the trash, as a repeated import does.
    """
    return not (image.has_original or options.respects_trash) and options.key is not None and options.key == image.key


async def undelete_original(
    ports: Ports,
    image: Upload,
    file: ReceivedFile | StoredFile,
    policy: RenditionPolicy,
    actor: Actor | None,
    transfer_slot: Callable[[], AbstractAsyncContextManager[None]],
) -> Image | None:
    """Stores a deleted original again. Returns the image as it is then, or None if it is gone.

    `file` must have the image's checksum. Raises QuotaExceeded, and Unavailable, also while the deletion of the old
    object is unfinished. It is then safe to repeat, and the sweep removes what it has left.
    """
    version = await ports.originals.version_to_restore(image.id)
    if version is None:
        return None
    async with transfer_slot():
        await write_original(ports, image, file)
    quota = await ports.quotas.quota_of(image.owner, policy.max_stored_bytes)
    try:
        restored = await ports.originals.restore_original(image.id, quota, version)
    except QuotaExceeded:
        await remove_stray_original(ports, image.id)
        raise
    if restored:
        if actor:
            await record_image_action(ports, actor, Action.ORIGINAL_RESTORE, restored)
        await announce_images(ports, [restored])

    current = restored or await ports.images.get(image.id)
    if current is None or not current.has_original:
        await _remove_if_deleted(ports, image)
    return current


async def restore_original(
    ports: Ports,
    image: Upload,
    file: ReceivedFile | StoredFile,
    stale_after: timedelta,
    transfer_slot: AbstractAsyncContextManager[None],
) -> Image | None:
    """Stores the file again unless the original is whole, and queues the renditions that failed without it.

    `file` must have the image's checksum. Returns the changed image, or None if nothing needed repair or it is deleted.
    It leaves a deleted original alone. Raises Unavailable, and is then safe to repeat.
    """
    if not image.has_original:
        return None
    async with transfer_slot:
        was_lost = await _is_lost(ports, image)
        if was_lost:
            await write_original(ports, image, file)
            if await _remove_if_deleted(ports, image):
                return None
            log.warning("original restored", image_id=str(image.id))

    # Even a whole original may have failed jobs: an earlier request may have restored it, and then crashed.
    job_ids = await _jobs_that_missed_original(ports, image, was_lost=was_lost)
    if not was_lost and not job_ids:
        return None

    await _queue_again(ports, job_ids, stale_after)
    await notify(ports, image.id)  # This makes the gateways forget that the image's links have failed.
    return await ports.images.get(image.id)


async def write_original(
    ports: Ports, upload: Upload, file: ReceivedFile | StoredFile, *, durable: bool = True
) -> None:
    """Writes an upload's original to the object store.

    Raises BlobNotFound if a `StoredFile` is gone.
    """
    owner_hash = hash_owner(upload.owner)
    if isinstance(file, StoredFile):
        await ports.blobs.copy(Bucket.RAW, file.key, upload.raw_key, upload.content_type, owner_hash=owner_hash)
    else:
        await ports.blobs.put(
            Bucket.RAW, upload.raw_key, file.content, upload.content_type, durable=durable, owner_hash=owner_hash
        )


async def _remove_if_deleted(ports: Ports, image: Upload) -> bool:
    """Removes a file that was written just now, if its image or its original has been deleted meanwhile.

    A deletion marks the row before it removes the object. So it removes the new file, or this check sees the mark.
    """
    if await is_deleted(ports, image.id):
        await ports.blobs.delete(Bucket.RAW, image.raw_key)
        return True
    current = await ports.images.upload(image.id)
    return current is not None and not current.has_original and await remove_stray_original(ports, image.id)


async def _is_lost(ports: Ports, image: Upload) -> bool:
    try:
        return not await matches_checksum(ports, image)
    except Unreadable:
        return True


async def _jobs_that_missed_original(ports: Ports, image: Upload, *, was_lost: bool) -> list[UUID]:
    """Returns the ids of the image's jobs that failed because its original was missing.

    A job whose watermark was deleted fails with the same code. So a job with a watermark counts only if the original
    is known to have been lost.
    """
    failed_jobs = await ports.catalog.failures(owner=None, before=None, limit=MAX_JOBS, of_id=image.id)
    return [
        job.id
        for job in failed_jobs
        if (failure := job.rendition.failure)
        and failure.code is FailureCode.SOURCE_MISSING
        and (was_lost or Watermark.name not in job.rendition.processing)
    ]


async def _queue_again(ports: Ports, job_ids: list[UUID], stale_after: timedelta) -> None:
    """Retries the jobs, and publishes one message for each group that a worker claims together."""
    one_job_per_group = {job.message_group: job async for job in retry_jobs(ports, job_ids)}
    for job in one_job_per_group.values():
        await publish(ports, job, stale_after)

"""Remove the objects of deleted images and renditions.

gateway/images/delete_image.py explains the order.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from uuid import UUID

from common.domain.confirmed_reads import confirmed_reads
from common.domain.images.deletion import DELETION_GRACE, Deletion
from common.errors import Unavailable
from common.observability.telemetry import DELETED, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap
from common.usecases.announce import announce_deletion, announce_images
from common.usecases.free_results import delete_retired

# How long to wait before trying again to remove what couldn't be removed.
GRACE = DELETION_GRACE
# Removed at the same time, so that an object store that hangs costs one time limit for all of them.
BATCH = 10


async def is_deleted(ports: Ports, image_id: UUID) -> bool:
    """Returns whether an image is gone so durably that its files may go too.

    Raises Unavailable.
    """
    return await _is_gone(ports.images.upload, image_id)


async def is_job_deleted(ports: Ports, job_id: UUID) -> bool:
    """Does the same for a job."""
    return await _is_gone(ports.images.job, job_id)


async def _is_gone(read: Callable[[UUID], Awaitable[object]], row_id: UUID) -> bool:
    if await read(row_id) is not None:
        return False
    with confirmed_reads():
        return await read(row_id) is None


async def finish_due_deletions(ports: Ports) -> None:
    """Finishes the deletions that are due.

    A failure ends this round, and what failed is due again after GRACE.
    """
    while True:
        try:
            due = await ports.images.take_due_deletions(BATCH, GRACE)
        except Unavailable as error:
            log.warning("deletions postponed", service=error.service, reason=error.reason)
            return
        async with asyncio.TaskGroup() as group:
            finishing = [group.create_task(finish_or_postpone(ports, [deletion])) for deletion in due]
        if len(due) < BATCH or not all(task.result() for task in finishing):
            return


async def finish_or_postpone(ports: Ports, deletions: list[Deletion]) -> bool:
    """Does what `finish_deletion` does, but also returns False if a service is unavailable."""
    try:
        return await finish_deletion(ports, deletions)
    except Unavailable as error:
        log.warning("deletion postponed", image_id=str(deletions[0].id), service=error.service, reason=error.reason)
        return False


async def finish_deletion(ports: Ports, deletions: list[Deletion]) -> bool:
    """Removes the objects first, and the rows last.

    `deletions` are one rendition's, one original's, or one image's, beginning with its own.

    Returns False if they stay due, because the database has to claim the store first.
    Raises Unavailable; then the deletions that are left are still due.
    """
    first = deletions[0]
    if first.is_image:
        # Whoever deleted the image may have ended before telling its readers.
        await announce_deletion(ports, first.id)
        await announce_images(ports, await ports.keys.trashed_with(first.id))
    if await ports.blobs.is_shared():
        return False

    # A gateway that records a variant later finds the image gone, and deletes the variant.
    variants = await ports.variants.of_image(first.id) if first.is_image else []
    result_keys = await overlap(partial(_result_keys, ports), deletions)
    objects = [(Bucket.PROCESSED, key) for keys in result_keys for key in keys]
    objects += [(Bucket.PROCESSED, each.key) for each in variants]
    if first.is_image:
        objects.append((Bucket.RAW, str(first.id)))
    elif first.original_of:
        if not await ports.originals.claim_deletion(first.id):
            return True  # somebody else finishes it, and an upload may then bring the original back
        objects.append((Bucket.RAW, str(first.original_of)))
    await overlap(lambda each: ports.blobs.delete(*each), objects, BATCH)
    if variants:
        await ports.variants.remove(variants)
    # A freed rendition has no deletion that would lead to its object.
    if first.is_image and (retired := await ports.remakes.retired_of(first.id)):
        await delete_retired(ports, retired)

    for deletion in reversed(deletions):
        await ports.images.remove(deletion.id)
    if first.is_image:
        DELETED.inc()
    return True


async def _result_keys(ports: Ports, deletion: Deletion) -> list[str]:
    if deletion.must_list:
        return [key async for key in ports.blobs.keys(Bucket.PROCESSED, str(deletion.id))]
    return [deletion.result_key] if deletion.result_key else []

"""Delete the originals of images, which keep their results."""

from collections.abc import Collection, Mapping
from functools import partial
from uuid import UUID

from common.domain.images.original_deletion import DeletedOriginals, Obstacle
from common.domain.images.rendition import Result
from common.errors import Archived, BlobNotFound, Unreadable
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap
from common.usecases.announce import announce_images
from common.usecases.finish_deletion import BATCH, finish_or_postpone
from common.usecases.read_object import read_object


async def mark_originals_deleted(
    ports: Ports, image_ids: Collection[UUID], versions: Mapping[UUID, int] | None = None
) -> DeletedOriginals:
    """Does what `OriginalStore.delete_originals` does. Call `remove_originals` next.

    It also skips a watermark of the operator's sources, and an image that needs its original to repair a lost result.
    Raises Unavailable.
    """
    skipped = {}
    for image_id in image_ids:
        if obstacle := await _obstacle_outside_database(ports, image_id):
            skipped[image_id] = obstacle
    outcome = await ports.originals.delete_originals([each for each in image_ids if each not in skipped], versions)
    outcome.skipped |= skipped
    return outcome


async def remove_originals(ports: Ports, deleted: DeletedOriginals) -> None:
    """Tells the images' readers, and removes the objects. After an outage or a crash, a worker removes them."""
    for image in deleted.images:
        log.info("original deleted", image_id=str(image.id))
    await announce_images(ports, deleted.images)
    await overlap(lambda deletion: finish_or_postpone(ports, [deletion]), deleted.deletions, BATCH)


async def remove_stray_original(ports: Ports, image_id: UUID) -> bool:
    """Removes the object of an image whose original is deleted. Returns False if there is no such image.

    It goes through a deletion, so that an upload can't bring the original back at the same moment.
    """
    deletion = await ports.originals.delete_original_again(image_id)
    if deletion:
        await finish_or_postpone(ports, [deletion])
    return deletion is not None


async def _obstacle_outside_database(ports: Ports, image_id: UUID) -> Obstacle | None:
    image = await ports.images.get(image_id)
    if image is None or image.is_copy or not image.has_original:
        return None  # the store says why
    if any(str(image_id) in source.defaults for source in ports.sources.all()):
        return Obstacle.WATERMARK
    results = [each.result for each in image.renditions if each.result]
    return None if all(await overlap(partial(_is_stored, ports), results)) else Obstacle.RESULT_LOST


async def _is_stored(ports: Ports, result: Result) -> bool:
    reading = partial(ports.blobs.head, Bucket.PROCESSED, result.key, 1)
    try:
        return (await read_object(ports.blobs, Bucket.PROCESSED, reading)).size_bytes == result.size_bytes
    except Archived:
        return True
    except BlobNotFound, Unreadable:
        return False

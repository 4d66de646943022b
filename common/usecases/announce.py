"""Tell readers that an image has changed: update the cache, and wake readers that wait for its final state."""

from collections.abc import Iterable
from uuid import UUID

from common.domain.images.image import Image
from common.domain.images.rendition import AskedBy
from common.domain.jobs.job import Job
from common.errors import Unavailable
from common.observability.telemetry import CACHE_LOST_INVALIDATIONS, LOST_NOTIFICATIONS, log
from common.ports import Ports


async def announce(ports: Ports, job: Job, *, is_outdated: bool = False) -> Image | None:
    """Updates the cache and wakes readers. Returns the image as it is now, if it has read that.

    Call this after every change that a reader can see, with the job that has changed. Only a claim is left out if its
    job ends at once. If the job was read before the change, it `is_outdated`, and the image is read again.

    When the cache is unavailable, readers see the old state until its entry expires, and waiting readers poll for
    changes. They also do in the middle of a long document: see `_is_amid_document`.
    """
    # Renditions that only a link asked for aren't cached.
    image = (
        None if job.rendition.asked_by is AskedBy.LINK else await _image_to_cache(ports, job, is_outdated=is_outdated)
    )
    if image and job.has_outcome:
        await _cache_and_notify(ports, image)
    elif image:
        await cache_image(ports, image)
    elif job.has_outcome:
        await notify(ports, job.image_id)
    return image


async def announce_images(ports: Ports, images: Iterable[Image]) -> None:
    """Does the same for images that have changed in other ways.

    They got or lost a key, were deleted over one, were trashed, or have a new focus or placeholder.

    Gateways remember which image a key means, and its focus.
    """
    for image in images:
        await _cache_and_notify(ports, image)


async def announce_deletion(ports: Ports, image_id: UUID) -> None:
    """Does the same for a deleted image of which only the id is known."""
    try:
        await ports.cache.put_deleted(image_id)
    except Unavailable as error:
        CACHE_LOST_INVALIDATIONS.inc()
        log.debug("cache not updated", reason=error.reason)
    await notify(ports, image_id)


async def cache_image(ports: Ports, image: Image) -> None:
    """Only updates the cache."""
    try:
        await ports.cache.put(image)
    except Unavailable as error:
        CACHE_LOST_INVALIDATIONS.inc()
        log.debug("cache not updated", reason=error.reason)


async def notify(ports: Ports, image_id: UUID) -> None:
    """Only wakes the readers."""
    try:
        await ports.notifier.notify(image_id)
    except Unavailable as error:
        LOST_NOTIFICATIONS.inc()
        log.debug("waiting readers not notified", reason=error.reason)


async def _cache_and_notify(ports: Ports, image: Image) -> None:
    try:
        await ports.cache.put_and_notify(image)
    except Unavailable as error:
        CACHE_LOST_INVALIDATIONS.inc()
        log.debug("cache not updated", reason=error.reason)
        await notify(ports, image.id)  # A cache whose memory is full still passes notifications on.


async def _image_to_cache(ports: Ports, job: Job, *, is_outdated: bool) -> Image | None:
    known = None if is_outdated else job.image
    try:
        if not is_outdated and await _is_amid_document(ports, job):
            return None
        return known or await ports.images.get(job.image_id)
    except Unavailable as error:
        CACHE_LOST_INVALIDATIONS.inc()
        log.debug("cache not updated", reason=error.reason)
        return None


async def _is_amid_document(ports: Ports, job: Job) -> bool:
    """Whether many of the image's pages are still to come.

    To read and cache the whole image after each page would take quadratic time. So only its first page and its last
    few are cached at once. In between, the entry expires after a few seconds, and the next reader replaces it.
    """
    return job.is_of_document and not job.rendition.is_first and await ports.dispatch.has_many_unfinished(job)

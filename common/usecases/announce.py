"""Tell readers that an image has changed: update the cache, and wake readers that wait for its final state."""

from common.domain.image import Image
from common.domain.rendition import AskedBy
from common.errors import Unavailable
from common.observability.telemetry import CACHE_LOST_INVALIDATIONS, LOST_NOTIFICATIONS, log
from common.ports import Ports


async def announce(ports: Ports, image: Image) -> None:
    """Updates the cache and wakes readers. Call this after every change that a reader can see, with the row that has changed, or
    with all that there was of a deleted image.

    When the cache is away, readers see the old state until its entry expires, and waiting readers look for themselves."""
    # The cache has nothing of a rendition that only a link asked for.
    if image.asked_by is not AskedBy.LINK:
        await _update_cache(ports, image)
    if image.status.is_final or image.deleted:
        try:
            await ports.notifier.notify(image.image_id)
        except Unavailable as error:
            LOST_NOTIFICATIONS.inc()
            log.debug("waiting readers not notified", reason=error.reason)


async def _update_cache(ports: Ports, image: Image) -> None:
    try:
        seen: Image | None = image
        if (image.has_more or image.upload_id) and not image.deleted:
            seen = await ports.images.get(image.image_id)
        if seen is not None:
            await ports.cache.put(seen)
    except Unavailable as error:
        CACHE_LOST_INVALIDATIONS.inc()
        log.debug("cache not updated", reason=error.reason)

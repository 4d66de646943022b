"""Change an image's file name, tags, metadata or focus, move it, trash it or restore it, whatever its status."""

from common.domain.change import Change
from common.domain.image import Image
from common.domain.principal import Principal
from common.errors import ImageNotFound, PreconditionFailed, Unavailable
from common.observability.telemetry import CACHE_LOST_INVALIDATIONS, log
from common.ports import Ports
from common.usecases.images.announce import announce_images
from common.usecases.images.keep_copy import keep_original


async def change_image(ports: Ports, principal: Principal, found: Image, change: Change) -> Image:
    """Returns the changed image. `found`: the image as the caller has read it.

    Raises ImageNotFound if the caller can't see it, and what `keep_original` and `ImageStore.change` do."""
    if change.tags or change.metadata or change.focus:
        await keep_original(ports, found)
    try:
        changed = await ports.images.change(found.id, None if principal.is_admin else principal.subject, change)
    except PreconditionFailed:
        # The caller reads the image again, and the cache may not have its newest version.
        if current := await ports.images.get(found.id):
            await _update_cache(ports, current)
        raise
    if changed is None:
        raise ImageNotFound
    image = changed.image
    if change.sets_focus or change.may_change_key:
        # Gateways remember the pictures of links, and the image of a path with its focus.
        await announce_images(ports, [image, *changed.affected])
    else:
        await _update_cache(ports, image)
    return image


async def _update_cache(ports: Ports, image: Image) -> None:
    try:
        await ports.cache.put(image)
    except Unavailable as error:
        CACHE_LOST_INVALIDATIONS.inc()
        log.debug("cache not updated", reason=error.reason)

"""What readers find in a status cache."""

from uuid import UUID

from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.ports.status_cache import StatusCache, StatusNotifier
from tests.support.polling import eventually


async def known(cache: StatusCache, image_id: UUID) -> Image | None:
    """None also when the image is marked as deleted."""
    found = await cache.get(image_id)
    return None if found is None or found.deleted else found


async def until_heard(here: StatusNotifier, there: StatusNotifier) -> None:
    """The first subscription of a process opens its connection."""
    image_id = uuid7()
    with here.subscribe(image_id) as notified:

        async def is_heard() -> bool:
            await there.notify(image_id)
            return notified.is_set()

        await eventually(is_heard, "a notification to arrive")

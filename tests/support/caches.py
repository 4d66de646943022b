"""What readers find in a status cache."""

from uuid import UUID

from common.domain.image import Image
from common.ports.status_cache import StatusCache


async def known(cache: StatusCache, image_id: UUID) -> Image | None:
    """None also when the image is marked as deleted."""
    found = await cache.get(image_id)
    return None if found is None or found.deleted else found

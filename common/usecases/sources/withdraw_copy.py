"""Take a copy from its path, so that the next request fetches the file again."""

from uuid import UUID

from common.domain.image import Image
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.images.announce import announce_images


async def withdraw_copy(ports: Ports, image_id: UUID) -> Image | None:
    """Deletes a copy, or hides it if it has the owner's work on it, and returns it. Returns None if it is gone, or isn't a copy."""
    if image := await ports.keys.withdraw(image_id):
        log.info("image deleted" if image.deleted else "copy hidden", image_id=str(image.id), status=image.status)
        await announce_images(ports, [image])
    return image

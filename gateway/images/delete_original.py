"""Delete an image's original at its owner's request, and keep its results."""

from uuid import UUID

from common.domain.accounts.audit import Action
from common.domain.accounts.principal import Principal
from common.domain.images.image import Image
from common.domain.images.original_deletion import Obstacle
from common.errors import ImageNotFound, OnHold, OriginalNeeded
from common.ports import Ports
from common.usecases.delete_originals import mark_originals_deleted, remove_originals
from common.usecases.record_action import record_image_action
from gateway.dialects.protections import is_default_mark
from gateway.images.get_image import get_current_image

_REFUSALS = {
    Obstacle.COPY: "This image is a source's copy, whose file is at its origin. Delete the whole copy instead.",
    Obstacle.NO_RENDITION: "This image has no named rendition, so nothing would be left. Make one with PUT first.",
    Obstacle.UNFINISHED: "A picture of this image is still being made. Try again when it is finished.",
    Obstacle.FAILED: "A rendition of this image has failed. Retry it or delete it first.",
    Obstacle.UNCOUNTED_PAGES: (
        "This TIFF's pages aren't counted yet, so some could be lost. "
        "Ask the operator to run `image-processor read-embedded`, and try again."
    ),
    Obstacle.MISSING_PAGES: (
        "A page of this document has no rendition, so it would be lost. "
        "Add a rendition with page:all first, or delete the whole image."
    ),
    Obstacle.WATERMARK: "This image is the watermark of a picture or a source, which needs its original.",
    Obstacle.RESULT_LOST: "A picture of this image is lost. Fetch its renditions first, which makes it again.",
}


async def delete_original(ports: Ports, principal: Principal, image_id: UUID) -> Image:
    """Deletes an image's original unless that is deleted already, and returns the image.

    Raises ImageNotFound if the caller can't see the image, OnHold, OriginalNeeded, and Unavailable.
    """
    image = await get_current_image(ports, principal, image_id)
    if image.has_original and is_default_mark(image, ports.sources.all()):
        raise OriginalNeeded(_REFUSALS[Obstacle.WATERMARK])
    deleted = await mark_originals_deleted(ports, [image_id])
    match deleted.skipped.get(image_id):
        case None:
            [image] = deleted.images
            await record_image_action(ports, principal.actor, Action.ORIGINAL_DELETE, image)
            await remove_originals(ports, deleted)
            return image
        case Obstacle.DELETED_ALREADY:
            return await get_current_image(ports, principal, image_id)
        case Obstacle.NO_IMAGE:
            raise ImageNotFound
        case Obstacle.HELD:
            raise OnHold
        case obstacle:
            raise OriginalNeeded(_REFUSALS[obstacle])

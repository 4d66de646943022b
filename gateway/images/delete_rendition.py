"""Delete a rendition's name, and its picture if nothing else needs that. A worker removes the object a few seconds later."""

from uuid import UUID

from common.domain.processing import parse
from common.domain.steps import Watermark
from common.errors import ImageNotFound, ImageTrashed, InvalidProcessing
from common.ports import Ports
from common.usecases.announce import announce_images
from gateway.images.check_watermarks import check_marks


async def delete_rendition(ports: Ports, image_id: UUID, name: str) -> None:
    """Removes the name. The caller has checked who may see the image.

    A picture whose watermark is gone stays, because its links couldn't have it made again.
    Raises ImageNotFound, also if no rendition has the name, RenditionOfUpload and Unavailable."""
    if (image := await ports.images.get(image_id)) is None:
        raise ImageNotFound
    if image.is_trashed:
        raise ImageTrashed
    kept, processing = None, image.names.get(name, "")
    if Watermark.name in processing:
        try:
            await check_marks(ports, image.owner, [parse(processing, keeps_unknown=True)])
        except InvalidProcessing:
            kept = processing
    if (changed := await ports.renditions.remove_name(image_id, name, kept)) is None:
        raise ImageNotFound("The image has no rendition with this name. Choose one of its `renditions`.")
    await announce_images(ports, [changed])

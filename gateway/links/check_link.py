"""Decide whether a link may be made, and keep the copies that it shows."""

from common.domain.image import Image
from common.domain.link import parse_linked
from common.domain.principal import Principal
from common.errors import ImageNotFound, ImageTrashed
from common.formats import Format
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.images.add_rendition import RenditionPolicy, check_models, check_with_marks, expected_bytes
from gateway.images.check_watermarks import keep_marks
from gateway.images.copy_files import keep_original


async def check_link(
    ports: Ports, limits: WorkLimits, policy: RenditionPolicy, caller: Principal, image: Image, processing: str
) -> None:
    """Raises InvalidProcessing if the picture can't be made, and ImageNotFound. `processing`: the link's canonical text.

    A stored picture needs no watermark any more, so it can still be linked after that was deleted."""
    if image.is_trashed:
        raise ImageTrashed
    steps, _ = parse_linked(processing)
    check_models(steps, policy)
    expected_bytes(steps, Format(image.content_type), (image.width, image.height), image.frames, policy, pages=image.pages)
    if steps.marks:
        async with limits.reads.slot(caller.subject):
            made = await ports.renditions.rendition(image.id, steps.canonical)
            if made is None or made.result is None:
                await check_with_marks(ports, image, steps, policy)
        async with limits.changes.slot(caller.subject):
            await keep_marks(ports, image.owner, [steps])
    if image.copy:
        async with limits.changes.slot(caller.subject):
            await keep_original(ports, image)
            if not await ports.keys.mark_linked(image.id):
                raise ImageNotFound

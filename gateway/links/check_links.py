"""Check one link for many images."""

import asyncio
from dataclasses import dataclass

from common.domain.accounts.principal import Principal
from common.domain.images.image import Image
from common.errors import ImageNotFound, ImagePrivate, InvalidProcessing, OriginalDeleted, TooLarge
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.list_images import Page
from gateway.links.check_link import check_link, steps_of_link


@dataclass(frozen=True, slots=True)
class CheckedImage:
    """`steps` are those of the image's link, or None if the image is private, or the picture can't be made of it."""

    image: Image
    steps: str | None


async def check_links(
    ports: Ports,
    limits: WorkLimits,
    policy: RenditionPolicy,
    caller: Principal,
    page: Page,
    processing: str,
    *,
    is_preset: bool,
) -> list[CheckedImage]:
    """Checks the same link for each image of a page.

    Leaves out the copies of sources, because a link would pin them.
    """
    checked = []
    for image in page.items:
        if image.copy:
            continue
        try:
            steps = steps_of_link(image, processing)
            await check_link(ports, limits, policy, caller, image, steps, is_preset=is_preset)
        except InvalidProcessing, ImageNotFound, ImagePrivate, OriginalDeleted, TooLarge:
            checked.append(CheckedImage(image, steps=None))
        else:
            checked.append(CheckedImage(image, steps))
        # This lets other requests run in between.
        await asyncio.sleep(0)
    return checked

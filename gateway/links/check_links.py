"""Check one link for many images."""

import asyncio
from dataclasses import dataclass

from common.domain.accounts.principal import Principal
from common.domain.images.image import Image
from common.errors import ImageNotFound, InvalidProcessing, TooLarge
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.list_images import Page
from gateway.links.check_link import check_link


@dataclass(frozen=True, slots=True)
class CheckedImage:
    """`may_link`: the link's picture can be made of this image."""

    image: Image
    may_link: bool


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
            await check_link(ports, limits, policy, caller, image, processing, is_preset=is_preset)
        except InvalidProcessing, ImageNotFound, TooLarge:
            checked.append(CheckedImage(image, may_link=False))
        else:
            checked.append(CheckedImage(image, may_link=True))
        # This lets other requests run in between.
        await asyncio.sleep(0)
    return checked

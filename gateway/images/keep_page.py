"""Keeps a page's name on its page when it gets new steps. common/domain/images/page_names.py says what a page is."""

from dataclasses import replace

from common.domain.images.image import Upload
from common.domain.images.page_names import is_page
from common.domain.processings.processing import Processing, parse
from common.errors import InvalidParameter
from common.ports import Ports


async def on_own_page(ports: Ports, upload: Upload, name: str, steps: Processing) -> Processing:
    """Returns the steps with the name's page, if the name is a page of the image.

    Raises InvalidParameter if they choose another page, and InvalidProcessing if they become too long.
    """
    stem, _, number = name.rpartition("-")
    if steps.all_pages or not (stem and number.isdecimal()):
        return steps
    page = int(number)
    if page == steps.page or page > (upload.pages or 1):
        return steps
    image = await ports.images.get(upload.id)  # a cached image may lack its names
    if image is None or not is_page(name, image.names.get(name, "")):
        return steps
    if steps.page:
        raise InvalidParameter(
            "processing", f"{name} is page {page} of {stem}; leave out page:{steps.page}, or choose another name"
        )
    return parse(replace(steps, page=page).canonical)

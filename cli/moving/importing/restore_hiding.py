"""Gives an imported original those of its exported renditions that hide something.

An original shows everything. So such an image gets no link in the report, and none of the renditions that the import's
options ask for.
"""

from http import HTTPStatus

from cli.moving.importing.entry import Entry
from cli.moving.push.send_files import WAIT_SECONDS
from image_processor_client import AsyncClient, Image, Refused


async def restore_hiding(client: AsyncClient, entry: Entry, image: Image) -> str:
    """Makes the hiding renditions that the image lacks, and returns a message for the user."""
    messages = []
    for name, steps in entry.hiding_renditions.items():
        messages.append(await _restore_rendition(client, image, name, steps))
    messages.append("The import makes no link and no other rendition, because they would show everything.")
    return " ".join(messages)


async def _restore_rendition(client: AsyncClient, image: Image, name: str, steps: str) -> str:
    """Makes a rendition unless the image has one of that name, and returns what the user should know of it."""
    stored = image["renditions"].get(name)
    if stored and stored["processing"] != steps:
        return f"Its rendition {name} has other steps here, and may show what the exported one hid with {steps}."
    try:
        if not stored:
            await client.add_rendition(image["id"], name, steps, WAIT_SECONDS)
    except Refused as error:
        # The steps may name a plugin or a watermark that only the old service had.
        if error.status != HTTPStatus.UNPROCESSABLE_ENTITY:
            raise
        return f"Its rendition {name} hid something, and can't be made here: {steps}. {error.detail}"
    return f"Its rendition {name} hides something: {steps}."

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
        try:
            if name not in image["renditions"]:
                await client.add_rendition(image["id"], name, steps, WAIT_SECONDS)
            messages.append(f"Its rendition {name} hides something: {steps}.")
        except Refused as error:
            # The steps may name a plugin or a watermark that only the old service had.
            if error.status != HTTPStatus.UNPROCESSABLE_ENTITY:
                raise
            messages.append(f"Its rendition {name} hid something, and can't be made here: {steps}. {error.detail}")
    return " ".join([*messages, "The image gets no link and no other rendition, because they would show everything."])

"""Gives an imported image the protections that it had in an export. An import never ends one."""

from http import HTTPStatus

from cli.moving.importing.entry import Entry
from image_processor_client import AsyncClient, Image, Refused


async def restore_privacy(client: AsyncClient, entry: Entry, image: Image, *, overwrite: bool) -> tuple[Image, str]:
    """Looks after an image that was there already, and returns it with a message. A new one is private from its upload.

    Its owner may have made it public on purpose, so that changes only with `overwrite`, as --replace asks.
    """
    if not entry.private or image.get("private"):
        return image, ""
    if not overwrite:
        return image, f"The image {image['id']} is public, but was private. Add --replace to make it private."
    return await client.update(image["id"], private=True), "made it private"


async def restore_hold(client: AsyncClient, entry: Entry, image: Image) -> str:
    """Holds the image if the exported one was held. Returns why that has failed, or an empty text."""
    if not entry.hold or image.get("hold"):
        return ""
    try:
        await client.update(image["id"], hold=True)
    except Refused as error:
        if error.status != HTTPStatus.FORBIDDEN:
            raise
        return (
            "It is stored without its hold, which only an admin can set. "
            f"Import with an admin's login, or have an admin hold the image {image['id']}."
        )
    return ""

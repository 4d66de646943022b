"""Gets the link that an import's report shows for an image."""

from http import HTTPStatus

from cli.moving.importing.reporting.choose_link import LinkChoice, NoLink
from image_processor_client import AsyncClient, Image, LinkedImage, Refused


async def make_link(
    client: AsyncClient, image: Image, steps: str, link_choice: LinkChoice, old_with_link: LinkedImage | None
) -> str:
    """Returns the image's link, which has the `steps` of --link unless they hide too little. Raises NoLink.

    The lookup of the old image has brought a link along, which saves a request if the file has kept that image.
    A private image has no lasting link, so this returns an empty text for it.
    """
    if image.get("private"):
        return ""
    if name := link_choice.rendition_for(image):
        return await _link_of_rendition(client, image, name)
    if old_with_link and old_with_link["image"]["id"] == image["id"] and old_with_link["url"]:
        return old_with_link["url"]
    return await _new_link(client, image, steps, "It is stored, but --link doesn't fit it.")


async def _link_of_rendition(client: AsyncClient, image: Image, name: str) -> str:
    """Returns a link with the steps of a rendition, which may still be waiting for hiding steps."""
    rendition = image["renditions"][name]
    steps = image["hiding_renditions"].get(name, rendition["processing"])
    if rendition["result"] and rendition["result"]["url"] and rendition["processing"] == steps:
        return rendition["result"]["url"]
    return await _new_link(client, image, steps, f"The steps of its rendition {name} are refused.")


async def _new_link(client: AsyncClient, image: Image, steps: str, refusal: str) -> str:
    try:
        return await client.link(image["id"], steps)
    except Refused as error:
        if error.status == HTTPStatus.UNPROCESSABLE_ENTITY:
            raise NoLink(f"{refusal} {error.detail}") from error
        raise

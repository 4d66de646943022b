"""Asks the service what has become of the exported images that this run doesn't select.

Such an image may only lie outside the filters, or be an earlier version. It is *gone* if it is trashed or deleted.
"""

from functools import partial

from cli.messages import WrongUsage
from cli.moving.export.catalog import Catalog
from cli.moving.importing.exports.manifest import MANIFEST, Line
from common.runtime.overlap import results_ahead
from image_processor_client import AsyncClient, Image, Refused


async def examine_unselected(client: AsyncClient, catalog: Catalog) -> None:
    """Tells the catalog which of the manifest's unselected images are gone, and how the others are protected now."""
    async for line, image in results_ahead(partial(_with_image, client), catalog.unselected_lines()):
        if image is None:
            catalog.mark_gone(line.id)
            continue
        catalog.update_protections(line, image)
        if not is_replaced(image):
            catalog.mark_current(line.id)
    catalog.retain_contested()


def check_same_service(catalog: Catalog, location: str) -> None:
    """Checks that the service is the one of the last export, because a wrong --url would empty the manifest.

    Raises WrongUsage if all exported images are gone.
    """
    if catalog.would_lose_all():
        raise WrongUsage(
            f"all images of {MANIFEST} in {location} are gone from this account, so nothing was changed; check --url "
            "and the login. If you have removed them yourself, export to an empty folder"
        )


async def existing_image(client: AsyncClient, image_id: str) -> Image | None:
    """Returns an image, or None if it is gone."""
    try:
        image = await client.get(image_id)
    except Refused as error:
        if error.slug != "not-found":
            raise
        return None
    return None if image.get("trashed") else image


def is_replaced(image: Image) -> bool:
    return bool(image.get("former_key") and not image["key"])


async def _with_image(client: AsyncClient, line: Line) -> tuple[Line, Image | None]:
    return line, await existing_image(client, line.id)

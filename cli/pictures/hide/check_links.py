"""Checks that visitors no longer get the old pictures. A URL by path may show the redacted picture in their place."""

import hashlib
from datetime import datetime, timedelta
from email.utils import parsedate_to_datetime

import httpx

from cli.pictures.visitor import find_problems, links_of, results_of
from image_processor_client.resources import Image

# The service rounds Last-Modified down by up to three seconds, and its machines' clocks differ.
DATE_TOLERANCE = timedelta(seconds=5)


async def find_old_pictures(
    visitor: httpx.AsyncClient, trashed: list[Image], new: Image, paths: set[str]
) -> dict[str, str]:
    """Returns the problem of each link that isn't gone, and of each path that shows a trashed image."""
    old_hashes = {each["sha256"] for each in results_of(*trashed)} - {each["sha256"] for each in results_of(new)}

    def shows_old_picture(response: httpx.Response) -> bool:
        cache_tags = response.headers.get("Cache-Tag", "") + response.headers.get("Surrogate-Key", "")
        has_old_tag = any(image["id"] in cache_tags for image in trashed)
        has_old_bytes = hashlib.sha256(response.content).hexdigest() in old_hashes
        return has_old_tag or has_old_bytes or _predates(response, new)

    return await find_problems(visitor, links_of(*trashed), paths, shows_old_picture)


def _predates(response: httpx.Response, image: Image) -> bool:
    """Whether the picture was made before the image was uploaded.

    CDNs pass its date on, but may remove its cache tags.
    """
    try:
        made_at = parsedate_to_datetime(response.headers.get("Last-Modified", ""))
    except ValueError:
        return False
    return made_at.timestamp() < (datetime.fromisoformat(image["created_at"]) - DATE_TOLERANCE).timestamp()

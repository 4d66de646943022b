"""Turns the arguments of the client's methods into the paths, queries and bodies of requests."""

import re
from collections.abc import Iterable, Mapping
from datetime import date
from typing import Any
from urllib.parse import quote

from image_processor_client.steps import with_focus

IMAGES = "/api/v1/images"
PROCESSING = "/api/v1/processing"
# The headers that ask for JSON, at an address that can also respond with something else.
ACCEPT_JSON = {"Accept": "application/json"}


def request_fields(**fields: Any) -> dict[str, Any]:
    """Returns the fields that aren't None, with tags as a list, ready for JSON."""
    fields["tags"] = tag_list(fields.get("tags"))
    return {name: json_value(value) for name, value in fields.items() if value is not None}


def request_id_header(request_id: str | None) -> dict[str, str]:
    """Returns the header that chooses a request's id. Raises ValueError for an id that the service would ignore."""
    if request_id is None:
        return {}
    if not re.fullmatch(r"[A-Za-z0-9._-]{1,128}", request_id):
        raise ValueError('A request id has 1 to 128 letters, digits, ".", "_" or "-", as in "order-4711".')
    return {"X-Request-ID": request_id}


def json_value(value: Any) -> Any:
    """Returns a mapping as a dictionary, a time as text, and any other value unchanged."""
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, date):
        # A time without a zone stays so, and the service refuses it. A guessed zone could end an embargo early.
        return value.isoformat()
    return value


def tag_list(tags: Iterable[str] | None) -> list[str] | None:
    """Returns the tags as a list. A string counts as one tag, not as a tag for each letter."""
    if tags is None:
        return None
    return [tags] if isinstance(tags, str) else list(tags)


def address_of(collection: str, noun: str, resource_id: object, *parts: str) -> str:
    """Returns the path of an image or a webhook, or of a part of it."""
    if isinstance(resource_id, Mapping):
        raise TypeError(f'Pass the id of the {noun}, as in {noun}["id"].')
    return "/".join([collection, *(quote(str(part), safe="") for part in (resource_id, *parts))])


def image_path(image_id: str, *parts: str) -> str:
    """Returns the path of an image, or of a part of it."""
    return address_of(IMAGES, "image", image_id, *parts)


def id_of(image_or_id: str | Mapping[str, Any]) -> str:
    return str(image_or_id["id"] if isinstance(image_or_id, Mapping) else image_or_id)


def with_focus_of(image_or_id: str | Mapping[str, Any], processing: str) -> str:
    """Adds a whole image's focus to the processing. With a bare id, the focus is unknown, so nothing changes."""
    if isinstance(image_or_id, Mapping):
        return with_focus(processing, image_or_id.get("focus"))
    return processing

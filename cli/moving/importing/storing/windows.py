"""Reads the window of a listed picture, and gives an entry's window to a stored image."""

from collections.abc import Mapping
from dataclasses import replace

from cli.moving.importing.entry import Entry
from common.domain.images.label_checks import checked_window
from common.domain.images.window import Window
from common.errors import InvalidParameter
from image_processor_client import AsyncClient, Image

WINDOW_COLUMNS = ("public_from", "public_until")


def with_listed_window(entry: Entry, line: int, cells: Mapping[str, object]) -> Entry:
    """Returns the entry with the window of its row, or with an error if the row's times are wrong."""
    texts = [str(cells[name]) if cells.get(name) else None for name in WINDOW_COLUMNS]
    try:
        return replace(entry, window=checked_window(*texts))
    except InvalidParameter as error:
        return replace(entry, error=f"line {line}: {error}")


def narrower_edges(entry: Entry, old: Image) -> Window:
    """Returns the entry's edges that make the image, or its replacement, public only within both windows."""
    stored = _window_of(old)
    start, end = entry.window
    starts_later = start and (stored.public_from is None or start > stored.public_from)
    ends_sooner = end and (stored.public_until is None or end < stored.public_until)
    return Window(start if starts_later else None, end if ends_sooner else None)


async def narrow_window(client: AsyncClient, entry: Entry, image: Image) -> tuple[Image, str]:
    """Looks after an image that was there already, and returns it with a message.

    A list may have got its embargo after the first run, so it narrows the window. An export only tells how the image
    once was, and its owner may have published it since.
    """
    if not entry.window.has_edges or entry.window == _window_of(image):
        return image, ""
    start, end = edges = narrower_edges(entry, image)
    if entry.is_exported or not edges.has_edges:
        advice = "Change it on the web page if it is wrong."
        return image, f"The image {image['id']} has another window, and keeps it. {advice}"
    return await client.update(image["id"], public_from=start or ..., public_until=end or ...), "narrowed its window"


def _window_of(image: Image) -> Window:
    return checked_window(image.get("public_from"), image.get("public_until"))

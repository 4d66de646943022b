"""Reads the window of a listed picture, and compares an entry's window with that of a stored image."""

from collections.abc import Mapping
from dataclasses import replace

from cli.moving.importing.entry import Entry
from common.domain.images.label_checks import checked_window
from common.domain.images.window import Window
from common.errors import InvalidParameter
from image_processor_client import Image

WINDOW_COLUMNS = ("public_from", "public_until")


def with_listed_window(entry: Entry, line: int, cells: Mapping[str, object]) -> Entry:
    """Returns the entry with the window of its row, or with an error if the row's times are wrong."""
    texts = [str(cells[name]) if cells.get(name) else None for name in WINDOW_COLUMNS]
    try:
        return replace(entry, window=checked_window(*texts))
    except InvalidParameter as error:
        return replace(entry, error=f"line {line}: {error}")


def narrower_edges(entry: Entry, old: Image) -> Window:
    """Returns the edges that a replacement must send to be public only within both windows. It inherits the others."""
    stored = _window_of(old)
    start, end = entry.window
    starts_later = start and (stored.public_from is None or start > stored.public_from)
    ends_sooner = end and (stored.public_until is None or end < stored.public_until)
    return Window(start if starts_later else None, end if ends_sooner else None)


def window_warning(entry: Entry, image: Image) -> str:
    """Returns a message if a stored image lacks the entry's window. Its owner may have changed that on purpose."""
    if not entry.window.has_edges or entry.window == _window_of(image):
        return ""
    return f"The image {image['id']} has another window, and keeps it. Change it on the web page if it is wrong."


def _window_of(image: Image) -> Window:
    return checked_window(image.get("public_from"), image.get("public_until"))

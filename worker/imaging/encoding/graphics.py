"""Tells graphics from photos, and says whether a render can afford the slower encoders that suit them.

A graphic is a screenshot, a chart, a logo or a page of text. `scripts/bench bytes` measures these encoders on
screenshots.
"""

import signal
from math import inf
from typing import NamedTuple

from PIL import Image

from worker.imaging.decoding.damage import check_memory
from worker.imaging.encoding.frame_differences import distance

_EVERY_ROW = 16
_MIN_ROWS = 4
_MAX_ROWS = 64
# Shares of the pixels that differ from their left neighbour. Between the two, the edges decide.
_SURELY_GRAPHIC = 0.1
_SURELY_PHOTO = 0.5
# A sky or a white backdrop is flat too. But in a photo, few of the differences are as large as an edge's.
_EDGE_LEVELS = 32
_MIN_EDGES = 1 / 6


class Demand(NamedTuple):
    """The most time and memory that an encoder takes.

    The time is CPU seconds for a megapixel that is flat, and further seconds for one that is all detail.

    The times are about twice those of a slow server.
    """

    flat_seconds: float
    detail_seconds: float
    bytes_per_pixel: int


def suits_graphics_encoder(image: Image.Image, demand: Demand, passes: int) -> bool:
    """Returns whether the picture is a graphic, and the render's limits leave room to encode it.

    There must be room for `passes` times with that demand.
    """
    detail = _detail_of_graphic(image)
    if detail is None:
        return False
    pixels = image.width * image.height
    seconds = passes * pixels / 1e6 * (demand.flat_seconds + demand.detail_seconds * detail)
    return seconds < _seconds_left() and has_memory(demand.bytes_per_pixel * pixels)


def is_graphic(image: Image.Image) -> bool:
    return _detail_of_graphic(image) is not None


def has_memory(size_bytes: int) -> bool:
    try:
        check_memory(size_bytes)
    except MemoryError:
        return False
    return True


def _detail_of_graphic(image: Image.Image) -> float | None:
    """Returns the share of pixels that differ from their left neighbour, or None for a photo.

    Looks at a few rows only.
    """
    width = image.width
    height = min(_MIN_ROWS + image.height // _EVERY_ROW, _MAX_ROWS)
    if width == 1:
        return None
    rows = image.resize((width, height), Image.Resampling.NEAREST)
    counts = distance(rows.crop((0, 0, width - 1, height)), rows.crop((1, 0, width, height))).histogram()
    differing = sum(counts[1:])
    detail = differing / (differing + counts[0])
    has_edges = sum(counts[_EDGE_LEVELS:]) >= _MIN_EDGES * differing
    return detail if detail <= (_SURELY_PHOTO if has_edges else _SURELY_GRAPHIC) else None


def _seconds_left() -> float:
    """Reads the timer that ends a render process (see worker/pool/render_process.py).

    Other processes have none.
    """
    return signal.getitimer(signal.ITIMER_PROF)[0] or inf

"""Writes a resized PNG with a new palette.

Resizing mixes new colours, which can multiply the bytes of a file with a palette.

Thin lines and letters consist of those mixed colours, so the original's palette won't do.
"""

import numpy as np
from PIL import Image

from common.domain.processings.encoder_effort import Effort
from common.formats.png import SIGNATURE, chunk_of
from worker.imaging.encoding.palette import MAX_COLOURS, strips
from worker.imaging.encoding.png import with_palette

_AT_ONCE = 4096
_CANDIDATES = 16_384
# Squared distances between colours: one that nobody notices, and the most for the mean pixel and for any pixel.
_UNNOTICED = 10**2
_MAX_MEAN_ERROR = 8**2
_MAX_ERROR = 48**2
# A colour with this share of the pixels stays exact.
_FLAT_SHARE = 0.005


def with_new_palette(image: Image.Image, effort: Effort) -> bytes | None:
    """Returns the picture as a PNG with a palette, or None if that would change its look.

    It may not have invisible colours.
    """
    palette = _chosen(image)
    known = _seen(palette)
    indices = Image.new("L", image.size)
    squares = (known**2).sum(axis=1)
    total = 0.0
    for box in strips(image):
        colours, positions = np.unique(_packed(image.crop(box)), return_inverse=True)
        rows = _seen(colours)
        parts = (rows[at : at + _AT_ONCE] for at in range(0, len(rows), _AT_ONCE))
        found = np.concatenate([(squares - 2 * part @ known.T).argmin(axis=1) for part in parts])
        errors = ((rows - known[found]) ** 2).sum(axis=1)
        total += errors[positions].sum()
        if errors.max() > _MAX_ERROR or total > _MAX_MEAN_ERROR * image.width * image.height:
            return None
        indices.paste(Image.fromarray(found.astype(np.uint8)[positions].reshape(-1, image.width)), box)
    indices.putpalette(palette.tobytes(), "RGBA")
    return b"".join((SIGNATURE, *(with_palette(indices.convert("RGBA"), effort) or ()), chunk_of(b"IEND")))


def _chosen(image: Image.Image) -> np.ndarray:
    """Returns the colours of flat areas, and then always the colour that is missed most.

    It stops when none is missed or the palette is full.
    """
    colours = np.empty(0, "<u4")
    counts = np.empty(0)
    for box in strips(image):
        more, often = np.unique(_packed(image.crop(box)), return_counts=True)
        colours, positions = np.unique(np.concatenate([colours, more]), return_inverse=True)
        counts = np.bincount(positions, np.concatenate([counts, often]))
        order = np.argsort(-counts, kind="stable")
        kept = np.concatenate([order[:MAX_COLOURS], order[MAX_COLOURS :: len(order) // _CANDIDATES + 1]])
        colours = colours[kept]
        counts = counts[kept]
    flat = max(1, int((counts >= _FLAT_SHARE * image.width * image.height).sum()))
    channels = _seen(colours).T.copy()
    weights = np.sqrt(counts)
    errors = np.full(len(colours), np.inf)
    chosen: list[int] = []
    while len(chosen) < flat or (len(chosen) < MAX_COLOURS and errors.max() > _UNNOTICED):
        chosen.append(len(chosen) if len(chosen) < flat else int((errors * weights).argmax()))
        errors = np.minimum(errors, ((channels - channels[:, chosen[-1:]]) ** 2).sum(axis=0))
    return colours[chosen]


def _packed(image: Image.Image) -> np.ndarray:
    return np.frombuffer(image.convert("RGBA").tobytes(), "<u4")


def _seen(packed: np.ndarray) -> np.ndarray:
    """Returns a row for each colour, which counts only as far as it is opaque."""
    colours = packed.view(np.uint8).reshape(-1, 4)
    alpha = colours[:, 3:].astype(float)
    return np.hstack([colours[:, :3] * alpha / 255, alpha])

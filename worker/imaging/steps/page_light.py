"""Measures the light that falls on each part of a photographed page.

First the ink is taken out of a small copy, which leaves *levels*: those of the paper in its light, and those of larger
things, such as a photo, a black bar or the table. A shadow darkens the paper gradually, or has writing in it. A thing
has an edge. So the *paper* is what can be reached from the brightest part or from writing without crossing an edge.
Under everything else, the light is filled in from the paper around it.

Arrays of levels have the axes row, column and channel. Masks have one value for each *cell* of a few pixels.
"""

import math

import numpy as np
import numpy.ma  # `percentile` and `median` would import it later, which the sandbox forbids
from numpy.typing import NDArray
from PIL import Image

Levels = NDArray[np.float32]
Mask = NDArray[np.bool_]

# The small copy has about so many pixels. On an A4 page, one of them is a third of a millimetre wide.
_SMALL_PIXELS = 500_000
# Ink is whatever is thinner than twice so many pixels of the small copy.
_INK_RADIUS = 6
_CELL = 3
# Paper of this level is white already.
_WHITE = 245
# Nothing darker counts as paper: a level, and a share of the brightest paper's.
_DARKEST_PAPER = 24
_DEEPEST_SHADOW = 0.15
# A cell is on an edge if its darkest neighbour has less than this share of its brightest neighbour's level.
_EDGE = 0.9
# A pale field has a fainter edge. Unlike in a shadow, most of the change around it happens right there.
_FAINTEST_EDGE_LEVELS = 8
_SUDDEN_SHARE = 0.7
# The share of each channel in a level may differ by this much from the brightest paper's. Shadows are often bluish.
_TINT = 0.06
# Within this many cells, writing has these shares of ink and of blank paper.
_WRITING_RADIUS = 8
_LEAST_INK = 0.02
_LEAST_BLANK = 0.5
# The edge of a sharp shadow is at most so many cells wide.
_PENUMBRA_RADIUS = 10
# Each round follows the paper around one more corner. The limit bounds the time for a maze.
_MAX_ROUNDS = 24


def light_on(image: Image.Image) -> Levels | None:
    """Returns the level that blank paper has at each point of a small copy, or None if there is nothing to even out."""
    small = _small_copy(image)
    levels = _without_ink(small).astype(np.float32)
    cells = levels[::_CELL, ::_CELL]
    paper = _paper_in(cells, small[::_CELL, ::_CELL])
    if not paper.any() or np.percentile(cells[paper], 0.5) >= _WHITE:
        return None

    # Whatever lies near paper and is no darker counts too, such as the edge of a sharp shadow.
    darkest_paper = _nearby(np.minimum, np.where(paper, cells.mean(axis=2), np.inf), _PENUMBRA_RADIUS)
    is_measured = levels.mean(axis=2) >= _EDGE * _enlarged(darkest_paper, levels)
    around = _enlarged(_filled(cells, paper), levels)
    return np.where(is_measured[..., None], levels, around)


def _small_copy(image: Image.Image) -> NDArray[np.uint8]:
    """Returns the colours, with black for transparent parts, so that those are no paper."""
    factor = max(1, round(math.sqrt(image.width * image.height / _SMALL_PIXELS)))
    pixels = np.atleast_3d(np.asarray(image.reduce(factor)))
    if image.mode.endswith("A"):
        return np.where(pixels[..., -1:] >= 128, pixels[..., :-1], 0)
    return pixels


def _without_ink(small: NDArray[np.uint8]) -> NDArray[np.uint8]:
    """A morphological closing: it fills thin dark lines, and leaves the edges of larger areas where they are."""
    return _nearby(np.minimum, _nearby(np.maximum, small, _INK_RADIUS), _INK_RADIUS)


def _paper_in(cells: Levels, with_ink: NDArray[np.uint8]) -> Mask:
    gray = cells.mean(axis=2)
    brightest = float(np.percentile(gray, 98))
    is_brightest = gray >= 0.97 * brightest
    tints = (cells + 1) / (cells + 1).sum(axis=2, keepdims=True)
    has_papers_tint = np.abs(tints - np.median(tints[is_brightest], axis=0)).max(axis=2) <= _TINT
    may_be_paper = ~_edges(cells) & has_papers_tint & (gray >= max(_DARKEST_PAPER, _DEEPEST_SHADOW * brightest))

    writing = _writing(with_ink.mean(axis=2) / np.maximum(gray, 1), may_be_paper)
    if brightest >= _WHITE:
        # On white paper, a gray field with writing is printed, unless it reaches in from outside as a shadow does.
        border = np.ones_like(writing)
        border[1:-1, 1:-1] = False
        writing &= _reached_from(border, may_be_paper)
    return _reached_from(is_brightest | writing, may_be_paper)


def _edges(cells: Levels) -> Mask:
    """Finds the cells at which a channel's level changes steeply, or a little but all at once."""
    brightest = _nearby(np.maximum, cells, 1)
    is_steep = _nearby(np.minimum, cells, 1) < _EDGE * brightest
    drop = brightest - cells
    wider_drop = _nearby(np.maximum, cells, 3) - cells
    is_sudden = (drop > _FAINTEST_EDGE_LEVELS) & (drop > _SUDDEN_SHARE * wider_drop)
    return np.asarray((is_steep | is_sudden).any(axis=2))


def _writing(shares: NDArray[np.floating], may_be_paper: Mask) -> Mask:
    """Finds the cells that have ink on a plain ground all around. `shares` are parts of the level without ink."""
    has_ink = _share_nearby(shares < 0.75) >= _LEAST_INK
    is_mostly_blank = _share_nearby(shares > 0.9) >= _LEAST_BLANK
    return has_ink & is_mostly_blank & _nearby(np.minimum, may_be_paper, _WRITING_RADIUS)


def _share_nearby(mask: Mask) -> NDArray[np.floating]:
    shares = mask.astype(np.float32)
    side = 2 * _WRITING_RADIUS + 1
    for _ in range(2):  # down, and then across
        sums = np.pad(shares, ((_WRITING_RADIUS + 1, _WRITING_RADIUS), (0, 0)), "edge").cumsum(axis=0)
        shares = ((sums[side:] - sums[:-side]) / side).T
    return shares


def _reached_from(seeds: Mask, allowed: Mask) -> Mask:
    """Returns the allowed cells that are connected to a seed."""
    reached = seeds & allowed
    for _ in range(_MAX_ROUNDS):
        grown = _along_rows(_along_rows(reached, allowed).T, allowed.T).T
        if np.array_equal(grown, reached):
            break
        reached = grown
    return reached


def _along_rows(reached: Mask, allowed: Mask) -> Mask:
    """Returns each row's runs of allowed cells that have a reached one."""
    begins_run = ~allowed
    begins_run[:, 0] = True
    runs = begins_run.cumsum().reshape(allowed.shape)
    is_run_reached = np.zeros(runs[-1, -1] + 1, bool)
    is_run_reached[runs[reached]] = True
    return is_run_reached[runs] & allowed


def _filled(cells: Levels, known: Mask) -> Levels:
    """Returns the known cells, and in the others the mean of known ones, from as far away as it takes."""
    if known.all():
        return cells
    counts = _halved(known[..., None].astype(np.float32))
    coarse = _filled(_halved(cells * known[..., None]) / np.maximum(counts, 1), counts[..., 0] > 0)
    rows, columns = known.shape
    channels = [
        Image.fromarray(channel).resize((columns, rows), Image.Resampling.BILINEAR, (0, 0, columns / 2, rows / 2))
        for channel in np.moveaxis(coarse, 2, 0)
    ]
    return np.where(known[..., None], cells, np.dstack([np.asarray(channel) for channel in channels]))


def _halved(cells: Levels) -> Levels:
    """Returns the sum of each 2 × 2 cells."""
    rows, columns, _ = cells.shape
    even = np.pad(cells, ((0, rows % 2), (0, columns % 2), (0, 0)))
    return even[::2, ::2] + even[1::2, ::2] + even[::2, 1::2] + even[1::2, 1::2]


def _enlarged[T: np.generic](cells: NDArray[T], levels: Levels) -> NDArray[T]:
    rows, columns, _ = levels.shape
    return cells.repeat(_CELL, axis=0).repeat(_CELL, axis=1)[:rows, :columns]


def _nearby[T: np.generic](extreme: np.ufunc, values: NDArray[T], radius: int) -> NDArray[T]:
    """Returns the minimum or maximum of the square around each value, in time that grows with the radius's log."""
    side = 2 * radius + 1
    for _ in range(2):  # down, and then across
        values = np.concatenate((values[:1].repeat(radius, axis=0), values, values[-1:].repeat(radius, axis=0)))
        covered = 1
        while covered < side:
            shift = min(covered, side - covered)
            values = extreme(values[:-shift], values[shift:])
            covered += shift
        values = np.ascontiguousarray(values.swapaxes(0, 1))
    return values

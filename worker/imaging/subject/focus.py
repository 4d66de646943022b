"""Chooses what `fill:auto` keeps: people first, else what stands out, else the middle.

It looks at the picture at a small size, so it costs about the same for any picture. Each cell gets a worth, and
the crop slides to where it keeps the most. `scripts/bench crops` measures the result.
"""

from collections.abc import Iterable
from decimal import Decimal
from math import sqrt

import numpy as np
from PIL import Image

from common.domain.steps.arguments import CENTER, Point
from common.formats import Size
from worker.imaging.subject.network import CELL, PIXELS, Array, likelihoods

# What a cell is worth if it surely shows a head, a person, or any thing.
_WORTHS = 18, 2, 1
# What it is worth if its colour is as far from the usual one as black is from white.
_CONTRAST_WORTH = 0.3
# Every cell is worth this much, so that a speck doesn't move the crop.
_LEAST_WORTH = 0.0005
# A cell whose pixels differ from their neighbours by less than the first is smooth. From the second on, it counts
# fully.
_SMOOTH = 0.002
_DETAILED = 0.008
# So much less counts at the crop's edge than in its middle, which leaves space around the subject.
_EDGE_LOSS = 0.9
# A crop loses this share of its worth, times its distance from the middle as a fraction of the side.
_PULL_TO_MIDDLE = 0.4
_POSITIONS = 200
# Each pixel of the planes is the mean of this many, squared. The mean of all would cost more than the rest together.
_SAMPLES = 3


def focus_of(frames: Iterable[Image.Image], size: Size) -> Point:
    """Returns the focal point for a crop with the shape of `size`.

    The first frame that isn't blank decides.
    """
    for image in frames:
        # The share of the width that stays. If it is over 1, the height is cut instead.
        share = size[0] * image.height / (size[1] * image.width)
        if share == 1:
            break
        if (worth := _worth(_small_planes(image))) is not None:
            if share < 1:
                return _best_position(worth.sum(axis=0), share), CENTER[1]
            return CENTER[0], _best_position(worth.sum(axis=1), 1 / share)
    return CENTER


def _small_planes(image: Image.Image) -> Array:
    """Returns planes of red, green, blue and alpha, from 0 to 1.

    Gray lies under what is transparent.
    """
    scale = sqrt(PIXELS / (image.width * image.height))
    across, down = (min(max(round(side * scale / CELL), 2), PIXELS // CELL**2 // 2) for side in image.size)
    # Not the kernels' resize, so that every installation chooses the same focus.
    samples = image.resize((across * CELL * _SAMPLES, down * CELL * _SAMPLES), Image.Resampling.NEAREST)
    planes: Array = (
        np.asarray(samples.reduce(_SAMPLES).convert("RGBA")).transpose(2, 0, 1).astype(np.float32, order="C") / 255
    )
    planes[:3] = 0.5 + (planes[:3] - 0.5) * planes[3]
    return planes


def _worth(planes: Array) -> Array | None:
    """Returns what each cell is worth, or None if the picture is blank: smooth, or one fine texture."""
    # Zero within one colour, and within a gradient.
    bends = np.zeros_like(planes[0])
    neighbours = planes[:, :-2, 1:-1] + planes[:, 2:, 1:-1] + planes[:, 1:-1, :-2] + planes[:, 1:-1, 2:]
    bends[1:-1, 1:-1] = abs(planes[:, 1:-1, 1:-1] - neighbours / 4).max(axis=0)
    roughness = _cells(bends)
    colours = _cells(planes)
    # numpy's own median imports a module, which a render can't.
    usual = np.sort(colours.reshape(4, -1))[:, roughness.size // 2]
    contrast = abs(colours - usual[:, None, None]).max(axis=0)
    if roughness.max() <= _SMOOTH or contrast.max() < roughness.min():
        return None
    detail = np.interp(roughness, (_SMOOTH, _DETAILED), (0, 1))
    # The power lets one sure cell outweigh many doubtful ones.
    recognized = likelihoods(planes[:3].transpose(1, 2, 0)) ** 1.5 @ _WORTHS
    worth: Array = detail * (recognized + _CONTRAST_WORTH * contrast) + _LEAST_WORTH
    return worth


def _cells(planes: Array) -> Array:
    """Returns the mean of each cell."""
    *others, height, width = planes.shape
    means: Array = (
        planes.reshape(*others, height // CELL, CELL, width // CELL, CELL).sum(axis=-3).sum(axis=-1) / CELL**2
    )
    return means


def _best_position(worth: Array, share: float) -> Decimal:
    """Takes the worth of the cells along one side, and the share of that side that stays.

    Returns a fraction of the side.
    """
    positions = np.arange(_POSITIONS + 1) / _POSITIONS
    along = np.interp(positions, (np.arange(len(worth)) + 0.5) / len(worth), worth)
    reach = max(1, round(share / 2 * _POSITIONS))
    window = 1 - _EDGE_LOSS * (np.arange(-reach, reach + 1) / reach) ** 2
    kept = np.convolve(along, window, "valid") * (1 - _PULL_TO_MIDDLE * abs(positions[reach:-reach] - 0.5))
    best = reach + int(kept.argmax())
    if len(kept) > 1:  # `reach` is rounded, and a crop at an end must touch it
        best = {reach: 0, _POSITIONS - reach: _POSITIONS}.get(best, best)
    return Decimal(best) / _POSITIONS

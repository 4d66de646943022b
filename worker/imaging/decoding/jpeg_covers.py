"""Hides areas in a JPEG that libjpeg has reduced, so that a thumbnail doesn't need all of the picture's pixels.

A reduced pixel comes from one *unit* of the file, which is a block of each component (ITU-T T.81, annex A.2.3). So a
cover takes every unit that its area touches. That leaves no hidden pixel for the resize to spread.

A cover's blocks lie where they do in the whole picture. Their colours come from the means of *cells* of 8 × 8 pixels,
which are the same at every reduction. So thumbnails of several sizes together show no more than one does.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from typing import cast

from PIL import Image

from common.domain.processings.processing import Processing
from common.domain.steps import Redact
from common.formats import Size
from common.formats.header import Box
from common.formats.jpeg import JpegHeader
from worker.imaging import kernels
from worker.imaging.decoding.jpeg_scans import ceil_div, max_sampling
from worker.imaging.decoding.picture import Frame, stored_box, turned_upright
from worker.imaging.steps.drawing import carried_out
from worker.imaging.steps.redaction import block_counts, canvas_for, clipped, is_painted, known_areas, stretched
from worker.imaging.steps.resampling import quickly_resampled

_CELL = 8
# With a smaller reduction or a smaller picture, one would see that a cover has grown to whole units.
_LEAST_REDUCTION = 4
_LEAST_PIXELS = 1_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class CoverableFrame(Frame):
    """A reduced picture, as it is stored, whose processing begins with covers and a resize.

    Attributes:
        part: The part of the reduced picture that the result shows.
        target: The size to which that part is resampled, before it is turned upright.
    """

    header: JpegHeader
    reduction: int
    part: kernels.Box
    target: Size

    def after(self, processing: Processing, size: Size) -> Image.Image:
        covers, rest = split_after_covers(processing)
        image = canvas_for(self.image, covers[0])
        for step in covers:
            for area in clipped(known_areas(step) or (), size):
                self._cover(image, stored_box(area, self.header), step)
        image = quickly_resampled(image, self.target, self.part)
        return carried_out(rest, turned_upright(image, self.header.orientation), size)

    def _cover(self, image: Image.Image, area: Box, step: Redact) -> None:
        """Draws on the reduced picture. `area` is in the pixels of the whole one."""
        left, top, right, bottom = self._reach(area)
        if is_painted(step):
            image.paste(f"#{step.style}", (left, top, right, bottom))
        else:
            cover = stretched(self._blocks(image, area), (right - left, bottom - top), step.style)
            image.paste(cover, (left, top))

    def _reach(self, area: Box) -> Box:
        """Returns the box of all reduced pixels that depend on the area."""
        across, down = max_sampling(self.header)
        left, top, right, bottom = self._around(area, (across * _CELL, down * _CELL))
        # libjpeg reduces colours of half the width and height by less. Others it interpolates, also between units.
        is_interpolated = not set(self.header.samplings.values()) <= {(across, down), (across / 2, down / 2)}
        margin = 1 if is_interpolated else 0
        width, height = self.image.size
        return max(left - margin, 0), max(top - margin, 0), min(right + margin, width), min(bottom + margin, height)

    def _around(self, area: Box, grid: Size) -> Box:
        """Rounds an area outwards to a grid, and returns where that lies in the reduced picture."""
        left, top, right, bottom = area
        across, down = grid
        return (
            left // across * across // self.reduction,
            top // down * down // self.reduction,
            min(ceil_div(right, across) * across // self.reduction, self.image.width),
            min(ceil_div(bottom, down) * down // self.reduction, self.image.height),
        )

    def _blocks(self, image: Image.Image, area: Box) -> Image.Image:
        """Returns one pixel for each block of the area. A cell counts by how much of it lies in the block."""
        left, top, right, bottom = area
        across, down = block_counts((right - left, bottom - top))
        cells = image.crop(self._around(area, (_CELL, _CELL))).reduce(_CELL // self.reduction)
        columns = _means_across(cells, left, right, across)
        blocks = _means_across(columns.transpose(Image.Transpose.TRANSPOSE), top, bottom, down)
        return blocks.transpose(Image.Transpose.TRANSPOSE)


def split_after_covers(processing: Processing) -> tuple[list[Redact], Processing]:
    """Returns the `redact` steps at the start, and the processing without them."""
    covers = cast(list[Redact], list(takewhile(lambda step: isinstance(step, Redact), processing.steps)))
    return covers, replace(processing, steps=processing.steps[len(covers) :])


def can_cover_reduced(covers: Sequence[Redact], header: JpegHeader, reduction: int) -> bool:
    """Whether the steps hide as much at that reduction as in the whole picture, and look the same."""
    if reduction < _LEAST_REDUCTION or header.size[0] * header.size[1] < _LEAST_PIXELS:
        return False
    # The cells at the edge of a blurred area could bring in pixels that a colour is to hide beside it.
    is_one_kind = len({is_painted(step) for step in covers}) == 1
    return is_one_kind and all(known_areas(step) is not None for step in covers)


def _means_across(cells: Image.Image, start: int, end: int, count: int) -> Image.Image:
    """Divides the pixels from `start` to `end` into so many columns. The first cell is the one that has `start`."""
    offset = start % _CELL
    box = offset / _CELL, 0, (offset + end - start) / _CELL, cells.height
    pixels = cells.resize((end - start, cells.height), Image.Resampling.NEAREST, box)
    return pixels.resize((count, cells.height), Image.Resampling.BOX)

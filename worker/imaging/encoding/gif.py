"""Encodes GIF, still and animated.

A pixel is either opaque or transparent. A frame has only the pixels that change: the others are holes, through which
the frames before show.

Up to 256 colours (255 beside transparency) stay exactly as they are; palette.py deals with more. Gray stays as it is,
unless it has all 256 levels and transparency: then the lightest two become one.
Source: GIF89a specification, sections 18 to 26. Netscape's extension says how often an animation is shown after the
first time.
"""

import io
import struct
from collections.abc import Iterator
from dataclasses import dataclass, replace

import numpy as np
from PIL import Image, ImageChops

from common.domain.processings.encoder_effort import Effort
from common.formats import Size
from common.formats.header import Box
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.frame_differences import ONE_PIXEL, above, changed_box, distance, shown_ms
from worker.imaging.encoding.palette import (
    MAX_COLOURS,
    Palette,
    approximated,
    chosen_palette,
    colours_in,
    looked_up,
    table_of,
)
from worker.imaging.encoding.preparation import has_alpha

_LEVELS: Palette = [(level,) * 3 for level in range(256)]
_MAX_INVISIBLE_ALPHA = 127
_HAS_TABLE = 0x80
_EIGHT_BITS = 0x70
_KEEP = 1
_CLEAR = 2
_MAX_FIELD = 65_535
# Browsers show a shorter frame for a tenth of a second.
_SHORTEST_MS = 20
# For changes that have too many colours to be exact. A full palette would take about 7 % more bytes.
_MOVING_COLOURS = 191
# For a change of fewer pixels, a full palette takes about as many bytes as they do. With high effort, it gets a small
# one, if the frame has too many colours to be exact anyway.
_SMALL_CHANGE = 2000
_FEW_COLOURS = 63


@dataclass(frozen=True, slots=True)
class _Patch:
    """The rectangle that a frame draws.

    `hole`: the transparent index, which may be the one after the palette's last.
    """

    indices: Image.Image
    palette: Palette
    hole: int | None = None

    @property
    def bits(self) -> int:
        return max(3, len(self.palette) - 1, self.hole or 0).bit_length()

    def within(self, mask: Image.Image) -> _Patch:
        """Returns the patch with holes outside of the mask."""
        if self.hole is None:
            return self
        indices = Image.new("L", mask.size, self.hole)
        indices.paste(self.indices, mask=mask)
        return replace(self, indices=indices)

    def colours(self) -> Image.Image:
        indexed = self.indices.copy()
        indexed.putpalette(_table(self.palette, self.bits))
        return indexed.convert("RGB")

    def compressed(self) -> bytes:
        return bytes([self.bits]) + self.indices.tobytes("gif", "L", self.bits) + b"\0"

    def runs(self) -> int:
        """Counts the runs of equal pixels in every eighth row.

        That is a quick measure of the compressed size.
        """
        rows = self.indices.resize((self.indices.width, -(-self.indices.height // 8)), Image.Resampling.NEAREST)
        return sum(ImageChops.difference(rows, rows.crop((1, 0, rows.width + 1, rows.height))).histogram()[1:])


def write_gif(output: io.BytesIO, frames: Iterator[Frame], count: int, loops: int, effort: Effort) -> None:
    screen = _Screen(effort, moves=count > 1)
    size = (0, 0)
    blocks = []
    for frame, vanishing in _with_vanishing(_timed(frames, count)):
        box, patch = screen.draw(frame.image, vanishing)
        size = frame.image.size
        if count > 1 or patch.hole is not None:
            flags = (_CLEAR if vanishing else _KEEP) << 2 | (patch.hole is not None)
            blocks.append(struct.pack("<3sBHBx", b"\x21\xf9\x04", flags, frame.duration_ms // 10, patch.hole or 0))
        table = b"" if patch.palette is screen.common else _table(patch.palette, patch.bits)
        blocks.append(
            struct.pack("<cHHHHB", b",", *box[:2], *patch.indices.size, _HAS_TABLE | patch.bits - 1 if table else 0)
        )
        blocks += table, patch.compressed()
    output.writelines((_head(size, screen.common, loops if count > 1 else 1), *blocks, b";"))


def _timed(frames: Iterator[Frame], count: int) -> Iterator[Frame]:
    """Yields the frames with durations in whole hundredths of a second.

    The next frames make up for rounding.

    Browsers show at most 50 frames a second, so some shorter frames are left out. The first and the last one always
    stay.
    """
    due_ms = 0
    for number, frame in enumerate(frames):
        duration_ms = min(frame.duration_ms, 10 * _MAX_FIELD) if count > 1 else 0
        if shown_ms(duration_ms) != duration_ms:  # browsers prolong it in a GIF as they did in the upload
            yield replace(frame, duration_ms=round(duration_ms, -1))
            continue
        due_ms += duration_ms
        rounded_ms = (due_ms + 5) // 10 * 10
        is_short = duration_ms < _SHORTEST_MS
        if not is_short or rounded_ms >= _SHORTEST_MS or number in (0, count - 1):
            written_ms = _SHORTEST_MS if is_short else min(max(rounded_ms, _SHORTEST_MS), 10 * _MAX_FIELD)
            due_ms -= written_ms
            yield replace(frame, duration_ms=written_ms)


def _head(size: Size, palette: Palette, loops: int) -> bytes:
    bits = min(max(3, len(palette)), 255).bit_length()  # with an index for the hole
    screen = struct.pack("<6sHHB2x", b"GIF89a", *size, _HAS_TABLE | _EIGHT_BITS | bits - 1)
    again = (
        b""
        if loops == 1
        else b"\x21\xff\x0bNETSCAPE2.0\x03\x01" + struct.pack("<HB", min(max(0, loops - 1), _MAX_FIELD), 0)
    )
    return screen + _table(palette, bits) + again


def _table(palette: Palette, bits: int) -> bytes:
    return table_of(palette).ljust(3 << bits, b"\0")


def _with_vanishing(frames: Iterator[Frame]) -> Iterator[tuple[Frame, Box | None]]:
    """Yields each frame with the rectangle around its pixels that are transparent in the next one.

    Only clearing removes them.
    """
    held: Frame | None = None
    first: Image.Image | None = None
    for frame in frames:
        if not has_alpha(frame.image):
            yield frame, None
            continue
        if held:
            yield held, ImageChops.subtract(_visible(held.image), _visible(frame.image)).getbbox()
        held = frame
        first = first or _visible(frame.image)
    if held and first:  # some viewers don't clear the screen between two rounds
        yield held, ImageChops.subtract(_visible(held.image), first).getbbox()


def _visible(image: Image.Image) -> Image.Image:
    return above(image.getchannel("A"), _MAX_INVISIBLE_ALPHA) if has_alpha(image) else Image.new("L", image.size, 255)


class _Screen:
    """Remembers what the frames so far were meant to show, and what they show with their palettes.

    `common`: the file's own palette. Frames add their colours to it while they fit, which saves them a palette each.
    """

    def __init__(self, effort: Effort, *, moves: bool) -> None:
        self._effort = effort
        self._moves = moves
        self._meant: Image.Image | None = None
        self._shown: Image.Image | None = None
        self._may_lose_more = False
        self.common: Palette = []

    def draw(self, image: Image.Image, vanishing: Box | None) -> tuple[Box, _Patch]:
        """Returns what turns the screen into the picture.

        With `vanishing`, the patch covers that too, and is cleared later.
        """
        if self._meant is None:
            box = (0, 0, *image.size)
            visible = _visible(image)
            patch = self._indexed(image, visible, visible)[0].within(visible)
            self.common = patch.palette
            self._shown = patch.colours() if self._moves and patch.palette is not _LEVELS else None
        else:
            self._may_lose_more = self._effort is Effort.HIGH and not image.getcolors(MAX_COLOURS)
            box = _around(changed_box(self._meant, image), vanishing)
            patch = self._changes(self._meant.crop(box), image.crop(box), box)
        self._meant = image.copy() if vanishing else image
        if vanishing:
            self._meant.paste((0,) * len(image.mode), box)
        return box, patch

    def _changes(self, before: Image.Image, image: Image.Image, box: Box) -> _Patch:
        if image.mode == "L" and self._effort is Effort.NORMAL:
            return _gray_changes(before, image)
        visible = _visible(image)
        needed = ImageChops.darker(above(distance(before, image)), visible)
        patch, allowed, is_exact = self._indexed(image, needed, visible)
        colours = patch.colours() if self._shown else None
        if self._shown and colours and not is_exact:
            # A pixel may stay if the new palette has nothing better for it.
            target = image.convert("RGB")
            better = above(ImageChops.subtract(distance(self._shown.crop(box), target), distance(colours, target)))
            needed = ImageChops.darker(needed, ImageChops.lighter(better, ImageChops.invert(_visible(before))))
        # Holes save bytes where much stands still, and cost bytes where they break up a flat area.
        choices = ((patch.within(mask), mask) for mask in (allowed, needed))
        best, mask = min(
            choices, key=lambda choice: len(choice[0].compressed()) if self._effort is Effort.HIGH else choice[0].runs()
        )
        if self._shown and colours:
            self._shown.paste(colours, box, mask)
        return best

    def _indexed(
        self, image: Image.Image, needed: Image.Image, visible: Image.Image
    ) -> tuple[_Patch, Image.Image, bool]:
        """Returns a patch without holes, a mask of where it is right, and whether it is exact there.

        The mask covers `needed`.
        """
        is_opaque = not has_alpha(image) or visible.getextrema()[0] == 255
        wants_hole = not is_opaque or self._meant is not None or (self._moves and has_alpha(image))
        if image.mode in ("L", "LA"):
            return *_gray(image.getchannel("L"), needed, visible, wants_hole=wants_hole), True
        colours = image.convert("RGB") if has_alpha(image) else image
        max_colours = _MOVING_COLOURS if self._meant else MAX_COLOURS - 1
        own = colours_in(colours, MAX_COLOURS - wants_hole, needed)
        if own is None and is_opaque:
            own = colours_in(colours, MAX_COLOURS)
        if own and len({*own, *self.common}) < MAX_COLOURS:
            self.common += sorted({*own} - {*self.common})
            own = self.common
        elif self._may_lose_more and needed.histogram()[255] < _SMALL_CHANGE:
            own = colours_in(colours, _FEW_COLOURS, needed)
            max_colours = _FEW_COLOURS
        palette = own or chosen_palette(colours, max_colours, needed, self._effort)
        indices, exact = looked_up(colours, palette)
        if own is None:
            indices = Image.composite(
                indices, approximated(colours, palette, ImageChops.subtract(needed, exact)), exact
            )
        hole = len(palette) if wants_hole and len(palette) < MAX_COLOURS else None
        return (
            _Patch(indices, palette, hole),
            ImageChops.lighter(needed, ImageChops.darker(exact, visible)),
            own is not None,
        )


def _gray_changes(before: Image.Image, image: Image.Image) -> _Patch:
    """A faster way for opaque gray, which the default processing makes."""
    levels = np.asarray(image)
    changed = levels != np.asarray(before)
    # Holes are of no use if most pixels change, or more than the picture has runs.
    if np.count_nonzero(changed) < min(levels.size // 2, int(np.count_nonzero(levels[:, 1:] != levels[:, :-1]))):
        new = levels[changed]
        counts = np.bincount(new, minlength=MAX_COLOURS)
        if not counts[hole := int(counts.argmin())]:
            indices = np.full_like(levels, hole)
            indices[changed] = new
            return _Patch(Image.fromarray(indices), _LEVELS, hole)
    return _Patch(image, _LEVELS)


def _gray(
    levels: Image.Image, needed: Image.Image, visible: Image.Image, *, wants_hole: bool
) -> tuple[_Patch, Image.Image]:
    """Levels are their own indices.

    A level that no needed pixel has becomes the hole.
    """
    if wants_hole and 0 in (counts := levels.histogram(needed)):
        return _Patch(levels, _LEVELS, counts.index(0)), visible
    if visible.getextrema()[0]:
        return _Patch(levels, _LEVELS), visible
    return _Patch(levels.point([*range(255), 254]), _LEVELS, 255), visible


def _around(one: Box | None, other: Box | None) -> Box:
    if one and other:
        return min(one[0], other[0]), min(one[1], other[1]), max(one[2], other[2]), max(one[3], other[3])
    return one or other or ONE_PIXEL

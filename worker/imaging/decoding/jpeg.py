"""Decodes JPEG, no larger than the processing needs."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from decimal import Decimal
from math import ceil
from typing import Any

from PIL import Image

from common.domain.processing import Processing
from common.domain.steps import Crop, Fit, Resize
from common.formats import Size
from common.formats.header import upright
from common.formats.jpeg import JpegHeader
from worker.imaging.decoding.colour import LEAST_GRID_PIXELS, Profile, to_target
from worker.imaging.decoding.damage import Damaged, check_memory
from worker.imaging.decoding.embedded_profiles import profile_for
from worker.imaging.decoding.jpeg_scans import Scans, ceil_div, coefficient_bytes
from worker.imaging.decoding.picture import Frame, as_stored, blank, pillows_decoder, still, turned_upright
from worker.imaging.faces.framing import Closeup, closeness, framed
from worker.imaging.steps import lanczos
from worker.imaging.steps.drawing import carried_out
from worker.imaging.steps.lanczos import Box
from worker.imaging.steps.resampling import Gray, covered, quickly_resampled, resampled

# By the number of components: the mode, and Pillow's raw mode. CMYK is stored inverted, as Adobe does and all others follow.
_MODES = {1: ("L", "L"), 3: ("RGB", "RGB"), 4: ("CMYK", "CMYK;I")}
# As much as a decoder reads ahead: 64 bits.
_PADDING, _ONE_MORE, _END = b"\xff\0" * 8, b"\xff\0", b"\xff\xd9"
# Together with _PADDING, these begin with every combination of two bits. So they complete a code that was cut off in different
# ways.
_OTHER_PADDINGS = (bytes(8), b"\x55" * 8, b"\xaa" * 8)
# Twice the height of a scan's largest unit.
_LAST_ROWS = 64
# libjpeg interpolates colours, so a pixel of a baseline file depends on up to this many rows below it.
_CONTEXT_ROWS = 2
# `fill:auto` needs a picture with sides of this many pixels, however small its result is.
_SEARCHED_SIDE = 320
# `fill:face` needs this many.
_FACE_SIDE = 640


@dataclass(frozen=True, slots=True, kw_only=True)
class _SearchedFrame(Frame):
    """A picture in which the decoder has looked for a face already. `found` takes the place of the leading resize."""

    found: Resize

    def after(self, processing: Processing, size: Size) -> Image.Image:
        return carried_out(_beginning_with(self.found, processing), self.image, size)


@dataclass(frozen=True, slots=True, kw_only=True)
class _PartialFrame(Frame):
    """A part of the upright picture that contains the leading crop. It begins at `left` and `top`."""

    left: int
    top: int

    def after(self, processing: Processing, size: Size) -> Image.Image:
        steps = list(processing.steps)
        at, crop = next((index, step) for index, step in enumerate(steps) if isinstance(step, Crop))
        steps[at] = replace(crop, x=crop.x - self.left, y=crop.y - self.top)
        return carried_out(replace(processing, steps=tuple(steps)), self.image, size)


def decode_jpeg(data: bytes, header: JpegHeader, processing: Processing, *, is_quick: bool = False) -> Iterator[Frame]:
    """Decodes at a reduced size. For quality, that is still twice as large as the result. If `is_quick`, it only covers the result,
    resizing and converting colours are a little less exact, and a baseline file's decoding stops below a leading crop."""
    if (resize := processing.leading_resize) and resize.needs_faces:
        return iter([_around_face(data, header, processing, resize, is_quick=is_quick)])
    profile = profile_for(data, header, processing)
    mode, raw_mode = _MODES[len(header.samplings)]
    if mode == "RGB" and not processing.needs_colours and profile is None:
        mode = raw_mode = "L"  # libjpeg leaves the colours out; converting a profile would need them
    if is_quick and isinstance(first := processing.leading_step, Crop):
        return iter([_around_crop(data, header, first, (mode, raw_mode), profile)])
    reduction, part, target = _plan(header, processing.leading_resize, margin=1 if is_quick else 2)
    size = ceil_div(header.size[0], reduction), ceil_div(header.size[1], reduction)
    shrunk = quickly_resampled if is_quick else resampled
    if mode == "L" and profile is None and not (is_quick and lanczos.USES_PIC_SCALE):
        gray = Gray.blank(size)
        draw_jpeg(data, header, gray.image, raw_mode, reduction)
        image = gray.resampled(target, part)
    else:
        image = blank(mode, size)
        draw_jpeg(data, header, image, raw_mode, reduction)
        if mode == "RGB" and target[0] * target[1] < size[0] * size[1]:
            # Converting a profile takes longer than all else, so it gets the fewer pixels.
            image = to_target(shrunk(image, target, part), profile, is_quick=is_quick)
        else:
            image = to_target(image, profile, is_quick=is_quick)
            if reduction > 1 or (is_quick and target[0] * target[1] < size[0] * size[1]):
                image = shrunk(image, target, part)
    return still(image, header.orientation)


def _around_crop(data: bytes, header: JpegHeader, crop: Crop, modes: tuple[str, str], profile: Profile | None) -> Frame:
    """Decodes the rows down to the crop, and converts and turns only the crop. Its pixels are those of the whole picture."""
    (width, height), (mode, raw_mode) = header.upright_size, modes
    # A smaller part would get its colours by another method than the whole picture.
    least = 1 if profile is None else LEAST_GRID_PIXELS
    across = min(width, max(crop.width, ceil_div(least, crop.height)))
    down = min(height, max(crop.height, ceil_div(least, across)))
    x, y = min(crop.x, width - across), min(crop.y, height - down)
    corners = (
        as_stored((Decimal(x + dx) / width, Decimal(y + dy) / height), header.orientation) for dx, dy in ((0, 0), (across, down))
    )
    (left, right), (top, bottom) = (
        sorted(round(at * side) for at in ends) for side, *ends in zip(header.size, *corners, strict=True)
    )
    if (rows := bottom + _CONTEXT_ROWS) < header.size[1] and not header.is_progressive:
        # libjpeg decodes as many rows as the header announces, and skips the rest of each scan.
        data = b"".join((data[: header.height_at], rows.to_bytes(2), memoryview(data)[header.height_at + 2 :]))
        header = replace(header, size=(header.size[0], rows))
    image = blank(mode, header.size)
    draw_jpeg(data, header, image, raw_mode, 1)
    image = image.crop((left, top, right, bottom))
    return _PartialFrame(image=turned_upright(to_target(image, profile, is_quick=True), header.orientation), left=x, top=y)


def _around_face(data: bytes, header: JpegHeader, processing: Processing, resize: Resize, *, is_quick: bool) -> Frame:
    """Looks for the face at a size that depends on the file alone, so that every result has the same crop. Decodes the file again
    if the crop needs more pixels than that."""
    reduction = _reduction(header.size, (_FACE_SIDE, _FACE_SIDE), resize, 1)
    mode, raw_mode = _MODES[len(header.samplings)]
    image = blank(mode, (ceil_div(header.size[0], reduction), ceil_div(header.size[1], reduction)))
    draw_jpeg(data, header, image, raw_mode, reduction)
    image = turned_upright(to_target(image, profile_for(data, header, processing)), header.orientation)
    found = framed(resize, image, header.upright_size)
    # Without a face, the result must be that of `fill:auto`, which has its own reduction.
    if found.focus is None or _plan(header, found, margin=1 if is_quick else 2)[0] < reduction:
        del image
        image = next(decode_jpeg(data, header, _beginning_with(found, processing), is_quick=is_quick)).image
    return _SearchedFrame(image=image, found=found)


def _beginning_with(resize: Resize, processing: Processing) -> Processing:
    """Returns the processing with another leading resize."""
    at = next(index for index, step in enumerate(processing.steps) if isinstance(step, Resize))
    return replace(processing, steps=(*processing.steps[:at], resize, *processing.steps[at + 1 :]))


def _plan(header: JpegHeader, resize: Resize | None, margin: int) -> tuple[int, Box, Size]:
    """Returns the reduction, the part of the reduced picture that is needed, and the size that this part gets. The reduced
    picture is at least `margin` times as large as the result."""
    whole = 0, 0, *header.size
    if resize is None:
        return 1, whole, header.size
    target = upright(resize.size_after(header.upright_size), header.orientation)
    if resize.focus is None or isinstance(resize, Closeup):  # the step must see all of the picture, upright
        width, height = (max(ceil(margin * closeness(resize) * side), _SEARCHED_SIDE) for side in target)
        reduction = _reduction(header.size, (width, height), resize, 1)
        size = ceil_div(header.size[0], reduction), ceil_div(header.size[1], reduction)
        return reduction, (0, 0, *size), size
    reduction = _reduction(header.size, target, resize, margin)
    part = covered(header.size, target, as_stored(resize.focus, header.orientation)) if resize.fit is Fit.FILL else whole
    left, top, right, bottom = (side / reduction for side in part)
    return reduction, (left, top, right, bottom), target


def _reduction(stored: Size, target: Size, resize: Resize, margin: int) -> int:
    """Returns by how much libjpeg reduces the picture while it decodes: 1, 2, 4 or 8. That saves most of the time."""
    scales = [side // (margin * target_side) for side, target_side in zip(stored, target, strict=True)]
    # If the aspect ratio stays, the longer side decides: the other one may have been rounded to a single pixel.
    scale = scales[stored.index(max(stored))] if resize.fit is Fit.FIT else min(scales)
    return max(step for step in (1, 2, 4, 8) if step <= max(1, scale))


def check_whole_jpeg(jpeg: bytes, header: JpegHeader) -> None:
    """Raises Damaged if any of its pixels are missing."""
    mode, raw_mode = _MODES[len(header.samplings)]
    smallest = ceil_div(header.size[0], 8), ceil_div(header.size[1], 8)
    draw_jpeg(jpeg, header, Image.new(mode, smallest), raw_mode, 8)


def draw_jpeg(jpeg: bytes, header: JpegHeader, image: Image.Image, raw_mode: str, reduction: int) -> None:
    """Decodes a JPEG into `image`, at 1/`reduction` of its size. Raises Damaged if coded data end early.

    If data are missing, libjpeg makes up the rest, with a warning that Pillow doesn't pass on. So this feeds it one stretch of data
    at a time, with a few meaningless bytes in place of the marker at the end. After a whole stretch, libjpeg skips them and waits
    for the marker. In a broken one, it takes them for data and waits for more. They are all ones, which is the longest code there
    is."""
    scans = Scans(jpeg, header)
    if scans.are_collected:
        check_memory(coefficient_bytes(header))
    if not scans.has_end:
        _check_last_bytes(jpeg, scans)
    _draw(jpeg, scans, image, raw_mode, reduction, _PADDING)


def _check_last_bytes(jpeg: bytes, scans: Scans) -> None:
    """Raises Damaged if the last bytes of coded data are missing in a file without an end marker. In that case, the picture's last
    rows depend on which bytes take their place."""
    (width, height), (mode, raw_mode) = scans.header.size, _MODES[len(scans.header.samplings)]
    endings = set()
    for padding in (_PADDING, *_OTHER_PADDINGS):
        image = Image.new(mode, (width, height))
        _draw(jpeg, scans, image, raw_mode, 1, padding)
        endings.add(image.crop((0, max(0, height - _LAST_ROWS), width, height)).tobytes())
    if len(endings) > 1:
        raise Damaged("the last scan is cut off")


def _draw(jpeg: bytes, scans: Scans, image: Image.Image, raw_mode: str, reduction: int, padding: bytes) -> None:
    feed, view, position = Feed(pillows_decoder("jpeg", image, raw_mode, "", reduction, 0)), memoryview(jpeg), 0
    for end in scans.stretches:
        if feed.takes(view[position:end]) or feed.takes(padding):
            return
        # In the middle of a scan, the decoder may have used up everything by chance, but not twice in a row.
        if feed.rest or feed.takes(_ONE_MORE) or feed.rest:
            raise Damaged("a scan ends early")
        position = end
    # A single scan is complete before its marker comes.
    if not scans.are_collected or not feed.takes(_END):
        raise Damaged("the last scan ends early")


class Feed:
    """Gives a decoder its file in pieces."""

    def __init__(self, decoder: Any) -> None:
        self._decoder = decoder
        self.rest = b""
        """What the decoder hasn't used yet, and needs again together with more."""

    def takes(self, more: bytes | memoryview) -> bool:
        """Gives the decoder more data. Returns whether the picture is complete."""
        given = b"".join((self.rest, more)) if self.rest else more
        used, error = self._decoder.decode(given)
        if used < 0 and error < 0:
            raise Damaged(f"decoder error {error}")
        self.rest = bytes(given[used:]) if used >= 0 else b""
        return bool(used < 0)

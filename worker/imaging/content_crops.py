"""Finds out what `trim`, `fill:auto` and `fill:face` cut off.

This happens before any frame is drawn, because all frames must lose the same.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from fractions import Fraction
from functools import cache
from math import ceil, floor
from typing import Any

from PIL import Image, ImageChops

from common.domain.processings.processing import Processing
from common.domain.processings.size_limits import check_steps
from common.domain.steps import Crop, Resize, Step, Trim
from common.formats import Format, Limits, Size
from common.formats.header import Box
from worker.imaging.decoding.picture import Frame
from worker.imaging.faces.framing import framed
from worker.imaging.subject.focus import focus_of


def with_cuts(
    requested: Processing, kind: Format, size: Size, frames: Callable[[], Iterator[Frame]], count: int, limits: Limits
) -> Processing:
    """Returns the processing with a crop in place of each `trim`.

    In an animation, a focal point takes the place of each `auto` and `face`.

    `kind` and `size` are those of the upright original, and `frames` returns its `count` frames anew with each call.
    Raises InvalidProcessing if a step can't be done with what a trim leaves.
    """
    if count == 1 and not any(isinstance(step, Trim) for step in requested.steps):
        return requested
    steps: list[Step] = []
    size_now = size
    # The searches of all `auto` steps share one pass through the frames.
    unsearched = _resuming(frames)

    def drawn_so_far(originals: Iterator[Frame]) -> Iterator[Image.Image]:
        before = replace(requested, steps=tuple(steps))
        return (frame.after(before, size) for frame in originals)

    for step in requested.steps:
        if isinstance(step, Trim):
            step = _crop(drawn_so_far(frames()), size_now, step)
        elif isinstance(step, Resize) and step.focus is None and count > 1:
            found = _on_face(drawn_so_far(unsearched()), size_now, step) if step.needs_faces else step
            step = replace(found, focus=found.focus or focus_of(drawn_so_far(unsearched()), step.size_after(size_now)))
        elif isinstance(step, Crop):
            step = _clipped(step, size_now)
        steps.append(step)
        check_steps(replace(requested, steps=tuple(steps)), kind, size, count, limits)
        size_now = step.size_after(size_now)
    return replace(requested, steps=tuple(steps))


def _resuming(frames: Callable[[], Iterator[Frame]]) -> Callable[[], Iterator[Frame]]:
    """Returns a function like `frames`, but each call begins with the frame at which the call before it stopped."""
    rest = cache(frames)
    latest: list[Frame] = []

    def resumed() -> Iterator[Frame]:
        yield from latest
        for frame in rest():
            latest[:] = [frame]
            yield frame

    return resumed


def _on_face(images: Iterator[Image.Image], size: Size, step: Resize) -> Resize:
    """Frames the faces like `framed`, using the first picture that has more than one colour."""
    for image in images:
        if any(len(band.getcolors() or ()) > 1 for band in image.split()):
            return framed(step, image, size)
    return step.without_faces()


def _crop(images: Iterator[Image.Image], size: Size, step: Trim) -> Crop:
    """Returns the smallest crop that has everything but the border of all pictures.

    If there is nothing else, it is all of them.
    """
    border: list[Any] = [0] if step.colour == "transparent" else [*bytes.fromhex(step.colour or "")]
    left, top, right, bottom = *size, 0, 0
    for image in images:
        bands = _comparable(image, step.colour).split()
        border = border or [band.getpixel((0, 0)) for band in bands]
        if (box := _differing(bands, border, float(step.amount))) is not None:
            box = _enlarged(box, image.size, size)
            left, top = min(left, box[0]), min(top, box[1])
            right, bottom = max(right, box[2]), max(bottom, box[3])
    if right == 0:
        return Crop(width=size[0], height=size[1], x=0, y=0)
    if step.equal_x:
        left = min(left, size[0] - right)
        right = size[0] - left
    if step.equal_y:
        top = min(top, size[1] - bottom)
        bottom = size[1] - top
    return Crop(width=right - left, height=bottom - top, x=left, y=top)


def _enlarged(box: Box, searched: Size, size: Size) -> Box:
    """Returns where a box of the searched picture, which may be a reduced one, lies in a picture of that size."""
    left, top, right, bottom = box
    across = Fraction(size[0], searched[0])
    down = Fraction(size[1], searched[1])
    return floor(left * across), floor(top * down), ceil(right * across), ceil(bottom * down)


def _comparable(image: Image.Image, border_colour: str | None) -> Image.Image:
    """Returns the picture with the channels that are compared with the border's colour."""
    if border_colour == "transparent":
        return image.getchannel("A") if image.mode in ("LA", "RGBA") else Image.new("L", image.size, 255)
    return _on_magenta(image) if border_colour else _premultiplied(image)


def _premultiplied(image: Image.Image) -> Image.Image:
    """Multiplies colours by their alpha, so that those which nobody sees don't count."""
    return image.convert({"LA": "La", "RGBA": "RGBa"}.get(image.mode, image.mode))


def _on_magenta(image: Image.Image) -> Image.Image:
    """Returns the picture in RGB.

    As in imgproxy, ff00ff is the colour that names a transparent border.
    """
    if image.mode not in ("LA", "RGBA"):
        return image.convert("RGB")
    flat = Image.new("RGB", image.size, "#ff00ff")
    flat.paste(image.convert("RGB"), mask=image.getchannel("A"))
    return flat


def _differing(bands: tuple[Image.Image, ...], colour: list[Any], tolerance: float) -> Box | None:
    """Returns the rectangle around all pixels that differ from the colour by more than the tolerance in any channel."""
    differing = Image.new("L", bands[0].size)
    for band, level in zip(bands, colour, strict=True):
        differing = ImageChops.lighter(
            differing, band.point([255 * (abs(other - level) > tolerance) for other in range(256)])
        )
    return differing.getbbox()


def _clipped(step: Crop, size: Size) -> Crop:
    """Returns the part of the crop that is within the picture, which may have become smaller.

    It has at least one pixel.
    """
    x, y = min(step.x, size[0] - 1), min(step.y, size[1] - 1)
    return Crop(width=min(step.width, size[0] - x), height=min(step.height, size[1] - y), x=x, y=y)

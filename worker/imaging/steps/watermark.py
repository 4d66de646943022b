"""Lays a watermark over a picture."""

from collections.abc import Callable
from dataclasses import dataclass

from PIL import Image

from common.domain.steps import Watermark
from common.formats import Size
from worker.imaging.kernels import composited, converted


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadedMark(Watermark):
    """The step with its mark (see worker/imaging/watermark_files.py).

    `pixels` returns that in mode LA or RGBA, with the step's opacity, and as large as fits into a box.
    """

    pixels: Callable[[Size], Image.Image]


def marked(image: Image.Image, step: LoadedMark) -> Image.Image:
    """Returns a new picture.

    It has alpha if `image` has, and colours if that or the mark has.
    """
    mark = step.pixels(step.box(image.size))
    if step.placement:
        mark, left, top = _layer(mark, image.size, *step.placement.starts(image.size, mark.size))
    else:
        left, top = step.corner(image.size, mark.size)
    result = image.convert(image.mode.replace("L", "RGB") if mark.mode == "RGBA" else image.mode)
    below = result.crop((left, top, left + mark.width, top + mark.height))
    both = composited(below.convert("RGBA"), mark.convert("RGBA"))
    result.paste(converted(both, result.mode), (left, top))
    return result


def _layer(mark: Image.Image, size: Size, lefts: range, tops: range) -> tuple[Image.Image, int, int]:
    """Returns all copies of the mark as one picture, cut to what lies within `size`, and its left and top edge."""
    left, top = max(0, lefts[0]), max(0, tops[0])
    width = max(1, min(size[0], lefts[-1] + mark.width) - left)
    height = max(1, min(size[1], tops[-1] + mark.height) - top)
    row = Image.new(mark.mode, (width, mark.height))
    layer = Image.new(mark.mode, (width, height))
    for start in lefts:
        row.paste(mark, (start - left, 0))
    for start in tops:
        layer.paste(row, (0, start - top))
    return layer, left, top

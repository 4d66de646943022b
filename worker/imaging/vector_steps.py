"""Carries out a processing on an SVG or a PDF's page.

The steps at the start that only cut, scale and turn become one transform. So just the pixels that are left after them
are drawn.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial, reduce
from itertools import compress

from PIL import Image

from common.domain.processings.processing import Processing
from common.domain.processings.reduced_decoding import large_vector_box
from common.domain.processings.reduced_steps import on_reduced
from common.domain.processings.vector_framing import split_at_drawing
from common.domain.steps import Crop, Fit, Flip, Mirror, Redact, Resize, Rotate, Step
from common.domain.steps.redact import BLUR, PIXELATE
from common.formats import Size
from common.formats.header import Box
from worker.imaging.faces.framing import closeness, framed
from worker.imaging.steps.drawing import carried_out
from worker.imaging.steps.redaction import blocks_of, smoothing_of
from worker.imaging.steps.resampling import covered
from worker.imaging.subject.focus import focus_of

# A point (x, y) goes to (ax + by + c, dx + ey + f).
Transform = tuple[float, float, float, float, float, float]

_PREVIEW = Resize(width=512, height=512)


@dataclass(frozen=True, slots=True)
class View:
    """A canvas of that size, and where the drawing's pixels go on it.

    `covers`: for each hidden area its blocks, their style, and where they go.
    """

    size: Size
    transform: Transform = (1, 0, 0, 0, 1, 0)
    covers: tuple[tuple[Image.Image, str, View], ...] = ()

    def then(self, size: Size, transform: Transform) -> View:
        """Returns a view of that size, with the transform applied after this view's own."""
        (a, b, c, d, e, f), (g, h, i, j, k, m) = transform, self.transform
        both = a * g + b * j, a * h + b * k, a * i + b * m + c, d * g + e * j, d * h + e * k, d * i + e * m + f
        return View(
            size, both, tuple((blocks, style, place.then(size, transform)) for blocks, style, place in self.covers)
        )

    def resized(self, size: Size, box: tuple[float, float, float, float] | None = None) -> View:
        """Returns a view that scales `box` to that size.

        By default, the box is the whole canvas.
        """
        left, top, right, bottom = box or (0, 0, *self.size)
        across = size[0] / (right - left)
        down = size[1] / (bottom - top)
        return self.then(size, (across, 0, -left * across, 0, down, -top * down))

    def around(self, size: Size, margin: int) -> Box:
        """Returns where a drawing of that size lies in this view's pixels.

        It adds `margin` times the drawing's size on each side.
        """
        a, b, c, d, e, f = self.transform
        corners = [(share * size[0], share * size[1]) for share in (-margin, 1 + margin)]
        # Rounded, so that an error in the last digit adds no pixel.
        across = [round(a * x + b * y + c, 3) for x, y in corners]
        down = [round(d * x + e * y + f, 3) for x, y in corners]
        return math.floor(min(across)), math.floor(min(down)), math.ceil(max(across)), math.ceil(max(down))


def draw_vector(
    draw: Callable[[View], Image.Image], size: Size, max_pixels: int, processing: Processing
) -> Image.Image:
    """Returns the picture after all steps.

    `draw` draws a view of the vector, which has that size. A view of more than `max_pixels` is drawn smaller.
    """
    framing, rest = split_at_drawing(processing, size)
    draw = partial(_drawn_with_covers, draw)
    view = reduce(partial(_view_after, draw), framing.steps, View(size))
    if view.size[0] * view.size[1] > max_pixels:
        box = large_vector_box(view.size, max_pixels)
        rest = on_reduced(rest, view.size, box, box).processing
        view = view.resized(box)
    return carried_out(rest, draw(view), view.size)


def _view_after(draw: Callable[[View], Image.Image], view: View, step: Step) -> View:
    (width, height), size = view.size, step.size_after(view.size)
    match step:
        case Resize(fit=Fit.FILL):
            if (focus := step.focus) is None:
                preview = draw(view.resized(_PREVIEW.size_after(view.size)))
                step = framed(step, preview, view.size)
                focus = step.focus or focus_of([preview], size)
            return view.resized(size, covered(view.size, size, focus, closeness(step)))
        case Resize():
            return view.resized(size)
        case Crop():
            return view.then(size, (1, 0, -step.x, 0, 1, -step.y))
        case Redact(area=Crop() as area):
            return _with_cover(draw, view, area, step.style)
        case Flip():
            return view.then(size, (1, 0, 0, 0, -1, height))
        case Mirror():
            return view.then(size, (-1, 0, width, 0, 1, 0))
        case Rotate():
            turns = {90: (0, -1, height, 1, 0, 0), 180: (-1, 0, width, 0, -1, height), 270: (0, 1, 0, -1, 0, width)}
            return view.then(size, turns[step.degrees])
    raise TypeError(f"{step.name} needs pixels")


def _with_cover(draw: Callable[[View], Image.Image], view: View, area: Crop, style: str) -> View:
    """Adds a hidden area.

    Its blocks are made of the whole area, so that no later crop gets finer ones.
    """
    width = min(area.width, view.size[0] - area.x)
    height = min(area.height, view.size[1] - area.y)
    if width <= 0 or height <= 0:
        return view
    if style in (BLUR, PIXELATE):
        size = min((width, height), _PREVIEW.size_after((width, height)))
        blocks = blocks_of(draw(view.resized(size, (area.x, area.y, area.x + width, area.y + height))).convert("RGBA"))
    else:
        blocks = Image.new("RGB", (1, 1), f"#{style}")
    place = View(view.size, (width / blocks.width, 0, area.x, 0, height / blocks.height, area.y))
    return replace(view, covers=(*view.covers, (blocks, style, place)))


def _drawn_with_covers(draw: Callable[[View], Image.Image], view: View) -> Image.Image:
    image = draw(view)
    for blocks, style, place in view.covers:
        # With one more pixel on each side, because PDFium rounds where the page lies.
        left, top, right, bottom = map(sum, zip(place.around(blocks.size, 0), (-1, -1, 1, 1), strict=True))
        (x0, x1), (y0, y1) = (max(left, 0), min(right, image.width)), (max(top, 0), min(bottom, image.height))
        if x1 <= x0 or y1 <= y0:
            continue
        a, b, _, d, e, _ = place.transform
        turns = Image.Transpose.TRANSPOSE, Image.Transpose.FLIP_LEFT_RIGHT, Image.Transpose.FLIP_TOP_BOTTOM
        turned = reduce(Image.Image.transpose, compress(turns, (a == 0, a + b < 0, d + e < 0)), blocks)
        (u0, u1), (v0, v1) = (
            ((x - left) * turned.width / (right - left) for x in (x0, x1)),
            ((y - top) * turned.height / (bottom - top) for y in (y0, y1)),
        )
        cover = turned.resize((x1 - x0, y1 - y0), smoothing_of(style), (u0, v0, u1, v1))
        image.paste(cover.convert("RGBA"), (x0, y0))
    return image

"""Draws an SVG at the size that the steps ask for."""

import io
from contextlib import suppress
from dataclasses import dataclass, field
from xml.etree.ElementTree import Element

from PIL import Image
from PIL.PngImagePlugin import PngImageFile

from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import Processing
from common.errors import PictureRefused
from common.formats import Limits, Size
from common.formats.header import Box
from worker.imaging.decoding.damage import check_memory
from worker.imaging.svg.document import read_document, written
from worker.imaging.svg.filter_cost import FilterCost, limit_octaves, numbers
from worker.imaging.svg.nested_layers import canvas_for_layers, has_deep_layers
from worker.imaging.svg.preparation import prepare
from worker.imaging.svg.reference_cycles import break_cycles
from worker.imaging.svg.resvg_library import refused_if_it_fails, resvg, resvg_options
from worker.imaging.text.fonts import files_for_svg
from worker.imaging.vector_steps import View, draw_vector

# resvg's picture, its copy without premultiplied alpha, and the PNG.
_BYTES_A_PIXEL = 12
# A canvas that is larger than the result may have this many pixels: at the first attempt, and after resvg has failed.
_CHEAP_CANVAS = 1_000_000
_LARGEST_CANVAS = 16_000_000


@dataclass(frozen=True, slots=True)
class _Lettering:
    """The text that needs fonts, in an SVG and its nested SVGs.

    `families` has the values of `font-family`.
    """

    families: set[str] = field(default_factory=set)
    characters: set[str] = field(default_factory=set)

    def note(self, root: Element) -> None:
        if root.find(".//text") is not None:
            self.families.update(element.get("font-family", "") for element in root.iter())
            self.characters.update(*root.itertext())


class Drawing:
    """An SVG of the size that its header gives.

    Creating it raises UnsupportedMedia, TooLarge or PictureRefused.
    """

    def __init__(self, data: bytes, size: Size, limits: Limits) -> None:
        lettering = _Lettering()
        root = read_document(data, limits, lambda inline: _for_resvg(inline, limits, lettering).encode())
        self._size = size
        self._max_pixels = limits.pixels
        scale = _set_size(root, size)
        text = _for_resvg(root, limits, lettering)
        self._filters = FilterCost(root, scale) if root.find(".//filter") is not None else None
        self._has_deep_layers = has_deep_layers(root)
        options = resvg_options(files_for_svg(lettering.families, lettering.characters) if lettering.characters else ())
        with refused_if_it_fails():
            self._tree = resvg().usvg.Tree.from_str(text, options)

    def carried_out(self, processing: Processing) -> Image.Image:
        """Returns the picture after all steps.

        Raises PictureRefused.
        """
        return draw_vector(self._drawn, self._size, self._max_pixels, processing)

    def _drawn(self, view: View) -> Image.Image:
        """Draws the view, on a larger canvas if its filters need one.

        resvg cuts off a filter's region far outside the canvas, and then misplaces the result or panics. So a drawing
        with filters gets a canvas that holds all of it, if that is cheap, and a larger one after a failure.
        """
        own = (0, 0, *view.size)
        if self._has_deep_layers:
            own = canvas_for_layers(own, view.around(self._size, 0))
            if _pixels(own) > max(_LARGEST_CANVAS, 4 * view.size[0] * view.size[1]):
                detail = (
                    "The SVG's nested layers can't be enlarged so much. "
                    "Crop a larger part, or ask for a smaller picture."
                )
                raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail)
        if self._filters is None:
            return self._on_canvas(view, own)
        a, b, _, d, e, _ = view.transform
        zoom = abs(a * e - b * d)
        whole, *wider = (view.around(self._size, margin) for margin in (0, 1, 4))
        first = whole if _pixels(whole) <= max(_CHEAP_CANVAS, 2 * _pixels(own)) else own
        *attempts, last = dict.fromkeys([first, *(box for box in (whole, *wider) if _pixels(box) <= _LARGEST_CANVAS)])
        for canvas in attempts:
            self._filters.check(zoom, _pixels(canvas))
            with suppress(PictureRefused):
                return self._on_canvas(view, canvas)
        self._filters.check(zoom, _pixels(last))
        return self._on_canvas(view, last)

    def _on_canvas(self, view: View, canvas: Box) -> Image.Image:
        """Draws that part of the view's plane, and returns the view."""
        left, top, right, bottom = canvas
        moved = view.then((right - left, bottom - top), (1, 0, -left, 0, 1, -top))
        check_memory(_pixels(canvas) * _BYTES_A_PIXEL)
        with refused_if_it_fails():
            png = resvg().render(self._tree, moved.transform, bg_size=moved.size)
        image = PngImageFile(io.BytesIO(png)).convert("RGBA")
        return image if moved == view else image.crop((-left, -top, view.size[0] - left, view.size[1] - top))


def _pixels(box: Box) -> int:
    return (box[2] - box[0]) * (box[3] - box[1])


def _set_size(root: Element, size: Size) -> float:
    """Gives the root the size in whole pixels.

    Returns how many pixels a unit of the drawing has.
    """
    root.set("width", str(size[0]))
    root.set("height", str(size[1]))
    box = numbers(root.get("viewBox", ""))[2:]
    if len(box) != 2 or min(box) <= 0:
        return 1
    # A gap that comes only from rounding would grow into a stripe when the picture is enlarged.
    if (size[0] - 0.5) / box[0] < (size[1] + 0.5) / box[1] and (size[1] - 0.5) / box[1] < (size[0] + 0.5) / box[0]:
        root.set("preserveAspectRatio", "none")
    return min(size[0] / box[0], size[1] / box[1])


def _for_resvg(root: Element, limits: Limits, lettering: _Lettering) -> str:
    prepare(root, limits)
    lettering.note(root)
    break_cycles(root)
    limit_octaves(root)
    return written(root)

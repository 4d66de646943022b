"""Lays a text over a picture."""

import base64
import io
import math
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, fields, replace
from importlib import import_module
from typing import Any, NamedTuple

import uharfbuzz as hb
from PIL import Image
from PIL.PngImagePlugin import PngImageFile

from common.domain.images.rendition import FailureCode
from common.domain.jobs import abilities
from common.domain.processings.processing import Processing
from common.domain.steps.text import Text
from common.errors import PictureRefused
from common.formats import Size
from worker.imaging.kernels import composited, converted
from worker.imaging.text.fonts import EM, Font
from worker.imaging.text.layout import Block, Glyph, laid_out

# A large text is drawn in strips of this many pixels, so that it needs little memory.
_STRIP_PIXELS = 1_000_000
# How far letters may reach beyond their block, in the fonts' units. A tower of marks is cut off there.
_OVERHANG = 400
# A colour glyph that is made of shapes is painted with at most this many pixels an em.
_LARGEST_PAINTED = 512
_LINE_HEIGHT = 1.25


class _Strip(NamedTuple):
    """A part of the drawn text.

    Its mode is LA if all of the text is gray, else RGBA.
    """

    pixels: Image.Image
    left: int
    top: int


@dataclass(frozen=True, slots=True, kw_only=True)
class _PreparedText(Text):
    """A text step with what is needed to draw it.

    `strips`, if given, caches the drawing for each picture size.

    `convert` changes the drawing's colours from sRGB.
    """

    strips: dict[Size, list[_Strip]] | None = field(default=None, compare=False)
    convert: Callable[[Image.Image], Image.Image] | None = None


def prepared_text(step: Text, **changes: Any) -> Text:
    """Returns the step with these fields of _PreparedText."""
    return _PreparedText(**{each.name: getattr(step, each.name) for each in fields(step)} | changes)


def with_texts_kept(processing: Processing) -> Processing:
    """Returns a processing that draws each text once, for all frames of an animation."""
    steps = (prepared_text(step, strips={}) if isinstance(step, Text) else step for step in processing.steps)
    return replace(processing, steps=tuple(steps))


def lettered(image: Image.Image, step: Text) -> Image.Image:
    """Returns a new picture with the text drawn on it.

    Raises PictureRefused.

    The result has alpha if `image` has. It is in colour if `image` or the text is.
    """
    strips: Iterable[_Strip] = _strips(step, image.size)
    if isinstance(step, _PreparedText) and step.strips is not None:
        strips = step.strips[image.size] = step.strips.get(image.size) or list(strips)
    if isinstance(step, _PreparedText) and (convert := step.convert):
        strips = (strip._replace(pixels=convert(strip.pixels)) for strip in strips)
    result = image
    for pixels, left, top in strips:
        if result is image:
            result = image.convert(image.mode.replace("L", "RGB") if pixels.mode == "RGBA" else image.mode)
        if result.mode.endswith("A"):
            below = result.crop((left, top, left + pixels.width, top + pixels.height))
            both = composited(below.convert("RGBA"), pixels.convert("RGBA"))
            result.paste(converted(both, result.mode), (left, top))
        else:
            result.paste(pixels.convert(result.mode), (left, top), pixels.getchannel("A"))
    return result


def _strips(step: Text, size: Size) -> Iterator[_Strip]:
    block, x, y = _placed(step, size)
    overhang = _OVERHANG * block.scale
    left = max(0, math.floor(x - overhang))
    right = min(size[0], math.ceil(x + block.width * block.scale + overhang))
    top = max(0, math.floor(y - overhang))
    bottom = min(size[1], math.ceil(y + block.height * block.scale + overhang))
    try:
        resvg = import_module("resvg")
    except (ImportError, OSError) as error:
        detail = (
            "This installation can't draw text, because the package resvg is missing. Ask the operator to install it."
        )
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail, lacking=abilities.RESVG) from error
    markup = _markup(block, step)
    tree = resvg.usvg.Tree.from_str(markup, resvg.usvg.Options.default())
    is_gray = "<image" not in markup and all(
        colour[:6] == colour[:2] * 3 for colour in (step.color, step.background or "")
    )
    rows = max(1, _STRIP_PIXELS // max(1, right - left))
    for start in range(top, bottom if right > left else top, rows):
        png = resvg.render(tree, (1, 0, x - left, 0, 1, y - start), bg_size=(right - left, min(rows, bottom - start)))
        yield _Strip(PngImageFile(io.BytesIO(png)).convert("LA" if is_gray else "RGBA"), left, start)


def _placed(step: Text, size: Size) -> tuple[Block, int, int]:
    """Returns the text, and its left and top edge.

    Its middle is as near to `at` as `pad` allows.
    """
    font_size = step.size.pixels(size[0])
    # `pad` shrinks where it would leave no space for a line.
    pads = [min(step.pad.pixels(size[0]), (side - min(font_size * _LINE_HEIGHT, side / 2)) / 2) for side in size]
    width, height = (side - 2 * pad for side, pad in zip(size, pads, strict=True))
    block = laid_out(step, font_size, (min(width, step.width.pixels(size[0])) if step.width else width, height))
    x, y = (
        round(min(max(float(at) * side - part / 2, pad), side - pad - part))
        for at, side, pad, part in zip(
            step.at, size, pads, (block.width * block.scale, block.height * block.scale), strict=True
        )
    )
    return block, x, y


def _markup(block: Block, step: Text) -> str:
    """Returns an SVG in pixels.

    All outlines are one path, so that joined letters have no seams.
    """
    outlines = []
    parts = []
    if step.background:
        width, height = (max(1, round(side * block.scale)) for side in (block.width, block.height))
        parts.append(f'<rect width="{width}" height="{height}" fill="#{step.background}"/>')
    pictures = {key: _colour_picture(*key, block.scale) for key in {(glyph.font, glyph.id) for glyph in block.glyphs}}
    for glyph in block.glyphs:
        if picture := pictures[glyph.font, glyph.id]:
            ink = glyph.font.get_glyph_extents(glyph.id)
            box = (glyph.x + ink.x_bearing, glyph.y - ink.y_bearing, ink.width, -ink.height)
            place = " ".join(
                f'{name}="{n * block.scale:.2f}"' for name, n in zip(("x", "y", "width", "height"), box, strict=True)
            )
            opacity = int(step.color[6:] or "ff", 16) / 255
            parts.append(
                f'<image {place} opacity="{opacity}" preserveAspectRatio="none" '
                f'href="data:image/png;base64,{picture}"/>'
            )
        else:
            outlines.append(_outline(glyph, block.scale))
    parts.append(f'<path fill="#{step.color}" d="{"".join(outlines)}"/>')
    return f'<svg xmlns="http://www.w3.org/2000/svg" width="1" height="1">{"".join(parts)}</svg>'


def _colour_picture(font: Font, glyph: int, scale: float) -> str | None:
    """Returns a colour glyph as a PNG in base64, or None for an ordinary glyph."""
    face = font.face
    ink = font.get_glyph_extents(glyph)
    if not ink or ink.width <= 0 or ink.height >= 0:
        return None
    if face.has_color_png and (png := font.get_glyph_color_png(glyph).data):
        image = PngImageFile(io.BytesIO(png)).convert("RGBA")
    elif face.glyph_has_color_paint(glyph) or face.get_glyph_color_layers(glyph):
        painter = hb.RasterPaint()
        painter.scale_factor = (EM / min(max(2 * scale * EM, 16), _LARGEST_PAINTED),) * 2
        painter.set_glyph_extents(ink)
        painter.paint_glyph(font, glyph)
        if (painted := painter.render()) is None:
            return None
        area = painted.extents
        image = Image.frombytes("RGBA", (area.width, area.height), painted.buffer, "raw", "BGRa", area.stride, -1)
    else:
        return None
    if (width := math.ceil(ink.width * scale)) < image.width:  # resvg leaves pixels out when it shrinks a picture
        image = image.resize((width, math.ceil(-ink.height * scale)), Image.Resampling.LANCZOS)
    file = io.BytesIO()
    image.save(file, "PNG", compress_level=1)
    return base64.b64encode(file.getvalue()).decode()


def _outline(glyph: Glyph, scale: float) -> str:
    """Returns the commands of an SVG path."""
    commands: list[str] = []

    def noting(command: str) -> Callable[..., None]:
        def note(*given: float) -> None:  # x and y alternate, and last what `draw_glyph` passes on
            points = zip(given[:-1:2], given[1::2], strict=True)
            commands.append(
                command + " ".join(f"{(glyph.x + x) * scale:.2f} {(glyph.y - y) * scale:.2f}" for x, y in points)
            )

        return note

    functions = hb.DrawFuncs()
    functions.set_move_to_func(noting("M"))
    functions.set_line_to_func(noting("L"))
    functions.set_quadratic_to_func(noting("Q"))
    functions.set_cubic_to_func(noting("C"))
    glyph.font.draw_glyph(glyph.id, functions, None)
    return "".join(commands)

"""Reads a layer, which Cloudinary draws on top of the picture.

`l_logos:white,g_south_east,x_10` becomes a watermark, and `l_text:Arial_40:Hello` becomes a text. In a layer, the
parameters for size and gravity concern the layer and not the picture. A watermark is returned as a `Mark`, and a text
as a `Caption`. `dpr`, the device pixel ratio, multiplies lengths in pixels.
"""

import re
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction
from urllib.parse import quote, unquote

from common.domain.steps import Text
from common.domain.steps.arguments import MAX_SIDE, Point, coded
from common.domain.steps.placement import MAX_MARK_SIDE, Align, Extent, Place, Placement
from common.errors import InvalidParameter, InvalidProcessing, UnsupportedOptions
from gateway.dialects.cloudinary.caption import EDGE_ANCHORS, Caption
from gateway.dialects.cloudinary.parameters import Parameters, refuse_expression
from gateway.dialects.cloudinary.sizing import COMPASS, LIMIT_MODES, MODES, NO_OFFSET
from gateway.dialects.cloudinary.url import without_extension
from gateway.dialects.notes import IgnoredUse
from gateway.dialects.values import Length
from gateway.dialects.watermarks import Mark

# As in `fetch:…` or `image:private:logo`.
_UNSUPPORTED_LAYER = re.compile(r"(?:image:)?(?P<kind>fetch|private|authenticated|video|audio|subtitles|lut):")
# `text:Arial_40_bold_center:Hello` has the font `Arial`, the size `40`, the styles `_bold_center` and the text `Hello`.
_TEXT_LAYER = re.compile(
    r"text:(?P<font>.{1,200}?)_(?P<size>[0-9]{1,4})(?P<styles>(?:_[^:]*)?):(?P<text>.*)", re.DOTALL
)
# The ending of `Roboto@google` or `Brand.ttf`, which isn't a part of the font's name.
_FONT_SUFFIX = re.compile(r"@google\Z|\.(ttf|otf|woff2)\Z")
_BOLD_STYLES = {"bold", "semibold", "extrabold", "ultrabold", "heavy", "black", "600", "700", "800", "900"}
_ALIGNMENTS = {"left": "left", "start": "left", "center": "center", "right": "right", "end": "right"}
_KNOWN_STYLES = {"normal", *_BOLD_STYLES, *_ALIGNMENTS}
_BLACK = "000000ff"

# An anchor is a gravity along one axis: 0 at the start, 0.5 in the middle and 1 at the end.
_ALIGN_BY_ANCHOR = {Decimal(0): Align.START, Decimal("0.5"): Align.MIDDLE, Decimal(1): Align.END}


@dataclass(frozen=True, slots=True, kw_only=True)
class _Layer:
    """The parameters that watermarks and texts have in common."""

    name: str  # the value of `l_`
    gravity: Point
    mode: str  # the value of `c_`
    offset: tuple[Length, Length]
    width: Length | None
    height: Length | None
    opacity: Fraction  # from 0 to 1
    is_relative_to_picture: bool  # `fl_relative`

    def is_fraction_of_layer(self, side: Length) -> bool:
        """Whether a side such as `w_0.5` is a fraction of the layer's own size, and not of the picture's."""
        return side.is_relative and not self.is_relative_to_picture


def read_layer(parameters: Parameters, dpr: Fraction) -> Mark | Caption:
    """Takes a layer's parameters out of a transformation.

    `dpr` is the factor for lengths in pixels. Raises InvalidParameter.
    """
    name = parameters.text("l")
    if unsupported := _UNSUPPORTED_LAYER.match(name):
        raise UnsupportedOptions([f"l_{unsupported['kind']}"])
    if name.startswith("$"):
        refuse_expression("l", name)
    layer = _Layer(
        name=name,
        gravity=COMPASS[parameters.choice("g", COMPASS) or "center"],
        mode=parameters.choice("c", MODES) or "scale",
        offset=(parameters.length("x") or NO_OFFSET, parameters.length("y") or NO_OFFSET),
        width=parameters.length("w"),
        height=parameters.length("h"),
        opacity=_read_opacity(parameters),
        is_relative_to_picture=parameters.flag("fl_relative"),
    )
    if name.startswith("text:"):
        return _read_caption(layer, parameters, dpr)
    return _read_watermark(layer, parameters, dpr)


def layer_path(name: str) -> str:
    """Returns the percent-encoded public id in `l_` or `d_`: `logos:white.png` becomes `logos/white`."""
    public_id, _ = without_extension(name)
    return quote(public_id.replace(":", "/"), errors="replace")


def _read_opacity(parameters: Parameters) -> Fraction:
    percent = parameters.number("o", 0, 100)
    return Fraction(1) if percent is None else percent / 100


def _read_caption(layer: _Layer, parameters: Parameters, dpr: Fraction) -> Caption:
    x, y = layer.offset
    if (layer.width or layer.height) and layer.mode != "fit":
        parameters.ignored.append(IgnoredUse("l_text", condition="'s size without c_fit"))
    elif layer.height:
        parameters.ignored.append(IgnoredUse("l_text", condition="'s height"))
    # A text step has one padding for all edges, so unequal offsets from two edges can only be approximated.
    is_in_corner = all(anchor in EDGE_ANCHORS for anchor in layer.gravity)
    if is_in_corner and x != y:
        parameters.ignored.append("the exact place of l_text in a corner")

    wrap_width = None
    if layer.width and not layer.is_fraction_of_layer(layer.width):
        wrap_width = layer.width.at_dpr(dpr)
    return Caption(
        text=_read_text(layer, parameters, dpr),
        gravity=layer.gravity,
        offset=(x.at_dpr(dpr), y.at_dpr(dpr)),
        wrap_width=wrap_width,
    )


def _read_text(layer: _Layer, parameters: Parameters, dpr: Fraction) -> Text:
    """Returns the text step with its font and colours, but without its position."""
    parts = _TEXT_LAYER.fullmatch(layer.name)
    if "$(" in layer.name or layer.name.startswith("text:$"):
        raise UnsupportedOptions(["a variable in l_text"])
    if not parts:  # Cloudinary would take the style from a stored text.
        raise UnsupportedOptions(["l_text without a font and a size"], advice="Write it as in l_text:Arial_40:Hello")
    styles = parts["styles"].lower().split("_")[1:]
    if not _KNOWN_STYLES.issuperset(styles):
        parameters.ignored.append(IgnoredUse("l_text", condition="'s styles other than bold and alignment"))

    font = _FONT_SUFFIX.sub("", parts["font"].rpartition(":")[2])
    font_size = min(max(round(int(parts["size"]) * dpr), 1), MAX_SIDE)
    colour = _apply_opacity(parameters.colour("co") or _BLACK, layer.opacity)
    alignment = next((_ALIGNMENTS[style] for style in styles if style in _ALIGNMENTS), "left")
    options = [f"size={font_size}", f"color={colour}", f"align={alignment}", f"font={coded(font)}"]
    if _BOLD_STYLES.intersection(styles):
        options.append("weight=bold")
    if background := parameters.colour("b"):
        options.append(f"background={_apply_opacity(background, layer.opacity)}")

    # Commas and slashes in a text are encoded twice, so that they don't end the parameter. Undo the second encoding.
    wording = unquote(parts["text"])
    try:
        return Text.parse([coded(wording), *options])
    except InvalidProcessing as error:
        raise InvalidParameter("l_text", error.detail.removesuffix(".")) from None


def _apply_opacity(colour: str, opacity: Fraction) -> str:
    """Multiplies the alpha of an RRGGBBAA colour by the opacity."""
    alpha = round(int(colour[6:], 16) * opacity)
    return f"{colour[:6]}{alpha:02x}"


def _read_watermark(layer: _Layer, parameters: Parameters, dpr: Fraction) -> Mark:
    has_both_sides = bool(layer.width and layer.height)
    fills_or_pads = has_both_sides and layer.mode not in ("scale", "fit", "limit")
    if "ar" in parameters.unread or layer.mode == "crop" or fills_or_pads:
        raise UnsupportedOptions(["a crop or pad of a layer"])
    if has_both_sides and layer.mode == "scale":
        parameters.ignored.append(IgnoredUse("c", "_scale", " of a layer, which keeps its shape"))

    if parameters.flag("fl_tiled"):
        x = y = Place(Align.TILE)
    else:
        x = Place(_ALIGN_BY_ANCHOR[layer.gravity[0]], _to_extent(layer.offset[0]))
        y = Place(_ALIGN_BY_ANCHOR[layer.gravity[1]], _to_extent(layer.offset[1]))
    width = _placement_side(layer, layer.width)
    height = _placement_side(layer, layer.height)
    return Mark(
        address=layer_path(layer.name.removeprefix("image:").removeprefix("upload:")),
        is_path=True,
        placement=Placement(x, y, width, height, down=layer.mode in LIMIT_MODES),
        opacity=float(layer.opacity),
        own_size=_fractions_of_own_size(layer, dpr),
        dpr=lambda _: float(dpr),
    )


def _placement_side(layer: _Layer, side: Length | None) -> Extent:
    """Returns a side of the box that the watermark is fitted into. An empty Extent leaves that side open."""
    if side is None or layer.is_fraction_of_layer(side):
        return Extent()
    maximum = Fraction(1 if side.is_relative else MAX_MARK_SIDE)
    return _to_extent(Length(min(side.number, maximum), side.is_relative))


def _fractions_of_own_size(layer: _Layer, dpr: Fraction) -> tuple[float, float]:
    """Returns the width and height as fractions of the watermark's own size: (0.5, 0) for `w_0.5`.

    A 0 means that this side isn't given as such a fraction.
    """
    if dpr != 1 and not (layer.width or layer.height):
        # A watermark without a size must still grow with the `dpr`. Ask for its full width, which is then multiplied.
        return 1, 0
    width, height = (
        float(side.number) if side and layer.is_fraction_of_layer(side) else 0.0 for side in (layer.width, layer.height)
    )
    return width, height


def _to_extent(length: Length) -> Extent:
    if length.is_relative:
        return Extent.percent(100 * float(length.number))
    return Extent.pixels(float(length.number))

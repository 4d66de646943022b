"""Reads `l_PUBLIC_ID` as a watermark and `l_text` as a text, with the parameters that place them."""

import math
import re
from dataclasses import dataclass, replace
from decimal import Decimal
from fractions import Fraction
from urllib.parse import quote, unquote

from common.dialects.cloudinary.parameters import Parameters
from common.dialects.cloudinary.sizing import COMPASS, MODES
from common.dialects.cloudinary.url import without_extension
from common.dialects.values import Length, thousandths
from common.dialects.watermarks import Mark
from common.domain.steps import Step, Text
from common.domain.steps.arguments import MAX_SIDE, Point, coded
from common.domain.steps.placement import MAX_MARK_SIDE, Align, Extent, Place, Placement
from common.domain.steps.text import Distance
from common.errors import InvalidParameter, InvalidProcessing, UnsupportedOptions
from common.formats import Size

_OTHER_LAYER = re.compile(r"(?:image:)?(fetch|private|authenticated|video|audio|subtitles|lut):")
_STYLE = re.compile(r"text:(?P<font>.{1,200}?)_(?P<size>[0-9]{1,4})(?P<words>(?:_[^:]*)?):(?P<text>.*)", re.DOTALL)
_BOLD = {"bold", "semibold", "extrabold", "ultrabold", "heavy", "black", "600", "700", "800", "900"}
_ALIGNMENTS = {"left": "left", "start": "left", "center": "center", "right": "right", "end": "right"}
_ALIGNS = Align.START, Align.MIDDLE, Align.END
# The usual width of a letter and height of a line, as multiples of the font's size.
_LETTER = Fraction(9, 20)
_LINE = Fraction(27, 20)
_NO_OFFSET = Length(Fraction(0))


@dataclass(frozen=True, slots=True)
class Caption:
    """A text whose place depends on the picture's size.

    Lengths in pixels already have the `dpr`.
    """

    text: Text
    gravity: Point
    offset: tuple[Length, Length]
    width: Length | None

    def steps(self, size: Size, _: Point | None) -> list[Step]:
        """The step keeps one distance from all edges.

        Where `x` and `y` differ, the larger needs an estimate of the text's size.
        """
        offsets = [length.of(side) for length, side in zip(self.offset, size, strict=True)]
        pad = max(
            Fraction(0), min((each for each, at in zip(offsets, self.gravity, strict=True) if at in (0, 1)), default=0)
        )
        width = self.width and min(max(self.width.of(size[0]), Fraction(1)), Fraction(MAX_SIDE))
        font_size = Fraction(self.text.size.amount)
        max_width = width or max(size[0] - 2 * pad, Fraction(1))
        lines = [max(1, len(line)) * font_size * _LETTER for line in self.text.text.split("\n")]
        block = min(max(lines), max_width), sum(math.ceil(line / max_width) for line in lines) * font_size * _LINE
        middles = []
        for at, offset, part, side in zip(map(Fraction, self.gravity), offsets, block, size, strict=True):
            inwards = offset if at not in (0, 1) else Fraction(0) if offset <= pad else offset + Fraction(part) / 2
            middles.append(
                thousandths(min(max(at + Fraction(-inwards if at == 1 else inwards, side), Fraction(0)), Fraction(1)))
            )
        return [
            replace(
                self.text, at=(middles[0], middles[1]), pad=_distance(pad), width=_distance(width) if width else None
            )
        ]


def read_layer(given: Parameters, dpr: Fraction) -> Mark | Caption:
    """Takes the layer's parameters out of a transformation.

    `dpr`: the factor for pixels. Raises InvalidParameter.
    """
    name = given.text("l")
    if other := _OTHER_LAYER.match(name):
        raise UnsupportedOptions([f"l_{other[1]}"])
    gravity = COMPASS[given.choice("g", COMPASS) or "center"]
    mode = given.choice("c", MODES) or "scale"
    x, y, width, height = (given.length(each) for each in "xywh")
    offset = (x or _NO_OFFSET, y or _NO_OFFSET)
    opacity = given.number("o", 0, 100)
    opacity = Fraction(1) if opacity is None else opacity / 100
    is_relative = given.flag("fl_relative")
    if name.startswith("text:"):
        given.ignored += ["the size of l_text without c_fit"] * bool((width or height) and mode != "fit")
        is_estimated = all(at in (0, 1) for at in gravity) and offset[0] != offset[1]
        given.ignored += ["the exact place of l_text in a corner"] * is_estimated
        wrapped = _times(width, dpr) if width and (is_relative or not width.is_relative) else None
        return Caption(
            _text(name, given, dpr, opacity), gravity, (_times(offset[0], dpr), _times(offset[1], dpr)), wrapped
        )
    if "ar" in given.rest or mode == "crop" or (width and height and mode not in ("scale", "fit", "limit")):
        raise UnsupportedOptions(["a crop or pad of a layer"])
    given.ignored += ["c_scale of a layer, which keeps its shape"] * bool(width and height and mode == "scale")
    places = [Place(_ALIGNS[int(2 * at)], _extent(length)) for at, length in zip(gravity, offset, strict=True)]
    places = [Place(Align.TILE)] * 2 if given.flag("fl_tiled") else places
    (across, own_width), (down, own_height) = _side(width, is_relative), _side(height, is_relative)
    return Mark(
        address=layer_path(name.removeprefix("image:").removeprefix("upload:")),
        is_path=True,
        placement=Placement(places[0], places[1], across, down, down=mode in ("limit", "lfill", "lpad")),
        opacity=float(opacity),
        own_size=(own_width, own_height) if width or height or dpr == 1 else (1, 0),
        dpr=lambda _: float(dpr),
    )


def layer_path(name: str) -> str:
    """Returns the percent-encoded public id in `l_` or `d_`, where colons stand for slashes."""
    return quote(without_extension(name)[0].replace(":", "/"), errors="replace")


def _text(name: str, given: Parameters, dpr: Fraction, opacity: Fraction) -> Text:
    if not (style := _STYLE.fullmatch(name)) or "$(" in name:
        raise InvalidParameter(
            "l_text", "takes a font, a size and a text, as in l_text:Arial_40:Hello; variables aren't supported"
        )
    words = style["words"].lower().split("_")[1:]
    given.ignored += ["styles of l_text other than bold and alignment"] * bool(
        {*words} - {"normal", *_BOLD, *_ALIGNMENTS}
    )
    font = re.sub(r"@google\Z|\.(ttf|otf|woff2)\Z", "", style["font"].rpartition(":")[2])

    def faded(colour: str) -> str:
        return f"{colour[:6]}{round(int(colour[6:], 16) * opacity):02x}"

    options = [
        f"size={min(max(round(int(style['size']) * dpr), 1), MAX_SIDE)}",
        f"color={faded(given.colour('co') or '000000ff')}",
        f"align={next((_ALIGNMENTS[word] for word in words if word in _ALIGNMENTS), 'left')}",
        f"font={coded(font)}",
        *["weight=bold"] * bool(_BOLD & {*words}),
        *([f"background={faded(background)}"] if (background := given.colour("b")) else []),
    ]
    try:
        # A comma or a slash in a text is encoded twice.
        return Text.parse([coded(unquote(style["text"])), *options])
    except InvalidProcessing as error:
        raise InvalidParameter("l_text", error.detail.removesuffix(".")) from None


def _side(length: Length | None, is_relative: bool) -> tuple[Extent, float]:
    """Returns a side of the placement, or else a fraction of the layer's own side."""
    if length is None or (length.is_relative and not is_relative):
        return Extent(), float(length.number if length else 0)
    return _extent(length._replace(number=min(length.number, Fraction(1 if length.is_relative else MAX_MARK_SIDE)))), 0


def _extent(length: Length) -> Extent:
    return Extent.percent(100 * float(length.number)) if length.is_relative else Extent.pixels(float(length.number))


def _times(length: Length, dpr: Fraction) -> Length:
    return length if length.is_relative else Length(length.number * dpr)


def _distance(pixels: Fraction | int) -> Distance:
    return Distance(Decimal(min(round(pixels), MAX_SIDE)))

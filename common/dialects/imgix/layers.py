"""Reads imgix's `mark` and `txt`, and the parameters that place and style them."""

import re
from fractions import Fraction
from urllib.parse import quote

from common.dialects.imgix.query import Query
from common.dialects.values import thousandths
from common.dialects.watermarks import Mark
from common.domain.steps import Text
from common.domain.steps.arguments import MAX_SIDE, coded
from common.domain.steps.placement import MAX_MARK_SIDE, Align, Extent, Place, Placement
from common.errors import InvalidParameter, InvalidProcessing, UnsupportedOptions

MARK_NAMES = ("mark", *(f"mark-{name}" for name in ("align", "alpha", "fit", "h", "pad", "scale", "w", "x", "y")))
_AXES = ("left", "center", "right"), ("top", "middle", "bottom")
_ALIGNS = {
    word: align for axis in _AXES for word, align in zip(axis, (Align.START, Align.MIDDLE, Align.END), strict=True)
}
_MARK_PAD = 5
_WHOLE = Extent.percent(100)
_LARGEST = 100_000
TEXT_NAMES = ("txt", *(f"txt-{name}" for name in ("align", "color", "font", "pad", "size", "width")))
_USUAL_SIZE = Fraction(12)
_TEXT_PAD = Fraction(10)
_USUAL_COLOUR = "000000"


def read_marks(given: Query) -> tuple[Mark, ...]:
    """Takes the mark's parameters out of the query, and leaves `dpr` there.

    Raises InvalidParameter.
    """
    if not (address := given.text("mark")):
        for name in MARK_NAMES:
            given.text(name)
        return ()
    is_path = not re.match("[A-Za-z0-9]+://", address)
    if is_path and "?" in address:
        raise InvalidParameter(
            "mark", "takes a path without parameters; give the mark's size with mark-w or mark-scale"
        )
    x, y = _places(given)
    (width, own_width), (height, own_height) = _side(given, "mark-w"), _side(given, "mark-h")
    if scale := given.number("mark-scale", 0, 100, "20"):
        width, height = Extent.percent(float(scale)), _WHOLE
        own_width, own_height = 0, 0
    has_size = bool(scale or width.number or height.number or own_width or own_height)
    down = given.choice("mark-fit", ("clip", "max")) == "max" or not has_size
    alpha = given.number("mark-alpha", 0, 100, "50")
    dpr = float(given.dpr)
    mark = Mark(
        address=quote(address.lstrip("/"), safe="/:?@[]!$&'()*+,;=%", errors="replace"),
        is_path=is_path,
        placement=Placement(x, y, width if width.number else _WHOLE, height if height.number else _WHOLE, down),
        opacity=1 if alpha is None else float(alpha) / 100,
        own_size=(own_width, own_height),
        dpr=lambda _: dpr,
    )
    return (mark,)


def _places(given: Query) -> list[Place]:
    """`mark-x` and `mark-y` override the alignment and the padding along their side."""
    words = given.words("mark-align")
    pad = given.number("mark-pad", 0, _LARGEST, "10")
    places = []
    for side, name in zip(_alignment("mark-align", words), ("mark-x", "mark-y"), strict=True):
        align = _ALIGNS[side]
        if (start := given.number(name, -_LARGEST, _LARGEST, "30")) is not None:
            places.append(
                Place(
                    Align.START, Extent.percent(100 * float(start)) if abs(start) < 1 else Extent.pixels(float(start))
                )
            )
        else:
            places.append(
                Place(align, Extent.pixels(0 if align is Align.MIDDLE else _MARK_PAD if pad is None else float(pad)))
            )
    return places


def _side(given: Query, name: str) -> tuple[Extent, float]:
    """Returns pixels, or else a fraction of the mark's own side."""
    number = given.number(name, 0, MAX_MARK_SIDE, "160") or Fraction(0)
    return (Extent(), float(number)) if number <= 1 else (Extent.pixels(float(number)), 0)


def read_text_steps(given: Query) -> tuple[Text, ...]:
    """Takes the text's parameters out of the query, and leaves `dpr` there.

    Raises InvalidParameter.
    """
    if not (text := given.text("txt")):
        for name in TEXT_NAMES:
            given.text(name)
        return ()
    if text == "\N{REPLACEMENT CHARACTER}":
        raise InvalidParameter("txt", "takes UTF-8, and txt64 takes UTF-8 in base64url")

    def pixels(length: Fraction, least: int = 1) -> str:
        return str(thousandths(min(max(length * given.dpr, Fraction(least)), Fraction(MAX_SIDE))))

    pad = given.number("txt-pad", 0, MAX_SIDE, "20")
    options = [
        f"size={pixels(given.number('txt-size', 0, MAX_SIDE, '48') or _USUAL_SIZE)}",
        f"pad={pixels(_TEXT_PAD if pad is None else pad, 0)}",
        f"color={given.rgba('txt-color') or _USUAL_COLOUR}",
        f"at={_position(given)}",
        *_font(given),
    ]
    if width := given.number("txt-width", 0, MAX_SIDE, "600"):
        options.append(
            f"width={thousandths(max(100 * width, Fraction(1)))}p" if width < 1 else f"width={pixels(width)}"
        )
    try:
        return (Text.parse([coded(text), *options]),)
    except InvalidProcessing as error:
        raise InvalidParameter("txt", error.detail.removesuffix(".")) from None


def _position(given: Query) -> str:
    across, down = _alignment("txt-align", given.words("txt-align"))
    return "-".join(side for side in (down, across) if side not in ("middle", "center")) or "center"


def _alignment(name: str, words: list[str]) -> list[str]:
    """Returns the alignment across and down.

    The default is the bottom right.
    """
    if not {*words} <= {*_AXES[0], *_AXES[1]}:
        raise InvalidParameter(name, f"takes top, middle, bottom, left, center or right, as in {name}=top,left")
    return [next((word for word in words if word in axis), axis[-1]) for axis in _AXES]


def _font(given: Query) -> list[str]:
    words = [word for item in given.text("txt-font").split(",") if (word := item.strip())]
    if "italic" in map(str.lower, words):
        raise UnsupportedOptions(["txt-font with italic"])
    families = [word for word in words if word.lower() != "bold"]
    named = [f"font={coded(family)}" for family in families[:1] if family.lower() != "sans-serif"]
    return named + ["weight=bold"] * (len(families) < len(words))

"""Reads imgix's `txt`, and the parameters that style it."""

from fractions import Fraction

from common.dialects.imgix.query import Query
from common.dialects.values import thousandths
from common.domain.step_arguments import MAX_SIDE, coded
from common.domain.steps import Text
from common.errors import InvalidParameter, InvalidProcessing, UnsupportedOptions

NAMES = ("txt", *(f"txt-{name}" for name in ("align", "color", "font", "pad", "size", "width")))
_ALIGNS = ("top", "middle", "bottom"), ("left", "center", "right")
_USUAL_SIZE, _USUAL_PAD, _USUAL_COLOUR = Fraction(12), Fraction(10), "000000"


def read_text_steps(given: Query) -> tuple[Text, ...]:
    """Takes the text's parameters out of the query, and leaves `dpr` there. Raises InvalidParameter."""
    if not (text := given.text("txt")):
        for name in NAMES:
            given.text(name)
        return ()
    if text == "\N{REPLACEMENT CHARACTER}":
        raise InvalidParameter("txt", "takes UTF-8, and txt64 takes UTF-8 in base64url")

    def pixels(length: Fraction, least: int = 1) -> str:
        return str(thousandths(min(max(length * given.dpr, Fraction(least)), Fraction(MAX_SIDE))))

    pad = given.number("txt-pad", 0, MAX_SIDE, "20")
    options = [
        f"size={pixels(given.number('txt-size', 0, MAX_SIDE, '48') or _USUAL_SIZE)}",
        f"pad={pixels(_USUAL_PAD if pad is None else pad, 0)}",
        f"color={given.rgba('txt-color') or _USUAL_COLOUR}",
        f"at={_position(given)}",
        *_font(given),
    ]
    if width := given.number("txt-width", 0, MAX_SIDE, "600"):
        options.append(f"width={thousandths(max(100 * width, Fraction(1)))}p" if width < 1 else f"width={pixels(width)}")
    try:
        return (Text.parse([coded(text), *options]),)
    except InvalidProcessing as error:
        raise InvalidParameter("txt", error.detail.removesuffix(".")) from None


def _position(given: Query) -> str:
    words = given.words("txt-align")
    if not {*words} <= {*_ALIGNS[0], *_ALIGNS[1]}:
        raise InvalidParameter("txt-align", "takes top, middle, bottom, left, center or right, as in txt-align=top,left")
    sides = (next((word for word in words if word in axis), axis[-1]) for axis in _ALIGNS)
    return "-".join(side for side in sides if side not in ("middle", "center")) or "center"


def _font(given: Query) -> list[str]:
    words = [word for item in given.text("txt-font").split(",") if (word := item.strip())]
    if "italic" in map(str.lower, words):
        raise UnsupportedOptions(["txt-font with italic"])
    families = [word for word in words if word.lower() != "bold"]
    named = [f"font={coded(family)}" for family in families[:1] if family.lower() != "sans-serif"]
    return named + ["weight=bold"] * (len(families) < len(words))

"""Reads imgix's watermark (`mark`) and text (`txt`), and the parameters that place and style them.

`mark=logo.png&mark-align=top,left&mark-w=160` becomes a `Mark`, which turns into a step once its file is looked up.
`txt=Hello&txt-size=48` becomes a `text` step at once. `dpr`, the device pixel ratio, multiplies the lengths of both.
"""

import re
from fractions import Fraction
from typing import NamedTuple
from urllib.parse import quote

from common.domain.steps import Text
from common.domain.steps.arguments import MAX_SIDE, coded
from common.domain.steps.placement import MAX_MARK_SIDE, Align, Extent, Place, Placement
from common.errors import InvalidParameter, InvalidProcessing, UnsupportedOptions
from gateway.dialects.imgix.query import Query
from gateway.dialects.values import clamped, thousandths
from gateway.dialects.watermarks import Mark

MARK_NAMES = (
    "mark",
    "mark-align",
    "mark-alpha",
    "mark-fit",
    "mark-h",
    "mark-pad",
    "mark-scale",
    "mark-w",
    "mark-x",
    "mark-y",
)
TEXT_NAMES = ("txt", "txt-align", "txt-color", "txt-font", "txt-pad", "txt-size", "txt-width")

_HORIZONTAL = {"left": Align.START, "center": Align.MIDDLE, "right": Align.END}
_VERTICAL = {"top": Align.START, "middle": Align.MIDDLE, "bottom": Align.END}
_WHOLE_SIDE = Extent.percent(100)
_MAX_OFFSET = 100_000
_UNSUPPORTED_MARK_FITS = ("crop", "fill", "scale")

# imgix's defaults. Lengths are in pixels.
_DEFAULT_MARK_PADDING = Fraction(5)
_DEFAULT_TEXT_PADDING = Fraction(10)
_DEFAULT_TEXT_SIZE = Fraction(12)
_DEFAULT_TEXT_COLOUR = "000000"


class _MarkSide(NamedTuple):
    """The width or the height that a watermark may have."""

    limit: Extent = _WHOLE_SIDE  # in pixels, or as a percentage of the picture's side
    fraction_of_mark: float = 0  # if set, this fraction of the watermark's own side replaces the limit


def read_marks(query: Query) -> tuple[Mark, ...]:
    """Takes the watermark's parameters out of the query, and leaves `dpr` there. Raises InvalidParameter."""
    address = query.text("mark")
    if not address:
        _discard(query, MARK_NAMES)
        return ()
    is_path = not re.match("[A-Za-z0-9]+://", address)  # a file of the source, and not a whole URL
    if is_path and "?" in address:
        raise InvalidParameter(
            "mark", "takes a path without parameters; give the mark's size with mark-w or mark-scale"
        )

    x, y = _read_mark_position(query)
    requested_width, requested_height = _read_mark_size(query)
    fit = query.choice("mark-fit", ("clip", "max", *_UNSUPPORTED_MARK_FITS))
    if fit in _UNSUPPORTED_MARK_FITS:
        raise UnsupportedOptions([f"mark-fit={fit}"])
    # A watermark without a size keeps its file's size, unless it is larger than the picture.
    only_shrinks = fit == "max" or (requested_width is None and requested_height is None)
    width = requested_width or _MarkSide()
    height = requested_height or _MarkSide()
    alpha = query.number("mark-alpha", 0, 100, "50")
    dpr = float(query.dpr)
    mark = Mark(
        address=quote(address.lstrip("/"), safe="/:?@[]!$&'()*+,;=%", errors="replace"),
        is_path=is_path,
        placement=Placement(x, y, width.limit, height.limit, only_shrinks),
        opacity=1 if alpha is None else float(alpha) / 100,
        own_size=(width.fraction_of_mark, height.fraction_of_mark),
        dpr=lambda _: dpr,
    )
    return (mark,)


def _read_mark_position(query: Query) -> tuple[Place, Place]:
    """Returns the watermark's horizontal and vertical position."""
    padding = query.number("mark-pad", 0, _MAX_OFFSET, "10")
    if padding is None:
        padding = _DEFAULT_MARK_PADDING
    horizontal, vertical = _read_alignment(query, "mark-align")
    x = _read_mark_axis(query, "mark-x", _HORIZONTAL[horizontal], padding)
    y = _read_mark_axis(query, "mark-y", _VERTICAL[vertical], padding)
    return x, y


def _read_mark_axis(query: Query, name: str, align: Align, padding: Fraction) -> Place:
    """Reads `mark-x` or `mark-y`, which overrides the alignment and the padding along its axis.

    `mark-x=30` starts 30 pixels from the left, and `mark-x=0.25` at a quarter of the picture's width.
    """
    start = query.number(name, -_MAX_OFFSET, _MAX_OFFSET, "30")
    if start is None:
        offset = 0 if align is Align.MIDDLE else float(padding)
        return Place(align, Extent.pixels(offset))
    if abs(start) < 1:
        return Place(Align.START, Extent.percent(100 * float(start)))
    return Place(Align.START, Extent.pixels(float(start)))


def _read_mark_size(query: Query) -> tuple[_MarkSide | None, _MarkSide | None]:
    """Returns the width and the height, if the URL names them. `mark-scale` overrides `mark-w` and `mark-h`."""
    width = _read_mark_side(query, "mark-w")
    height = _read_mark_side(query, "mark-h")
    scale = query.number("mark-scale", 0, 100, "20")
    if not scale:
        return width, height
    limit = Extent.percent(float(scale))
    # A tiny scale is rounded to 0, which would mean no limit at all. The picture's width is the limit then.
    return _MarkSide(limit if limit.number else _WHOLE_SIDE), None


def _read_mark_side(query: Query, name: str) -> _MarkSide | None:
    """Reads `mark-w` or `mark-h`: up to 1 a fraction of the watermark's own side, and above 1 pixels."""
    number = query.number(name, 0, MAX_SIDE, "160")
    if not number:
        return None
    if number > MAX_MARK_SIDE:
        raise UnsupportedOptions([f"{name} above {MAX_MARK_SIDE}"])
    if number <= 1:
        return _MarkSide(fraction_of_mark=float(number))
    return _MarkSide(Extent.pixels(float(number)))


def read_text_steps(query: Query) -> tuple[Text, ...]:
    """Takes the text's parameters out of the query, and leaves `dpr` there. Raises InvalidParameter."""
    text = query.text("txt")
    if not text:
        _discard(query, TEXT_NAMES)
        return ()
    if text == "\N{REPLACEMENT CHARACTER}":  # `Query` puts this in place of a value that it can't decode.
        raise InvalidParameter("txt", "takes UTF-8, and txt64 takes UTF-8 in base64url")

    style = _style_arguments(query)
    try:
        return (Text.parse([coded(text), *style]),)
    except InvalidProcessing as error:
        raise InvalidParameter("txt", error.detail.removesuffix(".")) from None


def _style_arguments(query: Query) -> list[str]:
    """Returns the arguments of the `text` step that follow the text itself, such as `size=48`."""
    padding = query.number("txt-pad", 0, MAX_SIDE, "20")
    if padding is None:
        padding = _DEFAULT_TEXT_PADDING
    size = query.number("txt-size", 0, MAX_SIDE, "48") or _DEFAULT_TEXT_SIZE
    colour = query.rgba("txt-color") or _DEFAULT_TEXT_COLOUR
    return [
        f"size={_format_pixels(size * query.dpr)}",
        f"pad={_format_pixels(padding * query.dpr, minimum=0)}",
        f"color={colour}",
        f"at={_text_position(query)}",
        *_font_arguments(query),
        *_width_arguments(query),
    ]


def _text_position(query: Query) -> str:
    """Returns a position such as `top-left`, `top` or `center`."""
    horizontal, vertical = _read_alignment(query, "txt-align")
    edges = [word for word in (vertical, horizontal) if word not in ("middle", "center")]
    return "-".join(edges) or "center"


def _font_arguments(query: Query) -> list[str]:
    """Reads `txt-font`: `Lato,Arial,bold` gives `font=Lato` and `weight=bold`. Only the first family counts."""
    items = query.text("txt-font").split(",")
    words = [item.strip() for item in items if item.strip()]
    lowered = [word.lower() for word in words]
    if "italic" in lowered:
        raise UnsupportedOptions(["txt-font with italic"])

    arguments = []
    families = [word for word in words if word.lower() != "bold"]
    if families and families[0].lower() != "sans-serif":
        arguments.append(f"font={coded(families[0])}")
    if "bold" in lowered:
        arguments.append("weight=bold")
    return arguments


def _width_arguments(query: Query) -> list[str]:
    """Reads `txt-width`, where lines wrap: below 1 a fraction of the picture's width, and otherwise pixels."""
    width = query.number("txt-width", 0, MAX_SIDE, "600")
    if not width:
        return []
    if width < 1:
        percent = thousandths(clamped(100 * width, 1, 100))
        return [f"width={percent}p"]
    return [f"width={_format_pixels(width * query.dpr)}"]


def _format_pixels(length: Fraction, minimum: int = 1) -> str:
    return str(thousandths(clamped(length, minimum, MAX_SIDE)))


def _read_alignment(query: Query, name: str) -> tuple[str, str]:
    """Returns the words for the horizontal and the vertical alignment. The default is the bottom right."""
    words = query.words(name)
    if any(word not in _HORIZONTAL and word not in _VERTICAL for word in words):
        raise InvalidParameter(name, f"takes top, middle, bottom, left, center or right, as in {name}=top,left")
    horizontal = next((word for word in words if word in _HORIZONTAL), "right")
    vertical = next((word for word in words if word in _VERTICAL), "bottom")
    return horizontal, vertical


def _discard(query: Query, names: tuple[str, ...]) -> None:
    """Drops the options of a watermark or text that the URL doesn't have. Left unread, they would be refused."""
    for name in names:
        query.unread.pop(name, None)

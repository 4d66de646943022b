"""Reads imgix's `mark`, and the parameters that place it."""

import re
from fractions import Fraction
from urllib.parse import quote

from common.dialects.imgix.query import Query
from common.dialects.watermarks import Mark
from common.domain.steps.placement import MAX_MARK_SIDE, Align, Extent, Place, Placement
from common.errors import InvalidParameter

NAMES = ("mark", *(f"mark-{name}" for name in ("align", "alpha", "fit", "h", "pad", "scale", "w", "x", "y")))
_ALIGNS = (
    {"left": Align.START, "center": Align.MIDDLE, "right": Align.END},
    {"top": Align.START, "middle": Align.MIDDLE, "bottom": Align.END},
)
_USUAL_PAD = 5
_WHOLE = Extent.percent(100)
_LARGEST = 100_000


def read_marks(given: Query) -> tuple[Mark, ...]:
    """Takes the mark's parameters out of the query, and leaves `dpr` there. Raises InvalidParameter."""
    if not (address := given.text("mark")):
        for name in NAMES:
            given.text(name)
        return ()
    is_path = not re.match("[A-Za-z0-9]+://", address)
    if is_path and "?" in address:
        raise InvalidParameter("mark", "takes a path without parameters; give the mark's size with mark-w or mark-scale")
    x, y = _places(given)
    (width, own_width), (height, own_height) = _side(given, "mark-w"), _side(given, "mark-h")
    if scale := given.number("mark-scale", 0, 100, "20"):
        width, height, own_width, own_height = Extent.percent(float(scale)), _WHOLE, 0, 0
    has_size = bool(scale or width.number or height.number or own_width or own_height)
    down = given.choice("mark-fit", ("clip", "max")) == "max" or not has_size
    alpha, dpr = given.number("mark-alpha", 0, 100, "50"), float(given.dpr)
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
    words, pad = given.words("mark-align"), given.number("mark-pad", 0, _LARGEST, "10")
    if not {*words} <= {*_ALIGNS[0], *_ALIGNS[1]}:
        raise InvalidParameter("mark-align", "takes top, middle, bottom, left, center or right, as in mark-align=top,left")
    places = []
    for aligns, name in zip(_ALIGNS, ("mark-x", "mark-y"), strict=True):
        align = next((aligns[word] for word in words if word in aligns), Align.END)
        if (start := given.number(name, -_LARGEST, _LARGEST, "30")) is not None:
            places.append(Place(Align.START, Extent.percent(100 * float(start)) if abs(start) < 1 else Extent.pixels(float(start))))
        else:
            places.append(Place(align, Extent.pixels(0 if align is Align.MIDDLE else _USUAL_PAD if pad is None else float(pad))))
    return places


def _side(given: Query, name: str) -> tuple[Extent, float]:
    """Returns pixels, or else a fraction of the mark's own side."""
    number = given.number(name, 0, MAX_MARK_SIDE, "160") or Fraction(0)
    return (Extent(), float(number)) if number <= 1 else (Extent.pixels(float(number)), 0)

"""Reads imgix's parameters that trim a picture's border, pad it, or limit its size."""

from fractions import Fraction

from common.domain.steps import Trim
from common.domain.steps.arguments import MAX_SIDE
from common.errors import InvalidParameter, UnsupportedOptions
from gateway.dialects.imgix.query import Query
from gateway.dialects.imgix.steps import Edges
from gateway.dialects.values import clamped, thousandths


def read_edges(query: Query) -> Edges:
    """Reads `trim`, `pad`, `max-w` and `max-h`."""
    trim = _read_trim(query)
    return Edges(
        trim=trim,
        padding=_read_padding(query, is_trimmed=trim is not None),
        max_width=_read_pixels(query, "max-w"),
        max_height=_read_pixels(query, "max-h"),
    )


def _read_padding(query: Query, *, is_trimmed: bool) -> tuple[Fraction, ...]:
    """Returns the padding at the top, right, bottom and left.

    `pad-top` and the like override `pad`. If the picture is trimmed, `trim-pad` is added on every side.
    """
    trim_padding = query.number("trim-pad", -MAX_SIDE, MAX_SIDE, "20") or 0
    if trim_padding < 0:
        raise UnsupportedOptions(["trim-pad below 0"])
    extra_padding = trim_padding if is_trimmed else 0
    default = _read_pixels(query, "pad") or Fraction(0)

    padding = []
    for side in ("top", "right", "bottom", "left"):
        side_padding = _read_pixels(query, f"pad-{side}")
        padding.append(extra_padding + (default if side_padding is None else side_padding))
    return tuple(padding)


def _read_trim(query: Query) -> Trim | None:
    tolerance = _read_pixels(query, "trim-tol") or Fraction(0)
    if query.take_if_one_of("trim", ("auto",)):
        return Trim.parse([])

    kind = query.text_unless_off("trim")
    if not kind:
        return None
    if kind == "alpha":
        max_alpha = query.number("trim-alpha", 0, 255, "20") or Fraction(0)
        return Trim(amount=thousandths(max_alpha), colour="transparent")
    # The step takes the border's colour from the corner, even a transparent one. So it serves for both kinds.
    if kind not in ("color", "colorunlessalpha"):
        raise InvalidParameter("trim", "takes auto, color, alpha or colorunlessalpha")
    return Trim(amount=thousandths(clamped(tolerance, 0, 255)))


def _read_pixels(query: Query, name: str) -> Fraction | None:
    return query.number(name, 0, MAX_SIDE, "20")

"""Reads imgix's parameters for the edges of a picture: `trim`, `pad`, `max-w` and `max-h`.

A value that makes no sense stays in the query, so it is ignored and `check-urls` lists it.
"""

from fractions import Fraction

from common.dialects.imgix.query import Query, number_in
from common.dialects.imgix.steps import Edges, thousandths
from common.domain.step_arguments import MAX_SIDE
from common.domain.steps import Trim


def read_edges(given: Query) -> Edges:
    trim = _trim(given)
    around = (_number(given, "trim-pad") if trim else None) or 0
    every = _number(given, "pad") or Fraction(0)
    sides = (_number(given, f"pad-{side}") for side in ("top", "right", "bottom", "left"))
    return Edges(
        trim=trim,
        padding=tuple(around + (every if side is None else side) for side in sides),
        max_width=_number(given, "max-w"),
        max_height=_number(given, "max-h"),
    )


def _trim(given: Query) -> Trim | None:
    kind = given.rest.get("trim", "").lower()
    if kind not in ("auto", "color"):
        return None
    given.text("trim")
    return (
        Trim.parse([])
        if kind == "auto"
        else Trim(amount=thousandths(min(_number(given, "trim-tol") or Fraction(0), Fraction(255))))
    )


def _number(given: Query, name: str) -> Fraction | None:
    number = number_in(given.rest.get(name, ""))
    if number is None or not 0 <= number <= MAX_SIDE:
        return None
    given.text(name)
    return number

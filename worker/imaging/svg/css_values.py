"""Rewrites the value of a CSS property in a notation that resvg reads."""

import math
import re
from collections.abc import Callable

from worker.imaging.svg.colours import as_hex, colour_of
from worker.imaging.svg.css import Token, Unsupported, Work, inside, split_at_commas, text_of, tokens_of, words

COLOURS = frozenset(("fill", "stroke", "color", "stop-color", "flood-color", "lighting-color", "background-color"))
RESETS = ("initial", "unset", "revert", "revert-layer")
DEGREES = {"deg": 1, "grad": 0.9, "rad": 180 / math.pi, "turn": 360}
PIXELS = {"px": 1, "pt": 4 / 3, "pc": 16, "in": 96, "cm": 96 / 2.54, "mm": 96 / 25.4, "rem": 16}
_KEYWORDS = {"currentcolor": "currentColor", "inherit": "inherit"} | {word: word for word in RESETS}
_PAINTS = _KEYWORDS | {word: word for word in ("none", "context-fill", "context-stroke")}
_TRANSFORMS = {
    **{name.lower(): name + "({})" for name in ("matrix", "translate", "scale", "rotate", "skewX", "skewY")},
    "translatex": "translate({} 0)",
    "translatey": "translate(0 {})",
    "translatez": "",
    "scalex": "scale({} 1)",
    "scaley": "scale(1 {})",
    "rotatez": "rotate({})",
}
_SHAPES = re.compile(r"\b(?:circle|ellipse|inset|polygon|path|rect|xywh|[a-z-]*gradient)\(")
_MAX_VALUE_LENGTH = 100_000


def with_variables(value: str, lookup: Callable[[str], str | None], work: Work) -> str | None:
    """Replaces each `var()`.

    Returns None if a variable is missing and has no fallback.
    """

    def replaced(tokens: list[Token]) -> str:
        return "".join(map(replaced_token, tokens))

    def replaced_token(token: Token) -> str:
        if token.type == "function" and token.lower_name == "var" and (arguments := words(token.arguments)):
            found = lookup(text_of(arguments[:1]))
            if found is None and len(arguments) < 2:
                raise KeyError
            text = replaced(token.arguments[token.arguments.index(arguments[1]) + 1 :]) if found is None else found
            work.spend(len(text))
            return f" {text} "
        if token.type in ("function", "() block"):
            return f"{getattr(token, 'name', '')}({replaced(inside(token))})"
        return text_of([token]) or " "

    try:
        result = replaced(tokens_of(value, work)).strip()
    except KeyError:
        return None
    return result if len(result) <= _MAX_VALUE_LENGTH else None


def for_resvg(name: str, value: str, work: Work, *, dark: bool = False) -> str | None:
    """Returns the value in a notation that resvg reads, or None if a browser would ignore it.

    Raises Unsupported if a browser would draw something that resvg can't.
    """
    if name not in COLOURS and "(" not in value:
        return (value.lower() if value.lower() in _KEYWORDS else value) or None
    if name in ("clip-path", "mask") and _SHAPES.search(value.lower()):
        raise Unsupported
    tokens = words(tokens_of(value, work))
    if name in COLOURS:
        return _paint(tokens, _PAINTS if name in ("fill", "stroke") else _KEYWORDS, dark)
    if name == "transform":
        steps = [_transform(token) for token in tokens]
        return None if None in steps else " ".join(filter(None, steps))
    if name == "d":
        return next((str(each.value) for token in tokens for each in inside(token) if each.type == "string"), None)
    return " ".join(_plain(token, dark) for token in tokens)


def _address(token: Token) -> str | None:
    if token.type == "function" and token.lower_name == "url" and token.arguments:
        token = words(token.arguments)[0]
        return f"url({token.value})" if token.type == "string" else None
    return f"url({token.value})" if token.type == "url" else None


def _paint(tokens: list[Token], keywords: dict[str, str], dark: bool) -> str | None:
    if tokens and "none" in keywords and (address := _address(tokens[0])):
        fallback = _paint(tokens[1:], keywords, dark) if len(tokens) == 2 else None if tokens[1:] else ""
        return None if fallback is None else f"{address} {fallback}".strip()
    if len(tokens) != 1:
        return None
    if tokens[0].type == "ident" and tokens[0].lower_value in keywords:
        return keywords[tokens[0].lower_value]
    colour = colour_of(tokens[0], dark=dark)
    return as_hex(colour) if colour else None


def _plain(token: Token, dark: bool) -> str:
    """Computes the colours and sums in a token, such as those in `drop-shadow()`."""
    if address := _address(token):
        return address
    if token.type != "function":
        return text_of([token])
    if token.lower_name in ("calc", "min", "max", "clamp"):
        number, unit = _quantity(token)
        return f"{number:g}{unit}"
    if colour := colour_of(token, dark=dark):
        return as_hex(colour)
    return f"{token.name}({' '.join(_plain(each, dark) for each in words(token.arguments))})"


def _transform(token: Token) -> str | None:
    """Rewrites a CSS transform in the attribute's notation, which has no units.

    resvg reads no other.
    """
    if token.type != "function":
        return None
    name = token.lower_name
    numbers = []
    for argument in (each for part in split_at_commas(token.arguments) for each in part):
        number, unit = _quantity(argument)
        if unit == "%" and name.startswith("scale"):
            number /= 100
        elif number and unit not in ("", "px", "deg"):
            raise Unsupported
        numbers.append(f"{number:.9g}")
    if name in ("translate3d", "scale3d"):
        name = name[:-2]
        numbers = numbers[:2]
    if name not in _TRANSFORMS:
        raise Unsupported
    return _TRANSFORMS[name].format(" ".join(numbers))


def _quantity(token: Token) -> tuple[float, str]:
    """Returns a number and its unit.

    Raises Unsupported for a sum of different units, which depends on the layout.
    """
    if token.type in ("number", "percentage"):
        return token.value, "%" if token.type == "percentage" else ""
    if token.type == "dimension":
        unit = token.lower_unit
        return token.value * (PIXELS | DEGREES).get(
            unit, 1
        ), "px" if unit in PIXELS else "deg" if unit in DEGREES else unit
    name = getattr(token, "lower_name", "calc")
    parts = [_sum(part) for part in split_at_commas(inside(token))]
    if name not in ("calc", "min", "max", "clamp") or len({unit for _, unit in parts}) != 1:
        raise Unsupported
    return min(parts) if name == "min" else max(parts) if name == "max" else sorted(parts)[len(parts) // 2]


def _sum(tokens: list[Token]) -> tuple[float, str]:
    if len(tokens) % 2 == 0:
        raise Unsupported
    terms = [_quantity(tokens[0])]
    for sign, (number, unit) in zip(tokens[1::2], map(_quantity, tokens[2::2]), strict=True):
        if sign in ("+", "-"):
            terms.append((number if sign == "+" else -number, unit))
        elif sign == "*" or (sign == "/" and number):
            terms[-1] = terms[-1][0] * (number if sign == "*" else 1 / number), terms[-1][1] or unit
        else:
            raise Unsupported
    if len({unit or "px" for _, unit in terms}) != 1:
        raise Unsupported
    return sum(number for number, _ in terms), terms[0][1]

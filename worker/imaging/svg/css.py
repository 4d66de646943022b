"""Reads CSS into tokens and declarations, within limits."""

import re
from dataclasses import dataclass
from typing import Any

import tinycss2

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused, TooLarge

Token = Any
"""A node of tinycss2, which has no types."""

# A step takes about half a microsecond.
_MAX_STEPS = 10_000_000
_STEPS_A_CHARACTER = 3
_MAX_DEPTH = 32
# Inline fonts are most of many style sheets, and aren't used.
_DATA_URL = re.compile(r"""url\(\s*+(?:"data:[^"]*+"|'data:[^']*+'|data:[^()]*+)\s*+\)""", re.IGNORECASE)


class Unsupported(Exception):
    """A browser draws this, but the service can't.

    The argument names it, if the caller can't.
    """


def refusal(what: str) -> PictureRefused:
    """Returns the error for a good file that can't be drawn."""
    detail = f"The SVG has {what}, which can't be drawn. Ask for format:svg, which a browser draws, or send a PNG."
    return PictureRefused(FailureCode.LIMIT_EXCEEDED, detail)


class Work:
    """Counts the steps that a file's styles and labels take."""

    def __init__(self) -> None:
        self._left = _MAX_STEPS

    def spend(self, steps: int) -> None:
        """Counts steps before they are taken.

        Raises TooLarge if there are too many.
        """
        self._left -= steps
        if self._left < 0:
            raise TooLarge(
                "The SVG's CSS or HTML is too complex to draw. Export it with plain attributes, or ask for format:svg."
            )


@dataclass(frozen=True, slots=True)
class Declaration:
    name: str
    value: str
    important: bool = False


def tokens_of(css: str, work: Work) -> list[Token]:
    """Parses CSS into tokens.

    Raises TooLarge if the text is too long or too deeply nested.
    """
    css = _DATA_URL.sub("url(data:)", css)
    work.spend(20 + len(css) * _STEPS_A_CHARACTER)
    try:
        tokens: list[Token] = tinycss2.parse_component_value_list(css, skip_comments=True)
    except ValueError:  # an integer with thousands of digits
        return []
    level = tokens
    for _ in range(_MAX_DEPTH):
        if not (level := [inner for token in level for inner in inside(token)]):
            return tokens
    raise TooLarge(f"The SVG's CSS is nested more than {_MAX_DEPTH} levels deep. Simplify it.")


def inside(token: Token) -> list[Token]:
    """Returns the tokens between a function's or a block's brackets."""
    return getattr(token, "arguments", None) or getattr(token, "content", None) or []


def words(tokens: list[Token]) -> list[Token]:
    """Returns the tokens without white space."""
    return [token for token in tokens if token.type != "whitespace"]


def split_at_commas(tokens: list[Token]) -> list[list[Token]]:
    """Returns the parts, without white space."""
    parts: list[list[Token]] = [[]]
    for token in words(tokens):
        if token.type == "literal" and token.value == ",":
            parts.append([])
        else:
            parts[-1].append(token)
    return parts


def text_of(tokens: list[Token]) -> str:
    """Writes tokens as CSS.

    Returns an empty text if they have a syntax error that can't be written.
    """
    try:
        return str(tinycss2.serialize(tokens)).strip()
    except TypeError:
        return ""


def declarations_in(nodes: list[Token]) -> list[Declaration]:
    """Returns the declarations among a block's parsed contents.

    Shorthands that drawing needs become their longhands.
    """
    return [
        Declaration(name, value, node.important)
        for node in nodes
        if node.type == "declaration"
        for name, value in _longhands(node.name if node.name.startswith("--") else node.lower_name, node.value).items()
    ]


def _longhands(name: str, tokens: list[Token]) -> dict[str, str]:
    value = text_of(tokens)
    if name == "marker":
        return dict.fromkeys(("marker-start", "marker-mid", "marker-end"), value)
    if name in ("margin", "padding") and 1 <= len(sides := [text_of([each]) for each in words(tokens)]) <= 4:
        order = {1: (0, 0, 0, 0), 2: (0, 1, 0, 1), 3: (0, 1, 2, 1), 4: (0, 1, 2, 3)}[len(sides)]
        return {f"{name}-{side}": sides[at] for side, at in zip(("top", "right", "bottom", "left"), order, strict=True)}
    if name == "background":
        return {"background-image": value} if "gradient(" in value or "url(" in value else {"background-color": value}
    if name == "font":
        return _font(words(tokens)) if "var(" not in value else {name: value}
    return {name: value}


def font_longhands(value: str, work: Work) -> dict[str, str]:
    """Returns the properties that a value of `font` sets."""
    return _font(words(tokens_of(value, work)))


def _font(tokens: list[Token]) -> dict[str, str]:
    found = dict.fromkeys(("font-style", "font-variant", "font-weight", "font-stretch", "line-height"), "normal")
    for at, token in enumerate(tokens):
        word = text_of([token]).lower()
        if word == "inherit":
            return dict.fromkeys((*found, "font-size", "font-family"), word)
        if token.type in ("dimension", "percentage") or word.endswith(
            ("small", "medium", "large", "smaller", "larger")
        ):
            families = tokens[at + 1 :]
            if len(families) > 2 and families[0] == "/":
                found["line-height"], families = text_of(families[1:2]), families[2:]
            return (
                found | {"font-size": word, "font-family": " ".join(text_of([each]) for each in families)}
                if families
                else {}
            )
        if word in ("italic", "oblique"):
            found["font-style"] = word
        elif word == "small-caps":
            found["font-variant"] = word
        elif word.endswith(("condensed", "expanded")):
            found["font-stretch"] = word
        elif word != "normal":
            found["font-weight"] = word
    return {}

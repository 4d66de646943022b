"""Decides `@media` and `@supports` as a desktop browser with a light theme does."""

import operator
import re
from collections.abc import Callable

from worker.imaging.svg.css import Token, split_at_commas, text_of, words

Viewport = tuple[float, float]

_KEYWORDS = {
    "prefers-color-scheme": "light",
    "prefers-reduced-motion": "no-preference",
    "prefers-reduced-transparency": "no-preference",
    "prefers-contrast": "no-preference",
    "forced-colors": "none",
    "inverted-colors": "none",
    "color-gamut": "srgb",
    "dynamic-range": "standard",
    "hover": "hover",
    "pointer": "fine",
}
_UNITS = {"": 1, "px": 1, "em": 16, "rem": 16, "pt": 4 / 3, "dppx": 1, "x": 1, "dpi": 1 / 96}
_COMPARISONS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge, "=": operator.eq}
_QUANTITY = re.compile(r"(\d*\.?\d+)([a-z]*)(?:/([1-9]\d*))?")
_MAX_FEATURE_LENGTH = 100


def media_applies(queries: list[Token], viewport: Viewport) -> bool:
    """Says whether one of the media queries holds.

    An empty list holds.
    """
    return any(holds(query, lambda feature: _has(feature, viewport)) for query in split_at_commas(queries))


def holds(condition: list[Token], test: Callable[[str], bool]) -> bool:
    """Evaluates `not`, `and` and `or`.

    `test` gets the text between each of the innermost parentheses.
    """
    results = []
    keywords = set()
    for token in words(condition):
        if token.type == "() block":
            nested = any(each.type == "() block" for each in token.content)
            results.append(holds(token.content, test) if nested else test(text_of(token.content)))
        elif token.type == "ident" and token.lower_value in ("not", "and", "or", "only"):
            keywords.add(token.lower_value)
        else:
            results.append(text_of([token]).lower().startswith(("all", "screen", "selector(")))
    return (any if "or" in keywords else all)(results) != ("not" in keywords)


def _has(feature: str, viewport: Viewport) -> bool:
    if len(feature) > _MAX_FEATURE_LENGTH:
        return False
    width, height = viewport
    feature = "".join(feature.lower().split()).replace("-webkit-", "")
    name, _, wanted = feature.partition(":")
    if keyword := (_KEYWORDS | {"orientation": "landscape" if width > height else "portrait"}).get(name):
        return keyword == wanted if wanted else keyword not in ("none", "no-preference")
    if wanted:
        feature = (
            name.removeprefix("min-").removeprefix("max-") + {"min-": ">=", "max-": "<="}.get(name[:4], "=") + wanted
        )
    known = {
        "width": width,
        "height": height,
        "aspect-ratio": width / height,
        "resolution": 1,
        "device-pixel-ratio": 1,
        "color": 8,
    }
    parts = re.split(r"([<>]=?|=)", feature)
    numbers = [number for part in parts[::2] if (number := known.get(part, _quantity(part))) is not None]
    if len(numbers) != len(parts[::2]):
        return False
    return all(
        _COMPARISONS[sign](left, right) for sign, left, right in zip(parts[1::2], numbers, numbers[1:], strict=False)
    )


def _quantity(text: str) -> float | None:
    found = _QUANTITY.fullmatch(text)
    return float(found[1]) * _UNITS[found[2]] / int(found[3] or 1) if found and found[2] in _UNITS else None

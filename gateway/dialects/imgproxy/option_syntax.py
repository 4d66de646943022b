"""Reads the arguments of imgproxy's options: numbers, flags, colours and base64.

A wrong argument raises ValueError. The caller puts the option's name before the message, as in "width takes whole
numbers".
"""

import base64
import re

# Far beyond any picture, and small enough that no product of such numbers overflows.
LARGEST = 1_000_000_000
_LARGEST_WHOLE = 2**63
_SMALLEST_FACTOR = 0.000_001

_OFF = re.compile(r"(0+(\.0*)?|f|F|false|False|FALSE)?")
_WHOLE = re.compile(r"[+-]?[0-9]{1,19}")
_NUMBER = re.compile(r"[+-]?([0-9]{1,30}(\.[0-9]{0,30})?|\.[0-9]{1,30})([eE][+-]?[0-9]{1,3})?")


def padded(arguments: list[str], count: int) -> list[str]:
    """Returns exactly `count` arguments, with an empty string for each one that is left out."""
    if len(arguments) > count:
        raise ValueError("takes one argument" if count == 1 else f"takes at most {count} arguments")
    return arguments + [""] * (count - len(arguments))


def single(arguments: list[str]) -> str:
    """Returns the argument of an option that takes only one."""
    return padded(arguments, 1)[0]


def is_off(text: str) -> bool:
    """Returns whether an argument is empty, zero or false. As the first argument, it turns its option off."""
    return _OFF.fullmatch(text) is not None


def whole(text: str, minimum: int = 0, maximum: int = _LARGEST_WHOLE) -> int:
    if not _WHOLE.fullmatch(text):
        raise ValueError("takes whole numbers")
    if not minimum <= int(text) <= maximum:
        upper_bound = f" to {maximum}" if maximum < _LARGEST_WHOLE else ""
        raise ValueError(f"takes whole numbers from {minimum}{upper_bound}")
    return int(text)


def number(text: str, minimum: float = 0, maximum: float = LARGEST) -> float:
    if not _NUMBER.fullmatch(text) or not minimum <= float(text) <= maximum:
        raise ValueError(f"takes numbers from {minimum} to {maximum}")
    return float(text)


def factor(text: str) -> float:
    try:
        return number(text, _SMALLEST_FACTOR)
    except ValueError:
        raise ValueError("takes a factor above 0, such as 1.5") from None


def flag(text: str) -> bool:
    """Reads a boolean. As in imgproxy, an unknown text means false."""
    return text in ("1", "t", "T", "true", "True", "TRUE")


def colour(text: str) -> str:
    """Reads RGB or RRGGBB, and returns RRGGBB in lower case."""
    if not re.fullmatch("[0-9a-fA-F]{3}|[0-9a-fA-F]{6}", text):
        raise ValueError("takes a colour as RGB or RRGGBB, such as ffffff")
    if len(text) == 3:
        text = "".join(2 * digit for digit in text)
    return text.lower()


def from_base64(text: str) -> bytes:
    """Decodes URL-safe base64, with or without padding."""
    text = text.rstrip("=")
    if not re.fullmatch("[A-Za-z0-9_-]*", text) or len(text) % 4 == 1:
        raise ValueError("takes URL-safe base64")
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))

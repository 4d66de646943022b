"""Reads the arguments of imgproxy's options.

ValueError from here has the end of a sentence that begins with the option.
"""

import base64
import re

# Far beyond any picture, and small enough that no product of such numbers overflows.
LARGEST = 1_000_000_000
_SMALLEST_FACTOR = 0.000_001

# As the first argument, this turns an option off.
OFF = re.compile(r"(0+(\.0*)?|f|F|false|False|FALSE)?")
_WHOLE = re.compile(r"[+-]?[0-9]{1,19}")
_NUMBER = re.compile(r"[+-]?([0-9]{1,30}(\.[0-9]{0,30})?|\.[0-9]{1,30})([eE][+-]?[0-9]{1,3})?")


def padded(arguments: list[str], maximum: int) -> list[str]:
    """Returns exactly `maximum` arguments.

    Those that are left out are empty.
    """
    if len(arguments) > maximum:
        raise ValueError("takes one argument" if maximum == 1 else f"takes at most {maximum} arguments")
    return arguments + [""] * (maximum - len(arguments))


def whole(text: str, minimum: int = 0, maximum: int = 2**63) -> int:
    if not _WHOLE.fullmatch(text):
        raise ValueError("takes whole numbers")
    if not minimum <= int(text) <= maximum:
        raise ValueError(f"takes whole numbers from {minimum}" + (f" to {maximum}" if maximum < 2**63 else ""))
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
    """Any other text is false, as in imgproxy."""
    return text in ("1", "t", "T", "true", "True", "TRUE")


def colour(text: str) -> str:
    """Returns RRGGBB."""
    if not re.fullmatch("[0-9a-fA-F]{3}|[0-9a-fA-F]{6}", text):
        raise ValueError("takes a colour as RGB or RRGGBB, such as ffffff")
    return (text if len(text) == 6 else "".join(2 * digit for digit in text)).lower()


def from_base64(text: str) -> bytes:
    text = text.rstrip("=")
    if not re.fullmatch("[A-Za-z0-9_-]*", text) or len(text) % 4 == 1:
        raise ValueError("takes URL-safe base64")
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))

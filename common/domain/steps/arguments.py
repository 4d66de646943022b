"""Reads the arguments of steps: their aliases, sides, numbers, positions and texts.

An error's message is meant to follow the step's name, as in "blur: takes a sigma in pixels from 0.1 to 100".

A text may contain `|`, `:` and `/`, which also separate steps and arguments. So `encode_quoted_texts` first replaces
each quoted text with a *coded word*: `~` and the text's UTF-8 in base64url, without padding. For example, `text:"a|b"`
becomes `text:~YXxi`, which is also its canonical form. Within quotes, `""` stands for a quote.
"""

import re
from base64 import urlsafe_b64decode
from contextlib import suppress
from decimal import Decimal
from fractions import Fraction
from uuid import UUID

from common.domain.base64url import to_base64url
from common.errors import InvalidProcessing

# No picture is enlarged to a longer side than this.
MAX_SIDE = 16_384
# An original with a side beyond MAX_SIDE may keep that side, up to this length. No result has a longer side.
MAX_KEPT_SIDE = 65_535
ALIASES = {"jpg": "jpeg", "tif": "tiff", "greyscale": "grayscale", "centre": "center"}

Point = tuple[Decimal, Decimal]
"""A place in a picture of any size, as fractions of its width and height."""

_START = Decimal(0)
_MIDDLE = Decimal("0.5")
_END = Decimal(1)
CENTER = _MIDDLE, _MIDDLE
POSITIONS: dict[str, Point] = {
    "center": CENTER,
    "top": (_MIDDLE, _START),
    "bottom": (_MIDDLE, _END),
    "left": (_START, _MIDDLE),
    "right": (_END, _MIDDLE),
    "top-left": (_START, _START),
    "top-right": (_END, _START),
    "bottom-left": (_START, _END),
    "bottom-right": (_END, _END),
}
_POSITION_NAMES = {point: name for name, point in POSITIONS.items()}

# A number without a sign, with up to three decimals, as in `12.5`.
_DECIMAL = re.compile(r"[0-9]{1,9}(\.[0-9]{1,3})?", re.ASCII)
# `800`, `x600` or `800x600`.
_BOX = re.compile(r"(?P<width>[0-9]{1,9})?(?:x(?P<height>[0-9]{1,9}))?", re.ASCII)
_ZERO_TO_ONE = r"0(?:\.[0-9]{1,3})?|1(?:\.0{1,3})?"
# Two fractions, as in `0.3x0.7`.
_POINT = re.compile(f"(?P<x>{_ZERO_TO_ONE})x(?P<y>{_ZERO_TO_ONE})", re.ASCII)
# An `x` or a `+` between two numbers, with any spaces around it, as in `400 x 300`.
_SPACED_SIGN = re.compile(r"(?<=[0-9])\s*([x+])\s*(?=[0-9])")
# A whole argument in quotes, as in `:"a|b"` or `:font="Noto Sans"`.
_QUOTED = re.compile(
    r"""
    (?P<lead> : \s*+ (?: [A-Za-z-]++ \s*+ = \s*+ )? )  # the colon, and perhaps an option's name, as in :font=
    " (?P<text> (?: [^"] | "" )*+ ) "
    (?= \s*+ (?: [:|/] | \Z ) )  # the argument must end here
    """,
    re.VERBOSE,
)
_CODED = re.compile(r"~[A-Za-z0-9_-]*")
_QUOTING_ADVICE = 'Put the whole text between two ", and write "" for a quote in it.'


def words_of(step: str) -> list[str]:
    """Splits a step into its name and arguments, in lower case and without aliases or needless spaces.

    For example, `Resize: 400 × 300:fill:centre` gives `resize`, `400x300`, `fill` and `center`.
    """
    text = step.lower().replace("×", "x")
    text = _SPACED_SIGN.sub(r"\1", text)
    words = (word.strip() for word in text.split(":"))
    return [ALIASES.get(word, word) for word in words]


def within(number: int, what: str, minimum: int, maximum: int) -> int:
    """Returns the number if it is in the range. Otherwise raises InvalidProcessing, which calls the number `what`."""
    if not minimum <= number <= maximum:
        raise InvalidProcessing(f"{what} must be from {minimum} to {maximum}.")
    return number


def read_box(text: str) -> tuple[int | None, int | None]:
    """Returns the width and height in `W`, `xH` or `WxH`.

    Both are None for any other text.
    """
    box = _BOX.fullmatch(text)
    if box is None:
        return None, None
    width = within(int(box["width"]), "the width", 1, MAX_KEPT_SIDE) if box["width"] else None
    height = within(int(box["height"]), "the height", 1, MAX_KEPT_SIDE) if box["height"] else None
    return width, height


def read_pixels(arguments: list[str], what: str, minimum: int, maximum: int) -> list[int]:
    """Returns the arguments as whole numbers, or an empty list if any argument is something else."""
    if not all(re.fullmatch("[0-9]{1,9}", argument) for argument in arguments):
        return []
    return [within(int(argument), what, minimum, maximum) for argument in arguments]


def four_sides(values: list[int]) -> tuple[int, ...]:
    """Completes one to four margins or radii as CSS does: `[10, 20]` gives `(10, 20, 10, 20)`."""
    match values:
        case [all_sides]:
            return all_sides, all_sides, all_sides, all_sides
        case [vertical, horizontal]:
            return vertical, horizontal, vertical, horizontal
        case [top, horizontal, bottom]:
            return top, horizontal, bottom, horizontal
    return tuple(values)


def read_decimal(text: str, what: str, minimum: str, maximum: str) -> Decimal:
    """Reads a number with up to three decimals. It may have a sign only if `minimum` is negative."""
    has_allowed_sign = minimum.startswith("-") and text.startswith(("-", "+"))
    digits = text[1:] if has_allowed_sign else text
    if not _DECIMAL.fullmatch(digits) or not Decimal(minimum) <= Decimal(text) <= Decimal(maximum):
        raise InvalidProcessing(f"takes {what} from {minimum} to {maximum}, with up to three decimals.")
    return _canonical_decimal(text)


def _canonical_decimal(text: str) -> Decimal:
    return Decimal(plain(Decimal(text)))


def read_id(text: str) -> UUID | None:
    """Returns the UUID in a text, with or without hyphens, or None if the text isn't one."""
    return UUID(text) if re.fullmatch("[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}", text) else None


def read_position(text: str, after: str) -> Point:
    """Reads a position such as `top` or `0.3x0.7`. An error's message says that it was expected `after` that word."""
    if text in POSITIONS:
        return POSITIONS[text]
    point = _POINT.fullmatch(text)
    if point is None:
        raise InvalidProcessing(
            f"after {after} may come {', '.join(POSITIONS)}, or a point from 0x0 (top left) to 1x1 (bottom right), "
            "as in 0.3x0.7."
        )
    return _canonical_decimal(point["x"]), _canonical_decimal(point["y"])


def read_focus(text: str) -> Point | None:
    """Returns the position after `fill`, or None for `auto`."""
    if text == "auto":
        return None
    try:
        return read_position(text, "fill")
    except InvalidProcessing as error:
        raise InvalidProcessing(
            f"{error.detail} Or use auto, which finds the subject, face, faces, or focus for the image's own point."
        ) from None


def position_text(point: Point) -> str:
    """Returns the point's name, such as `top`, or else its numbers, such as `0.3x0.7`."""
    return _POSITION_NAMES.get(point) or "x".join(map(plain, point))


def plain(number: Decimal) -> str:
    """Returns the number without an exponent, a plus sign or trailing zeros."""
    text = f"{number or Decimal(0):f}"  # -0 is 0
    return text.rstrip("0").rstrip(".") if "." in text else text


def whole_pixels(length: Fraction) -> int:
    """Returns a side after scaling: rounded half up, and at least 1."""
    return max(1, int(length + Fraction(1, 2)))


def printable(text: str, max_characters: int = 40) -> str:
    """Returns the start of a client's text for an error message, with `?` for each unprintable character."""
    return "".join(char if char.isprintable() else "?" for char in text[:max_characters])


def coded(text: str) -> str:
    """Returns the coded word for a text: `a|b` gives `~YXxi`.

    Invalid Unicode is encoded too, so that `read_text` can refuse it later with an error that names the step.
    """
    return "~" + to_base64url(text.encode(errors="surrogatepass"))


def encode_quoted_texts(processing: str) -> str:
    """Returns the processing with a coded word for each quoted argument.

    A quote that doesn't enclose a whole argument is left in place, and `read_text` refuses it later.
    """
    if '"' not in processing:
        return processing
    return _QUOTED.sub(lambda found: found["lead"] + coded(found["text"].replace('""', '"')), processing)


def read_text(word: str) -> str:
    """Returns the text that an argument stands for: `~YXxi` gives `a|b`, and a plain `Sale` stays as it is.

    Raises InvalidProcessing, whose message is meant to follow the step's name.
    """
    # `encode_quoted_texts` turns a="b" into a=~Yg, so `=~` shows that there was a quote in the middle of the word.
    if '"' in word or "=~" in word:
        raise InvalidProcessing(f"has a quote that isn't closed, or that is in the middle of a word. {_QUOTING_ADVICE}")
    if not word.startswith("~"):
        word = coded(word)
    base64 = word.removeprefix("~")
    has_impossible_length = len(base64) % 4 == 1
    if not _CODED.fullmatch(word) or has_impossible_length:
        raise InvalidProcessing(
            "after ~ comes UTF-8 in base64url, without padding. Put a text that begins with ~ in quotes."
        )
    with suppress(UnicodeDecodeError):
        text = urlsafe_b64decode(base64 + "==").decode()
        # base64 ignores spare bits, so several words decode to the same text. Only the canonical word is accepted.
        if coded(text) == word:
            return text
    raise InvalidProcessing("the text isn't valid UTF-8. If it begins with ~, put it in quotes.")


def decode_quoted_texts(step: str) -> str:
    """Returns a step with quoted texts in place of its coded words, for an error message."""

    def quoted(found: re.Match[str]) -> str:
        try:
            return '"' + read_text(found[0]).replace('"', '""') + '"'
        except InvalidProcessing:
            return found[0]

    return _CODED.sub(quoted, step)

"""Reads a query in imgix's syntax, such as `w=400&fit=crop&bg=80ff0000`, into numbers, words and colours.

Names are case-insensitive, and an alias is replaced by its *standard name* (see names.py). A name that ends in `64` has
its value in base64: `txt64=SGk` means `txt=Hi`.
"""

import re
from base64 import b64decode
from collections.abc import Collection
from fractions import Fraction
from urllib.parse import unquote, unquote_plus

from common.errors import InvalidParameter, UnsupportedOptions
from gateway.dialects.colour_names import digits_of
from gateway.dialects.imgix.names import ALIASES, is_known, is_off, is_placeholder
from gateway.dialects.imgix.times import time_in
from gateway.dialects.values import number_in, on_white

MAX_QUERY = 8_192
MAX_PARAMETERS = 100

# RGB, ARGB, RRGGBB or AARRGGBB, where A is the opacity.
_COLOUR = re.compile(r"#?([0-9a-f]{3,4}|[0-9a-f]{6}|[0-9a-f]{8})")
# `&amp;`, also repeated as in `&amp;amp;`, or with its semicolon percent-encoded.
_ESCAPED_AMPERSAND = re.compile(r"&(?:amp(?:;|%3B))+", re.IGNORECASE)
# A text may have any `?` of its own, and the others may hold an address with a whole query.
_WITH_OWN_QUESTION_MARKS = ("txt", "mark", "blend", "steps")


class Query:
    """The decoded parameters of a query, by their standard names.

    `unread` holds the parameters that haven't been read yet. Each method that reads a parameter removes it from
    `unread`, treats an empty value as missing, and raises InvalidParameter for a wrong value. What is left at the end
    is therefore what this service doesn't support.

    If a name is repeated, its last value counts. Only the values of `auto` add up. A time such as `t=1736089200` is
    no parameter.
    """

    def __init__(self, query: str) -> None:
        pairs = with_plain_separators(query[:MAX_QUERY]).split("&")
        if len(query) > MAX_QUERY or len(pairs) > MAX_PARAMETERS:
            raise InvalidParameter("query", f"may have {MAX_QUERY} characters and {MAX_PARAMETERS} parameters")
        self.unread: dict[str, str] = {}
        for pair in pairs:
            if time_in(pair):
                continue
            name, value = decoded_pair(pair)
            if is_placeholder(name, value):  # such as `w=undefined`, from a script's unset variable
                continue
            if name == "auto" and name in self.unread:
                value = f"{self.unread[name]},{value}"
            self.unread[name] = value

    def add_defaults(self, defaults: str, *, is_signed: bool) -> None:
        """Adds the source's default parameters. The URL's own values win, even if they are empty."""
        default_values = Query(defaults).unread
        self.unread = default_values | self.unread
        if not is_signed and "mark" in default_values:
            # An unsigned URL must not replace, move or shrink the source's watermark. So no watermark is read from
            # this query, and the source's is added later, from the defaults alone.
            self.unread["mark"] = ""

    @property
    def dpr(self) -> Fraction:
        """The device pixel ratio, which multiplies lengths in pixels. It is 1 if `dpr` is missing or not a number.

        `dpr` stays in `unread`, because `read_layout` reads it later and refuses an invalid value.
        """
        return number_in(self.unread.get("dpr", "").lower()) or Fraction(1)

    def text(self, name: str) -> str:
        """Returns the value, or an empty string if the parameter is missing."""
        return self.unread.pop(name, "")

    def words(self, name: str) -> list[str]:
        """Returns the items of a list with commas, in lower case."""
        items = map(str.strip, self.text(name).lower().split(","))
        return [item for item in items if item]

    def take_if_one_of(self, name: str, words: Collection[str] = ("1", "true")) -> bool:
        """Reads the parameter only if its value is one of the words, and returns whether it was.

        Any other value stays in `unread`, where it is later reported as ignored or unsupported.
        """
        if self.unread.get(name, "").lower() not in words:
            return False
        return bool(self.text(name))

    def text_unless_off(self, name: str) -> str:
        """Returns the value in lower case, or an empty string for a value such as `0`, `false` or `undefined`."""
        value = self.text(name).lower()
        return "" if is_off(value) else value

    def flag(self, name: str) -> bool:
        """Reads a parameter that is true or false. A missing parameter is false."""
        value = self.text_unless_off(name)
        if value not in ("", "1", "true"):
            raise InvalidParameter(name, f"takes true or false, as in {name}=true")
        return bool(value)

    def choice(self, name: str, allowed: Collection[str]) -> str:
        """Returns one of the allowed words, or an empty string if the parameter is missing."""
        word = self.text(name).lower()
        if word and word not in allowed:
            raise InvalidParameter(name, f"takes one of {', '.join(allowed)}")
        return word

    def number(self, name: str, minimum: int, maximum: int, example: str) -> Fraction | None:
        """Returns a number within the limits. `example` is a valid value for the error's message."""
        text = self.text(name).lower()
        if not text:
            return None
        number = number_in(text)
        if number is None or not minimum <= number <= maximum:
            raise InvalidParameter(name, f"takes a number from {minimum} to {maximum}, as in {name}={example}")
        return number

    def colour(self, name: str) -> str | None:
        """Returns an opaque colour as RRGGBB, mixing a translucent one with white. None if missing or transparent."""
        rgba = self.rgba(name)
        return on_white(rgba) if rgba else None

    def rgba(self, name: str) -> str | None:
        """Returns a colour as RRGGBBAA."""
        text = self.text(name)
        return self.read_rgba(name, text) if text else None

    @staticmethod
    def read_rgba(name: str, text: str) -> str:
        """Converts a colour of the parameter `name` to RRGGBBAA. imgix puts the opacity first: `8f00` is ff000088."""
        text = text.lower()
        if text == "transparent":
            return "00000000"
        if text in ("imgixblue", "imgixorange"):
            raise UnsupportedOptions([f"{name}={text}"], advice="Give the colour in hexadecimal digits")
        found = _COLOUR.fullmatch(digits_of(text))
        if not found:
            raise InvalidParameter(
                name, f"takes a colour's name, or RGB, ARGB, RRGGBB or AARRGGBB, as in {name}=white or {name}=ff8800"
            )

        digits = found[1]
        if len(digits) <= 4:
            digits = "".join(digit * 2 for digit in digits)
        rgb = digits[-6:]
        alpha = digits[:-6] or "ff"
        return rgb + alpha


def unescaped(query: str) -> str:
    """Replaces `&amp;` with `&`. Browsers send `&amp;` when a page's template has HTML-escaped a URL twice."""
    return _ESCAPED_AMPERSAND.sub("&", query)


def with_plain_separators(query: str) -> str:
    """Replaces `&amp;` and a second `?` with `&`. Scripts append `?1736089200` to a URL that has a query already."""
    query = unescaped(query)
    if "?" not in query:
        return query
    return "&".join(_split_at_question_marks(pair) for pair in query.split("&"))


def _split_at_question_marks(pair: str) -> str:
    """Replaces each `?` with `&`, unless it belongs to a value, as in `txt=Why?` or `mark=get.php?w=7`."""
    first, *pieces = pair.split("?")
    written = [first]
    name = _name_with_value(first)
    for piece in pieces:
        is_in_file_name = name == "dl" and not _begins_parameter(piece)
        if is_in_file_name or name in _WITH_OWN_QUESTION_MARKS:
            written.append(f"?{piece}")
        else:
            written.append(f"&{piece}")
            name = _name_with_value(piece)
    return "".join(written)


def _name_with_value(pair: str) -> str:
    """Returns the standard name of `name=value`. A time, and a name without `=`, give an empty string."""
    return decoded_pair(pair)[0] if "=" in pair and not time_in(pair) else ""


def _begins_parameter(text: str) -> bool:
    return bool(time_in(text)) or is_known(_name_with_value(text))


def decoded_pair(pair: str) -> tuple[str, str]:
    """Returns the standard name and the value of `name=value`."""
    encoded_name, _, encoded = pair.partition("=")
    name = unquote_plus(encoded_name).strip().lower()
    # A plus usually means a space, but in `steps` it is a part of the syntax, as in `crop:100x100+10+20`.
    value = unquote(encoded) if name == "steps" else unquote_plus(encoded)
    if name.endswith("64"):
        name = name.removesuffix("64")
        value = _from_base64(value)
    return ALIASES.get(name, name), value.strip()


def _from_base64(value: str) -> str:
    """Decodes a value that is written in base64.

    Invalid base64 gives U+FFFD and no error, because the parameter may not be imgix's at all, as in `session64=…`.
    If the parameter is imgix's, that character fails later like any other wrong value.
    """
    digits = value.replace(" ", "+").rstrip("=")
    try:
        return b64decode(digits + "=" * (-len(digits) % 4), altchars="-_", validate=True).decode()
    except ValueError:
        return "\N{REPLACEMENT CHARACTER}"


def all_parameters(query: str) -> dict[str, str]:
    """Returns the decoded value of every parameter, by its standard name. Empty values are included."""
    return Query(query).unread

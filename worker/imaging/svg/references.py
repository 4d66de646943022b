"""Removes the references to other files from CSS.

That covers style sheets, `style` attributes, and the values of other attributes.
"""

import re
from collections.abc import Callable, Iterator
from typing import Any

import tinycss2
from tinycss2.ast import URLToken, WhitespaceToken
from tinycss2.serializer import serialize_string_value

from common.errors import TooLarge, UnsupportedMedia

Inline = Callable[[str], str | None]
"""Returns the `data:` URL that takes the place of the given URL, or None if it can't stay."""

NOWHERE = "url(#no-such-file)"
"""Takes the place of a reference to a file, so that a fallback after it applies."""

_MAX_CHARACTERS = 2_000_000
_MAX_DEPTH = 50
# These take a plain string for an address.
_LOADING = ("image", "image-set", "-webkit-image-set", "src")
# CSS without any of these names no file and has no comment. Most is like that, and needn't be parsed.
_SUSPECT = re.compile(r"(?:url(?!\(#[\w.-]++\))|image|image-set|src)\(|[@\\]|/\*", re.IGNORECASE)
_PLAIN = re.compile(r"""[^\x00-\x20\x7f"'()*\\]+""")
_PAYLOAD = re.compile(r"(?<=;base64,)[A-Za-z0-9+/=]{16,}+")
_PAYLOAD_NUMBER = re.compile(r"(?<=;base64,)_\d+_")
# An escape can stand for characters that XML doesn't allow.
_NOT_IN_XML = re.compile(r"[\x00-\x08\x0b\x0e-\x1f\ud800-\udfff\ufffe\uffff]")
_ESCAPE = re.compile(r"\\.")
# An HTML parser leaves `&lt;` in a style sheet as it is. Its semicolon would end the name, and the rest could be
# `url(`.
_MARKUP = {r"\&": r"\26 ", r"\<": r"\3c ", r"\>": r"\3e "}


def without_references(css: str, inline: Inline) -> str:
    """Returns the CSS without comments and imports.

    Its URLs are fragments, or come from `inline`.

    Raises TooLarge or UnsupportedMedia.
    """
    if not _SUSPECT.search(css):
        return css
    # tinycss2 would take seconds for a photo, so a number takes its place.
    payloads: dict[str, str] = {}

    def set_aside(payload: re.Match[str]) -> str:
        number = f"_{len(payloads)}_"
        payloads[number] = payload[0]
        return number

    def inline_whole(url: str) -> str | None:
        return inline(_PAYLOAD_NUMBER.sub(lambda number: payloads.pop(number[0], ""), url))

    css = _PAYLOAD.sub(set_aside, css)
    if len(css) > _MAX_CHARACTERS:
        raise TooLarge(f"A style sheet in the SVG has more than {_MAX_CHARACTERS} characters. Remove the unused rules.")
    try:
        tokens = tinycss2.parse_component_value_list(css)
    except ValueError as error:
        raise UnsupportedMedia(
            "The SVG's CSS has a number or a name that can't be read. Export the SVG again."
        ) from error
    text = tinycss2.serialize(_filtered(tokens, inline_whole, 0))
    return _NOT_IN_XML.sub("\ufffd", _ESCAPE.sub(lambda escape: _MARKUP.get(escape[0], escape[0]), text))


def _filtered(tokens: list[Any], inline: Inline, depth: int) -> Iterator[Any]:
    if depth > _MAX_DEPTH:
        raise TooLarge(f"The SVG's CSS is nested more than {_MAX_DEPTH} levels deep. Simplify it.")
    rule = ""
    for token in tokens:
        if token.type == "at-keyword" and rule != "import":
            rule = token.lower_value
        if token.type == "comment" or rule == "import":
            yield WhitespaceToken(0, 0, " ")
        elif token.type == "url" or (token.type == "function" and token.lower_name in ("url", *_LOADING)):
            url = _url_of(token)
            # A namespace's URL is only a name.
            yield URLToken(0, 0, url, _quoted(url) if rule == "namespace" else _reference(url, inline))
        else:
            if token.type == "function":
                token.arguments = list(_filtered(token.arguments, inline, depth + 1))
            elif token.type.endswith(" block"):
                token.content = list(_filtered(token.content, inline, depth + 1))
            yield token
        if token.type == "{} block" or (token.type == "literal" and token.value == ";"):
            rule = ""


def _url_of(token: Any) -> str:
    if token.type == "url":
        return str(token.value)
    return next(
        (each.value.strip() for each in token.arguments if each.type == "string" and token.lower_name == "url"), ""
    )


def _reference(url: str, inline: Inline) -> str:
    if url.startswith("#"):
        return f"url({url if _PLAIN.fullmatch(url) else _quoted(url)})"
    data_url = inline(_NOT_IN_XML.sub("\ufffd", url))
    return f"url({data_url})" if data_url else NOWHERE


def _quoted(text: str) -> str:
    return f'"{serialize_string_value(text)}"'

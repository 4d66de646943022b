"""Reads one cell of a list: its text, its URLs or its tags.

A cell may hold several values. Exports write them in three ways:

    https://a.example/1.jpg, https://a.example/2.jpg            with separators
    ["https://a.example/1.jpg", "https://a.example/2.jpg"]      in brackets, as JSON, Python or PostgreSQL do
    front.jpg (https://a.example/1.jpg)                         with names, as Airtable and Markdown do
"""

import json
import re
import unicodedata
from typing import NamedTuple
from urllib.parse import unquote

from common.domain.images.protecting_fields import standard_name
from common.formats import EXTENSIONS

# In `https://me:secret@a.example/b.jpg?v=1#top`, `location` is `a.example/b.jpg?v=1` and `path` is `/b.jpg`. No group
# has the credentials or the fragment, so they can't end up in a key.
URL = re.compile(r"(?P<scheme>https?://)(?:[^/?#]*@)?(?P<location>[^/?#\s]+(?P<path>[^?#]*)[^#]*)", re.IGNORECASE)
EXTENSION = rf"\.(?:{'|'.join(EXTENSIONS)})"
PICTURE_NAME = re.compile(rf"{EXTENSION}\b", re.IGNORECASE)
# Unicode normalization can take quadratic time, so `composed` leaves longer texts alone. Such a text is too long for
# a key, a tag or metadata anyway.
LONGEST_COMPOSED = 8192
# This many characters are enough to tell whether a URL's query holds another URL.
_URL_HEAD_CHARACTERS = 2000
_COLUMN_ALIASES = {"urls": "url", "tag": "tags"}

_SEPARATORS = r"""[\s,;|"']"""
# A whole run of separators before another URL, such as `, ` in `https://a.example/1.jpg, https://a.example/2.jpg`.
NEXT_URL = re.compile(rf"(?<!{_SEPARATORS})({_SEPARATORS}++)(?=https?://)", re.IGNORECASE)
# A separator and a picture's name, such as ", b.jpg".
_NEXT_NAME = re.compile(rf"(?:[,;|][ /]|\n)[^=,;|\n]*{EXTENSION}\b", re.IGNORECASE)

# A text in double or single quotes, with backslash escapes.
_QUOTED_ITEM = r""""(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+'"""
# An item without quotes, such as `red` in PostgreSQL's `{red,sale}`.
_UNQUOTED_ITEM = r"""[^\s,;"'\[\]{}][^,;"\[\]{}]*+"""
# One item of a list in brackets, and the separators after it. Python 2 writes a u before the quote.
_ITEM = re.compile(rf"(?:u?(?P<quoted>{_QUOTED_ITEM})|(?P<bare>{_UNQUOTED_ITEM}))[\s,;]*+", re.DOTALL)
_FIRST_ITEM_IS_QUOTED = re.compile(r"""[\s\[{]*u?["']""")
# How JSON writes the characters that Python escapes differently.
_JSON_ESCAPES = {"\\'": "'", '"': '\\"', "\\x": "\\u00"}

# The parentheses in `name (URL)` and `[name](URL)`.
_OPENS_URL = re.compile(r"(?<![^\s\]])\((?=https?://)", re.IGNORECASE)
_CLOSES_URL = re.compile(r"\)(?:[\s,;|]++|$)")


class ListedFile(NamedTuple):
    """A URL in a cell, with the file's name if the cell gives one."""

    url: str
    name: str = ""


def files_in(cell: str) -> list[ListedFile]:
    """Returns the files that a cell lists. Their URLs aren't validated."""
    return _named_files(cell) or [ListedFile(url) for url in _urls_in(cell)]


def _named_files(cell: str) -> list[ListedFile]:
    """Reads Airtable's `name (URL)` and Markdown's `[name](URL)`.

    Returns an empty list unless the whole cell is written in that way.
    """
    name, *parts = _OPENS_URL.split(cell)
    files = []
    # Each part has a URL, its closing parenthesis, and then the name of the next file.
    for part in parts:
        end = _CLOSES_URL.search(part)
        if not end or "://" in name:
            return []
        if name.endswith("]"):
            name = name.removeprefix("!").removeprefix("[").removesuffix("]")
        files.append(ListedFile(part[: end.start()], trimmed(name)))
        name = part[end.end() :]
    has_trailing_text = bool(name)
    return [] if has_trailing_text else files


def _urls_in(cell: str) -> list[str]:
    """Splits a cell into URLs. A damaged list in brackets stays whole, so that the caller reports a wrong URL."""
    try:
        items = _bracketed_items(cell)
    except ValueError:
        return [cell]
    if items is None:
        return _split_urls(cell)
    return [url for item in items for url in _split_urls(item)]


def has_second_filename(url: re.Match[str]) -> bool:
    """Returns whether a picture's URL is followed by another picture's name, as in `a.jpg?v=1, b.jpg`.

    A server would take the second name for part of the query, so the second picture would be lost without an error.
    """
    if not PICTURE_NAME.search(url["path"]):
        return False
    return _NEXT_NAME.search(url.string, url.end("path")) is not None


def filename_in(url: re.Match[str]) -> str:
    """Returns the last segment of a URL's path, or "picture" if that is empty."""
    _, _, name = url["path"].rpartition("/")
    return unquote(name) or "picture"


def tags_in(cell: str, separators: str = r"[,;|\n]") -> tuple[str, ...]:
    """Returns the tags in a cell.

    Raises ValueError for a list in brackets that can't be read.
    """
    items = _bracketed_items(cell)
    if items is None:
        items = re.split(separators, cell)
    # No-break spaces become plain spaces, because a user who searches for the tag would type plain ones.
    tags = [trimmed(composed(item).replace("\N{NO-BREAK SPACE}", " ")) for item in items]
    return tuple(tag for tag in tags if tag)


def column_name(cell: str) -> str:
    """Returns the standard form of a header's cell: lower case, with single spaces."""
    name = " ".join(composed(trimmed(cell)).lower().split())
    return _COLUMN_ALIASES.get(name) or standard_name(name)


def trimmed(cell: str) -> str:
    """Strips whitespace, zero-width spaces and the end-of-file mark of DOS from both ends."""
    return cell.strip().strip("\u200b\ufeff\x1a").strip()


def composed(text: str) -> str:
    """Returns the text in Unicode's composed form, NFC."""
    return unicodedata.normalize("NFC", text) if len(text) <= LONGEST_COMPOSED else text


def _split_urls(text: str) -> list[str]:
    """Splits a text at the separators that a URL follows. Any other comma is part of its URL.

    For example, `https://a.example/w_1,h_2/a.jpg,https://a.example/b.jpg` is split at its second comma only.
    """
    first, *rest = NEXT_URL.split(text)
    separators = rest[::2]
    later_urls = rest[1::2]
    pieces_by_url = [[first]]
    for separator, url in zip(separators, later_urls, strict=True):
        current = pieces_by_url[-1]
        if _continues_query(current[0], separator, url):
            current.extend((separator, url))
        else:
            pieces_by_url.append([url])

    urls = ["".join(pieces) for pieces in pieces_by_url]
    if len(urls) > 1:
        urls = [url.strip(',;|"') for url in urls]
    return [url for url in urls if url]


def _continues_query(url: str, separator: str, next_url: str) -> bool:
    """Returns whether `next_url` belongs to the query of `url`, rather than being a file of its own.

    An example is `https://proxy.example/?urls=https://a.example/1.jpg,https://a.example/2.jpg`: the query holds a URL
    already, and the next URL has a different host than the proxy.
    """
    if len(separator) > 1 or separator.isspace():
        return False
    head = url[:_URL_HEAD_CHARACTERS]
    _, _, query = head.partition("?")
    return "://" in query and _scheme_and_host(head) != _scheme_and_host(next_url)


def _scheme_and_host(url: str) -> list[str]:
    return url.split("/", 3)[:3]


def _bracketed_items(cell: str) -> list[str] | None:
    """Reads a list as Python, JSON or PostgreSQL write it.

    Returns None for other text, such as `[draft]` or `[a], [b]`. Raises ValueError for a damaged list.
    """
    if not cell.startswith(("[", "{", "('", '("')):
        return None
    inside = cell[1:-1].strip()
    # Without quotes or separators, as in `[draft]`, the brackets are part of an ordinary text.
    is_closed = cell[0] + cell[-1] in ("[]", "{}", "()")
    if is_closed and _is_unquoted_list(inside):
        return _read_items(inside)
    if not _FIRST_ITEM_IS_QUOTED.match(inside):
        return None
    if not is_closed:
        raise ValueError("the list isn't closed")
    return _read_items(inside)


def _read_items(inside: str) -> list[str]:
    """Returns the items that stand between a list's brackets. Raises ValueError."""
    items = []
    position = 0
    while position < len(inside):
        item = _ITEM.match(inside, position)
        # A colon after an item means that the cell holds a dictionary.
        if item is None or inside.startswith(":", item.end()):
            raise ValueError("the text isn't a flat list")
        text = _parse_string_literal(item["quoted"]) if item["quoted"] else item["bare"]
        items.append(trimmed(text))
        position = item.end()
    return items


def _is_unquoted_list(inside: str) -> bool:
    """Returns whether the text between brackets is a list even without quotes: empty, several items, or a URL."""
    if not inside:
        return True
    has_brackets = re.search(r"[\[\]{}]", inside) is not None
    return not has_brackets and re.search("[,;]|://", inside) is not None


def _parse_string_literal(quoted: str) -> str:
    """Returns the value of a string literal of Python or JSON. Raises ValueError."""
    as_json = re.sub(r'\\.|"', lambda found: _JSON_ESCAPES.get(found[0], found[0]), quoted[1:-1])
    text: str = json.loads(f'"{as_json}"', strict=False)
    # The round trip rejects half a surrogate pair, which JSON can spell and UTF-8 can't: `encode` raises a ValueError.
    return text.encode().decode()

"""Checks labels, keys and searches, and brings them into the form in which they are compared.

*Labels* are what an owner says about an image, such as its tags and metadata. A *key* is an image's own name, such as
`products/42.jpg`.

Every check raises InvalidParameter.
"""

import json
import re
import unicodedata
from collections.abc import Iterable
from typing import Any

from common.domain.images.window import Window
from common.domain.times import checked_time
from common.errors import InvalidParameter

MAX_TAGS = 20
LONGEST_TAG = 64
MAX_METADATA_BYTES = 4096
MAX_METADATA_LEVELS = 8
LONGEST_KEY = 512
LONGEST_SEARCH = 255
MAX_WORDS = 16
_QUOTES = '"“”„«»「」『』'
# The commas, semicolons, full stops and marks of Chinese, Japanese and Arabic, which need no space after them.
_SEPARATORS = "\u3001\u3002\uff01\uff0c\uff1a\uff1b\uff1f\uff61\uff64\u060c\u061b\u061f"
_BEFORE_WORD = f"{_QUOTES},;¿¡ "
_AFTER_WORD = f"{_QUOTES},;.?!:…\uff0e\u0964\u06d4 "
_IN_WORD = rf"[^\s{_SEPARATORS}]"
_PHRASE_OR_WORD = re.compile(rf"[{_QUOTES}][^{_QUOTES}]+[{_QUOTES}][,;.?!:…]*(?!{_IN_WORD})|{_IN_WORD}+")
# Unicode's normal form NFC composes at most this many characters into one.
_MAX_COMPOSED = 4
# `str.lower` can spell these letters in a second way: İ becomes an i with a combining dot, and Σ becomes ς at the end
# of a word. A search must treat both spellings as the same letter.
OTHER_LOWER_CASE = {"i": "i\u0307", "σ": "ς"}
_TAG_RULE = f"a tag must have 1 to {LONGEST_TAG} characters, and no control characters"
# Control characters, and halves of surrogate pairs, which JSON can spell and UTF-8 can't.
_FORBIDDEN_CHARACTER = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
_OBJECT_RULE = 'must be a JSON object, such as {"product": 4711}'


def folded(text: str) -> str:
    """Returns the text in lower case and NFC.

    Limit its length first: NFC takes quadratic time for a run of combining marks.
    """
    return unicodedata.normalize("NFC", text.lower())


def compared_name(name: str) -> str:
    """Returns the form in which file names are searched.

    The form is upper case, because there σ and ς, ß and ss, or ı and i don't differ: `Straße` gives `STRASSE`.
    """
    return folded(name).upper().replace("I\u0307", "I")


def compared_tag(tag: str) -> str:
    """Returns the form in which checked tags are compared, with one spelling for each letter of OTHER_LOWER_CASE."""
    for letter, other in OTHER_LOWER_CASE.items():
        tag = tag.replace(other, letter)
    return tag


def checked_tags(raw_tags: Iterable[str], field: str = "tags") -> tuple[str, ...]:
    """Returns the tags trimmed and folded, each once, in their order. `field` is their name in an error."""
    tags = tuple(dict.fromkeys(_checked_tag(tag.strip(), field) for tag in raw_tags))
    if len(tags) > MAX_TAGS:
        raise InvalidParameter(field, f"an image may have {MAX_TAGS} tags, and these are {len(tags)}")
    return tags


def _checked_tag(text: str, field: str) -> str:
    # Folding a long text is slow, so first refuse a text that couldn't shrink to a valid length.
    if len(text) > _MAX_COMPOSED * LONGEST_TAG:
        raise InvalidParameter(field, _TAG_RULE)
    tag = folded(text)
    if not 1 <= len(tag) <= LONGEST_TAG or _FORBIDDEN_CHARACTER.search(tag):
        raise InvalidParameter(field, _TAG_RULE)
    return tag


def checked_key(key: str | None, field: str = "key") -> str | None:
    """Returns a valid key unchanged, or None for an empty one. `field` is the key's name in an error."""
    if key and (len(key) > LONGEST_KEY or _FORBIDDEN_CHARACTER.search(key)):
        raise InvalidParameter(field, f"may have {LONGEST_KEY} characters, and no control characters")
    return key or None


def checked_window(public_from: str | None, public_until: str | None) -> Window:
    """Reads a window from the texts of its edges. None leaves that side open."""
    window = Window(checked_time(public_from, "public_from"), checked_time(public_until, "public_until"))
    check_window(window)
    return window


def checked_words(search: str) -> tuple[str, ...]:
    """Splits a search at white space and _SEPARATORS, and returns its words, each once.

    Words in quotes stay together as one. Quotes and commas around a word don't belong to it, and neither does the
    end of a sentence. A search that has only such signs looks for them.
    """
    if len(search) > LONGEST_SEARCH:
        raise InvalidParameter("q", f"may have {LONGEST_SEARCH} characters")
    given = (" ".join(each.split()) for each in _PHRASE_OR_WORD.findall(search) or search.split())
    words = tuple(dict.fromkeys(each.lstrip(_BEFORE_WORD).rstrip(_AFTER_WORD) or each for each in given))
    if len(words) > MAX_WORDS or any(map(_FORBIDDEN_CHARACTER.search, words)):
        raise InvalidParameter("q", f"may have {MAX_WORDS} words, and no control characters")
    return words


def parsed_metadata(text: str) -> dict[str, Any]:
    """Reads and checks metadata that is still JSON text. An empty text means no metadata."""
    if not text.strip():
        return {}
    try:
        value = json.loads(text)
    except ValueError, RecursionError:
        raise InvalidParameter("metadata", _OBJECT_RULE) from None
    if value is None:  # `checked_metadata` would take the text `null` for no metadata
        raise InvalidParameter("metadata", _OBJECT_RULE)
    return checked_metadata(value)


def checked_metadata(value: object) -> dict[str, Any]:
    """Returns metadata that was read from JSON, after checking its type, depth and size.

    None means no metadata. The size counts in bytes of `compact` JSON.
    """
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise InvalidParameter("metadata", _OBJECT_RULE)
    if _is_nested_deeper(value, MAX_METADATA_LEVELS):
        raise InvalidParameter("metadata", f"may have {MAX_METADATA_LEVELS} levels of objects and arrays")
    try:
        size = len(compact(value).encode())
    except ValueError:
        raise InvalidParameter("metadata", "may only have finite numbers and valid Unicode text") from None
    if size > MAX_METADATA_BYTES:
        raise InvalidParameter("metadata", f"may have {MAX_METADATA_BYTES} bytes as JSON, and would have {size}")
    return value


def compact(value: object) -> str:
    """Returns JSON without spaces or needless escapes."""
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))


def _is_nested_deeper(value: object, levels: int) -> bool:
    """Whether a JSON value nests objects and arrays more than so many levels deep."""
    if not isinstance(value, dict | list):
        return False
    if levels == 0:
        return True
    members = value.values() if isinstance(value, dict) else value
    return any(_is_nested_deeper(member, levels - 1) for member in members)


def check_window(window: Window) -> None:
    """Raises InvalidParameter unless the window ends after it starts."""
    start, end = window
    if start and end and end <= start:
        raise InvalidParameter(
            "public_until",
            f"must be after public_from, which is {start.isoformat()}. Change one of the two times",
            code="ends-before-start",
        )

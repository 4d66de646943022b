"""The conditions that find text in an image's names and texts, compared as `compared_name` or `searched_form`.

search_index.py can't narrow every search, so their cost for each row matters. A change of either form needs a migration
of `image_texts`. Text in ASCII takes a shorter way: normalizing is slow on PostgreSQL, and on SQLite it calls Python,
which takes the interpreter's lock from the event loop.
"""

import re
from collections import defaultdict
from collections.abc import Sequence
from functools import cache

from sqlalchemy import (
    JSON,
    ColumnElement,
    LargeBinary,
    Text,
    all_,
    and_,
    case,
    cast,
    false,
    func,
    literal,
    literal_column,
    select,
)
from sqlalchemy.dialects.postgresql import ARRAY

from common.adapters.sql.images.listing.paging import written_out
from common.adapters.sql.images.tables import IMAGES
from common.domain.images.label_checks import compared_name
from common.domain.images.search_text import ACCENTS, ACUTE, REPLACED, searched_form, searched_words, stacked_marks

_C = IMAGES.c
# Common characters whose searched form doesn't depend on their neighbours, as ranges of a regular expression.
_ALPHABETS = (
    r"\x01-\u02ff\u1e00-\u1eff"  # Latin
    r"\u0388-\u03ce\u0386\u0400-\u0482\u048a-\u052f\u05d0-\u05ea\u0620-\u064a"  # Greek, Cyrillic, Hebrew, Arabic
    r"\u3000-\u3029\u3041-\u3096\u30a0-\u30ff\u2010-\u20bf"  # Japanese, punctuation, currencies
)
_UNCHANGED = r"\u4e00-\u9fff\uac00-\ud7a3\U0001f300-\U0001faff"  # Chinese, Korean, emoji
# An image in the trash is found by the key that it gets back.
_ANY_KEY = func.coalesce(_C.key, _C.trashed_key)


def name_contains(name: str, *, is_postgres: bool) -> ColumnElement[bool]:
    return _compared(_C.filename, is_postgres=is_postgres).contains(compared_name(name), autoescape=True)


def has_words(words: Sequence[str], *, is_postgres: bool) -> ColumnElement[bool]:
    """Returns the condition for `ListFilter.words`.

    Parsing JSON is slow, so it is only done for rows whose stored text may contain the words.
    """
    words = [" ".join(searched_words(word)) for word in words]
    searched = _joined(_C.filename, _ANY_KEY, _tags(), _alt(is_postgres=is_postgres), _C.embedded)
    metadata: ColumnElement[str] = _C.metadata_json
    if not is_postgres:
        # Reading its JSON costs less than passing all of it to Python.
        metadata = case((~_is_ascii(metadata, is_postgres=False), _alt(is_postgres=False)), else_=metadata)
    stored = _joined(_C.filename, _ANY_KEY, _C.tags, metadata, _C.embedded)
    contains = _contains_on_postgres if is_postgres else _contains_on_sqlite
    return case((contains(stored, [*map(_stored_part, words)]), contains(searched, words)), else_=false())


def _stored_part(word: str) -> str:
    """Returns a part of the word that JSON's escapes don't change."""
    return max(re.split(r'["\\]', word), key=len)


def _joined(*texts: ColumnElement[str]) -> ColumnElement[str]:
    """No word has a tab, so none is found across two texts."""
    joined: ColumnElement[str] = func.coalesce(texts[0], "", type_=Text)
    for text in texts[1:]:
        joined = joined + "\t" + func.coalesce(text, "", type_=Text)
    return joined


def _tags() -> ColumnElement[str]:
    """The tags, separated by tabs.

    They have no control characters, so their JSON only escapes backslashes and quotes.
    """
    inner = func.substr(_C.tags, len('["') + 1, func.length(_C.tags) - len('[""]'), type_=Text)
    return _replaced(inner, {"\\\\": "\x01", '\\"': "\x02", '","': "\t", "\x01": "\\", "\x02": '"'})


def _alt(*, is_postgres: bool) -> ColumnElement[str]:
    """The metadata's `alt`, if that is text.

    PostgreSQL refuses JSON with a NUL, and SQLite cuts the text there.
    """
    metadata = _replaced(_C.metadata_json, {"\\\\": "\\u005c", "\\u0000": "\\u0020"})
    if not is_postgres:
        return case((func.json_type(metadata, "$.alt") == "text", func.json_extract(metadata, "$.alt")))
    member = cast(metadata, JSON)["alt"]
    return case((func.json_typeof(member) == "string", member.as_string()))


def _replaced(text: ColumnElement[str], replacements: dict[str, str]) -> ColumnElement[str]:
    for old, new in replacements.items():
        text = func.replace(text, old, new, type_=Text)
    return text


def _contains_on_postgres(text: ColumnElement[str], words: Sequence[str]) -> ColumnElement[bool]:
    once = _once(text.collate("C"))
    patterns = all_(literal(["%" + re.sub(r"[%_\\]", r"\\\g<0>", word) + "%" for word in words], ARRAY(Text)))
    forms = all_(literal([*map(_any_form, words)], ARRAY(Text)))
    found = case(
        (_is_ascii(once, is_postgres=True), func.upper(once, type_=Text).like(patterns)),
        (~once.regexp_match(not_plain()), once.bool_op("~")(forms)),
        else_=_searched_on_postgres(once).like(patterns),
    )
    return select(found).scalar_subquery()


@cache
def plain_letters() -> dict[str, str]:
    """Returns the characters of _ALPHABETS by their searched forms.

    Those whose form isn't one character, like ß, are left out.
    """
    letters: dict[str, str] = defaultdict(str)
    for letter in re.findall(f"[{_ALPHABETS}]", "".join(map(chr, range(0x3100)))):
        if len(form := searched_form(letter)) == 1:
            letters[form] += letter
    return dict(letters)


@cache
def not_plain() -> str:
    """Returns a pattern for a character that makes it necessary to normalize a text."""
    codes = {ord(letter) for letters in plain_letters().values() for letter in letters}
    firsts, lasts = (sorted(code for code in codes if code + step not in codes) for step in (-1, 1))
    return (
        "[^"
        + "".join(rf"\u{first:04x}-\u{last:04x}" for first, last in zip(firsts, lasts, strict=True))
        + _UNCHANGED
        + "]"
    )


def _any_form(word: str) -> str:
    """Returns a pattern that finds a word in a text that isn't normalized.

    The word is in searched form, and the text has only plain characters.
    """
    return "".join(
        "[" + "".join(rf"\U{ord(each):08x}" for each in plain_letters().get(form, form)) + "]" for form in word
    )


def _searched_on_postgres(text: ColumnElement[str]) -> ColumnElement[str]:
    """`searched_form` in SQL."""
    unstacked = func.replace(func.regexp_replace(text, stacked_marks(), "", "g"), ACUTE, "'")
    bare = func.regexp_replace(func.normalize(unstacked, literal_column("NFKD")), ACCENTS, "", "g")
    return _replaced(
        func.upper(func.normalize(bare, type_=Text).collate("und-x-icu"), type_=Text).collate("C"), REPLACED
    )


def _contains_on_sqlite(text: ColumnElement[str], words: Sequence[str]) -> ColumnElement[bool]:
    given = _once(text)
    once = _once(
        case((_is_ascii(given, is_postgres=False), func.upper(given)), else_=func.searched_form(given, type_=Text))
    )
    return select(and_(*(func.instr(once, word) > written_out(0) for word in words))).scalar_subquery()


def _once(text: ColumnElement[str]) -> ColumnElement[str]:
    """The text as a subquery's column.

    The offset keeps both databases from computing it again for each use.
    """
    return select(text.label("text")).correlate(IMAGES).limit(written_out(1)).offset(written_out(0)).subquery().c.text


def _compared(text: ColumnElement[str], *, is_postgres: bool) -> ColumnElement[str]:
    """`compared_name` in SQL.

    Text is stored as it was sent, and a Mac sends an accent apart from its letter.
    """
    if not is_postgres:
        return case(
            (_is_ascii(text, is_postgres=False), func.upper(text, type_=Text)),
            else_=func.compared_name(text, type_=Text),
        )
    # The database may have a locale that only knows the letters of ASCII.
    in_unicode = text.collate("und-x-icu")
    compared = func.replace(func.upper(func.normalize(func.lower(in_unicode))), "I\u0307", "I")
    return case((_is_ascii(text, is_postgres=True), func.upper(in_unicode, type_=Text)), else_=compared)


def _is_ascii(text: ColumnElement[str], *, is_postgres: bool) -> ColumnElement[bool]:
    return (func.octet_length(text) if is_postgres else func.length(cast(text, LargeBinary))) == func.length(text)

"""The conditions that find text in an image's name and labels, compared as `compared_name` does.

No index serves them, so their cost for each row matters. Text in ASCII takes a shorter way: normalizing is slow on PostgreSQL, and
on SQLite it calls Python, which takes the interpreter's lock from the event loop.
"""

import re
import unicodedata
from collections.abc import Sequence

from sqlalchemy import JSON, ColumnElement, LargeBinary, Text, all_, and_, case, cast, false, func, literal, select
from sqlalchemy.dialects.postgresql import ARRAY

from common.adapters.sql.paging import written_out
from common.adapters.sql.rows import IMAGES
from common.domain.labels import compared_name

_C = IMAGES.c
# Common characters that normalizing leaves alone in any text, as ranges of a regular expression.
PLAIN = (
    r"\x01-\u02ff\u1e00-\u1e9b\u1ea0-\u1eff"  # Latin
    r"\u0388-\u03ce\u0386\u0400-\u0482\u048a-\u052f\u05d0-\u05ea\u0620-\u064a"  # Greek, Cyrillic, Hebrew, Arabic
    r"\u3000-\u3029\u3041-\u3096\u30a0-\u30ff\u4e00-\u9fff\uac00-\ud7a3"  # Chinese, Japanese, Korean
    r"\u2010-\u20bf\U0001f300-\U0001faff"  # punctuation, currencies, emoji
)
# An image in the trash is found by the key that it gets back.
_ANY_KEY = func.coalesce(_C.key, _C.trashed_key)


def name_contains(name: str, *, is_postgres: bool) -> ColumnElement[bool]:
    return _compared(_C.filename, is_postgres=is_postgres).contains(compared_name(name), autoescape=True)


def has_words(words: Sequence[str], *, is_postgres: bool) -> ColumnElement[bool]:
    """See `Catalog.page`. Reading JSON is slow, so it is only done for rows whose stored text may have the words."""
    words = [compared_name(word) for word in words]
    searched = _joined(_C.filename, _ANY_KEY, _tags(), _alt(is_postgres=is_postgres))
    metadata: ColumnElement[str] = _C.metadata_json
    if not is_postgres:
        # Reading its JSON costs less than passing all of it to Python.
        metadata = case((~_is_ascii(metadata, is_postgres=False), _alt(is_postgres=False)), else_=metadata)
    stored = _joined(_C.filename, _ANY_KEY, _C.tags, metadata)
    contains = _contains_on_postgres if is_postgres else _contains_on_sqlite
    return case((contains(stored, [*map(_stored_part, words)]), contains(searched, words)), else_=false())


def _stored_part(word: str) -> str:
    """Returns a part of the word that JSON's escapes don't change. A leading accent could join the last letter of one."""
    return "" if unicodedata.combining(word[0]) else max(re.split(r'["\\]', word), key=len)


def _joined(*texts: ColumnElement[str]) -> ColumnElement[str]:
    """No word has a space, so none is found across two texts."""
    joined: ColumnElement[str] = func.coalesce(texts[0], "", type_=Text)
    for text in texts[1:]:
        joined = joined + " " + func.coalesce(text, "", type_=Text)
    return joined


def _tags() -> ColumnElement[str]:
    """The tags, separated by spaces. They have no control characters, so their JSON only escapes backslashes and quotes."""
    inner = func.substr(_C.tags, len('["') + 1, func.length(_C.tags) - len('[""]'), type_=Text)
    return _replaced(inner, {"\\\\": "\x01", '\\"': "\x02", '","': " ", "\x01": "\\", "\x02": '"'})


def _alt(*, is_postgres: bool) -> ColumnElement[str]:
    """The metadata's `alt`, if that is text. PostgreSQL refuses JSON with a NUL, and SQLite cuts the text there."""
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
    compared = case(
        (_is_ascii(once, is_postgres=True), func.upper(once, type_=Text)),
        (~once.regexp_match(f"[^{PLAIN}]"), func.replace(func.upper(once.collate("und-x-icu")).collate("C"), "İ", "I")),
        else_=_compared(once, is_postgres=True).collate("C"),
    )
    patterns = ["%" + re.sub(r"[%_\\]", r"\\\g<0>", word) + "%" for word in words]
    return select(compared.like(all_(literal(patterns, ARRAY(Text))))).scalar_subquery()


def _contains_on_sqlite(text: ColumnElement[str], words: Sequence[str]) -> ColumnElement[bool]:
    once = _once(_compared(_once(text), is_postgres=False))
    return select(and_(*(func.instr(once, word) > written_out(0) for word in words))).scalar_subquery()


def _once(text: ColumnElement[str]) -> ColumnElement[str]:
    """The text as a subquery's column. The offset keeps both databases from computing it again for each use."""
    return select(text.label("text")).correlate(IMAGES).limit(written_out(1)).offset(written_out(0)).subquery().c.text


def _compared(text: ColumnElement[str], *, is_postgres: bool) -> ColumnElement[str]:
    """`compared_name` in SQL. Text is stored as it was sent, and a Mac sends an accent apart from its letter."""
    if not is_postgres:
        return case((_is_ascii(text, is_postgres=False), func.upper(text, type_=Text)), else_=func.compared_name(text, type_=Text))
    # The database may have a locale that only knows the letters of ASCII.
    in_unicode = text.collate("und-x-icu")
    compared = func.replace(func.upper(func.normalize(func.lower(in_unicode))), "I\u0307", "I")
    return case((_is_ascii(text, is_postgres=True), func.upper(in_unicode, type_=Text)), else_=compared)


def _is_ascii(text: ColumnElement[str], *, is_postgres: bool) -> ColumnElement[bool]:
    return (func.octet_length(text) if is_postgres else func.length(cast(text, LargeBinary))) == func.length(text)

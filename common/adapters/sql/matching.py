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
# An image in the trash is found by the key that it gets back.
ANY_KEY = func.coalesce(_C.key, _C.trashed_key)


def name_contains(name: str, *, is_postgres: bool) -> ColumnElement[bool]:
    return _compared(_C.filename, is_postgres=is_postgres).contains(compared_name(name), autoescape=True)


def has_words(words: Sequence[str], *, is_postgres: bool) -> ColumnElement[bool]:
    """See `Catalog.page`. Reading JSON is slow, so it is only done for rows whose stored text may have the words."""
    words = [compared_name(word) for word in words]
    searched = _joined(_C.filename, ANY_KEY, _tags(), _alt(is_postgres=is_postgres))
    is_match = _contains_all(_compared(searched, is_postgres=is_postgres), words, is_postgres=is_postgres)
    stored = _joined(_C.filename, ANY_KEY, _C.tags, _C.metadata_json)
    may_match = _contains_all(_compared(stored, is_postgres=is_postgres), [*map(_stored_part, words)], is_postgres=is_postgres)
    return case((may_match, is_match), else_=false())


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


def _contains_all(text: ColumnElement[str], words: Sequence[str], *, is_postgres: bool) -> ColumnElement[bool]:
    """Computes the text once, however many words there are."""
    if is_postgres:
        return text.collate("C").like(
            all_(literal(["%" + re.sub(r"[%_\\]", r"\\\g<0>", word) + "%" for word in words], ARRAY(Text)))
        )
    once = select(text.label("text")).correlate(IMAGES).subquery()
    return select(and_(*(func.instr(once.c.text, word) > written_out(0) for word in words))).scalar_subquery()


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

"""The SQL conditions that find text in an image's file name, key, tags, alt text and embedded texts.

Both sides are normalized before they are compared: a file name as `compared_name` does it, and words as `searched_form`
does it ("Café" becomes "CAFE"). Every way to normalize in this module must agree with those two Python functions. A
change of either needs a migration of the table `image_texts`.

A search may check every row, so the cost for each row matters. Normalizing is slow on PostgreSQL. On SQLite it calls
Python, which takes the interpreter's lock from the event loop. So text in ASCII is only put in capitals, and words are
first looked for in the stored forms (search_forms.py).
"""

import re
from collections.abc import Sequence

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
from common.adapters.sql.images.listing.plain_letters import any_spelling, not_plain
from common.adapters.sql.images.listing.search_forms import has_parts, like_pattern, required_parts
from common.adapters.sql.images.tables import IMAGES, TEXTS
from common.domain.images.label_checks import compared_name
from common.domain.images.search_text import ACCENTS, ACUTE, REPLACED, TIDIED, searched_words, stacked_marks

_C = IMAGES.c
# An image in the trash is found by the key that it gets back.
_ANY_KEY = func.coalesce(_C.key, _C.trashed_key)
# The white space of ASCII that `searched_form` changes.
_UNTIDY_SPACES = ("  ", *"\n\v\f\r\x1c\x1d\x1e\x1f")


def name_contains(name: str, *, is_postgres: bool) -> ColumnElement[bool]:
    return _compared_name(_C.filename, is_postgres=is_postgres).contains(compared_name(name), autoescape=True)


def has_words(words: Sequence[str], *, is_postgres: bool) -> ColumnElement[bool]:
    """Returns the condition that each of the words occurs in one of an image's texts.

    Tags and metadata are stored as JSON, which is slow to parse. So a first check searches the image's `forms`, or if
    it has none, the columns as they are stored. Only the rows that pass it are parsed and searched exactly.
    """
    parts = required_parts(words)
    words = [" ".join(searched_words(word)) for word in words]
    contains = _contains_on_postgres if is_postgres else _contains_on_sqlite

    metadata: ColumnElement[str] = _C.metadata_json
    if not is_postgres:
        # Parsing the JSON costs less than normalizing all of it in Python.
        metadata = case((~_is_ascii(metadata, is_postgres=False), _alt(is_postgres=False)), else_=metadata)
    stored = _joined(_C.filename, _ANY_KEY, _C.tags, metadata, _C.embedded, _C.embedded_words)
    may_match = contains(stored, [_longest_unescaped_part(word) for word in words])
    if parts:
        in_forms = select(has_parts(parts)).where(TEXTS.c.image_id == _C.id).correlate(IMAGES).scalar_subquery()
        may_match = func.coalesce(in_forms, may_match)

    name, alt = (_replaced(text, {"\t": " "}) for text in (_C.filename, _alt(is_postgres=is_postgres)))
    parsed = _joined(name, _ANY_KEY, _tags(), alt, _C.embedded, _C.embedded_words)
    # Unlike AND, CASE fixes the order of the checks.
    return case((may_match, contains(parsed, words)), else_=false())


def _longest_unescaped_part(word: str) -> str:
    """Returns the longest part of the word without a quote, a backslash or white space, which JSON may escape."""
    return max(re.split(r'["\\ ]', word), key=len)


def _joined(*texts: ColumnElement[str]) -> ColumnElement[str]:
    """Joins the texts with tabs. No word has a tab, so none is found across two texts."""
    joined: ColumnElement[str] = func.coalesce(texts[0], "", type_=Text)
    for text in texts[1:]:
        joined = joined + "\t" + func.coalesce(text, "", type_=Text)
    return joined


def _tags() -> ColumnElement[str]:
    """The tags, separated by tabs: `["a","b"]` without its JSON.

    Tags have no control characters. So JSON escapes only their backslashes and quotes, and two control characters can
    stand in for these while the separators are replaced.
    """
    inner = func.substr(_C.tags, len('["') + 1, func.length(_C.tags) - len('[""]'), type_=Text)
    masked = _replaced(inner, {r"\\": "\x01", r"\"": "\x02"})
    separated = _replaced(masked, {'","': "\t"})
    return _replaced(separated, {"\x01": "\\", "\x02": '"'})


def _alt(*, is_postgres: bool) -> ColumnElement[str]:
    """The metadata's `alt`, if that is text.

    PostgreSQL refuses JSON with a NUL, and SQLite cuts the text there, so each NUL becomes a space. Escaped backslashes
    are respelled first, so that one before the letters `u0000` isn't taken for a NUL.
    """
    metadata = _replaced(_C.metadata_json, {r"\\": r"\u005c", r"\u0000": r"\u0020"})
    if not is_postgres:
        return case((func.json_type(metadata, "$.alt") == "text", func.json_extract(metadata, "$.alt")))
    member = cast(metadata, JSON)["alt"]
    return case((func.json_typeof(member) == "string", member.as_string()))


def _replaced(text: ColumnElement[str], replacements: dict[str, str]) -> ColumnElement[str]:
    for old, new in replacements.items():
        text = func.replace(text, old, new, type_=Text)
    return text


def _contains_on_postgres(text: ColumnElement[str], words: Sequence[str]) -> ColumnElement[bool]:
    """The condition that the text contains all words, checked in the cheapest way that its characters allow."""
    text = _computed_once(text.collate("C"))
    like_patterns = all_(literal([like_pattern(word) for word in words], ARRAY(Text)))
    spellings = all_(literal([any_spelling(word) for word in words], ARRAY(Text)))
    is_plain = ~text.regexp_match(not_plain())
    found = case(
        (_needs_only_capitals(text, words, is_postgres=True), func.upper(text, type_=Text).like(like_patterns)),
        (is_plain, text.bool_op("~")(spellings)),  # see plain_letters.py
        else_=_searched_form_on_postgres(text).like(like_patterns),
    )
    return select(found).scalar_subquery()


def _searched_form_on_postgres(text: ColumnElement[str]) -> ColumnElement[str]:
    """`searched_form` in SQL."""
    unstacked = func.replace(func.regexp_replace(text, stacked_marks(), "", "g"), ACUTE, "'")
    decomposed = func.normalize(unstacked, literal_column("NFKD"))
    without_accents = func.normalize(func.regexp_replace(decomposed, ACCENTS, "", "g"), type_=Text)
    capitals = func.upper(without_accents.collate("und-x-icu"), type_=Text)
    form = _replaced(capitals.collate("C"), REPLACED)
    for pattern, new in TIDIED.items():
        form = func.regexp_replace(form, pattern, new, "g", type_=Text)
    return form


def _contains_on_sqlite(text: ColumnElement[str], words: Sequence[str]) -> ColumnElement[bool]:
    text = _computed_once(text)
    is_simple = _needs_only_capitals(text, words, is_postgres=False)
    form = _computed_once(case((is_simple, func.upper(text)), else_=func.searched_form(text, type_=Text)))
    has_all = and_(*(func.instr(form, word) > written_out(0) for word in words))
    return select(has_all).scalar_subquery()


def _needs_only_capitals(text: ColumnElement[str], words: Sequence[str], *, is_postgres: bool) -> ColumnElement[bool]:
    """The condition that the text is in ASCII, and has no white space that could hide a phrase."""
    spaces = _UNTIDY_SPACES if any(" " in word for word in words) else ()
    position = func.strpos if is_postgres else func.instr
    is_tidy = (position(text, space) == written_out(0) for space in spaces)
    return and_(_is_ascii(text, is_postgres=is_postgres), *is_tidy)


def _computed_once(text: ColumnElement[str]) -> ColumnElement[str]:
    """The text as a subquery's column. The offset keeps both databases from computing it again for each use."""
    return select(text.label("text")).correlate(IMAGES).limit(written_out(1)).offset(written_out(0)).subquery().c.text


def _compared_name(text: ColumnElement[str], *, is_postgres: bool) -> ColumnElement[str]:
    """`compared_name` in SQL. Names are stored as they were sent, and a Mac sends an accent apart from its letter."""
    is_ascii = _is_ascii(text, is_postgres=is_postgres)
    if not is_postgres:
        return case((is_ascii, func.upper(text, type_=Text)), else_=func.compared_name(text, type_=Text))
    # The database may have a locale that only knows the letters of ASCII.
    in_unicode = text.collate("und-x-icu")
    compared = func.replace(func.upper(func.normalize(func.lower(in_unicode))), "I\u0307", "I")
    return case((is_ascii, func.upper(in_unicode, type_=Text)), else_=compared)


def _is_ascii(text: ColumnElement[str], *, is_postgres: bool) -> ColumnElement[bool]:
    byte_count = func.octet_length(text) if is_postgres else func.length(cast(text, LargeBinary))
    return byte_count == func.length(text)

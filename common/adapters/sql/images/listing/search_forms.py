"""Rules out images for a search by `image_texts.forms`, which has their texts normalized already.

An image can only match if its `forms` contain each of the search's *parts*. The reverse doesn't hold, so the exact
conditions in search.py still decide.
"""

import re
import unicodedata
from collections.abc import Sequence
from itertools import groupby

from sqlalchemy import ColumnElement, and_

from common.adapters.sql.images.tables import TEXTS
from common.domain.images.label_checks import MAX_WORDS, compared_name
from common.domain.images.search_text import searched_words

# One for each word, and one for the name.
_MAX_PARTS = MAX_WORDS + 1
_EMOJI = range(0x1F300, 0x1FB00)


def required_parts(words: Sequence[str], name: str | None = None) -> list[str]:
    """Returns the longest pieces of text that the `forms` of every matching image must contain.

    A phrase stays in one piece, because it may be rare although each of its words is common.
    """
    forms = [" ".join(searched_words(word)) for word in words]
    forms.append(compared_name(name or ""))
    parts = []
    for form in forms:
        parts += ["".join(run) for is_reliable, run in groupby(form, _is_stored_as_is) if is_reliable]
    longest_first = sorted(parts, key=len, reverse=True)
    return longest_first[:_MAX_PARTS]


def has_parts(parts: Sequence[str]) -> ColumnElement[bool]:
    """The condition that `forms` contain all parts. It is null while they haven't been computed."""
    return and_(*(TEXTS.c.forms.like(like_pattern(part), escape="\\") for part in parts))


def like_pattern(part: str) -> str:
    """Returns the LIKE pattern for a text that contains `part`. Its escape character is the backslash."""
    escaped = re.sub(r"[%_\\]", r"\\\g<0>", part)
    return f"%{escaped}%"


def _is_stored_as_is(character: str) -> bool:
    """Whether `forms` is sure to spell this character as Python does.

    JSON escapes quotes, backslashes and control characters. And the database may follow another Unicode version, in
    which a small letter or a newer character has a capital. PostgreSQL's index has small letters, and with ICU a Σ
    becomes another one at the end of a part than within the word.
    """
    if ord(character) in _EMOJI:
        return True
    return character not in '"\\Σ' and unicodedata.ucd_3_2_0.category(character) not in ("Ll", "Cc", "Cn", "Cs")

"""The SQL conditions that an image has exactly a keyword, a credit or a creator.

As in a search, the stored forms rule out most images first (search_forms.py), and their index finds the candidates.
"""

import re
from collections.abc import Sequence

from sqlalchemy import Boolean, ColumnElement, Text, any_, case, false, func, literal, select, true
from sqlalchemy.dialects.postgresql import ARRAY

from common.adapters.sql.images.embedded_columns import FIRST_KEYWORD, place_of
from common.adapters.sql.images.listing.search_forms import has_parts, required_parts
from common.adapters.sql.images.tables import IMAGES, TEXTS
from common.domain.images.fact_filter import BETWEEN_NAMES, Fact, FactFilter, compared_fact
from common.domain.images.label_checks import OTHER_LOWER_CASE
from common.domain.images.search_text import searched_form

_C = IMAGES.c
# `required_parts` would make one space of it, but the forms keep it.
_OTHER_SPACE = re.compile(r"\s{2,}|[^\S ]")


def fact_parts(filters: Sequence[FactFilter]) -> list[str]:
    """Returns pieces of text that the `forms` of every matching image must contain.

    A keyword and a credit follow a tab. That tells them from the same word in a caption, and gives "AP" a trigram.
    """
    parts = []
    for wanted in filters:
        form = searched_form(wanted.text)
        for part in required_parts(_OTHER_SPACE.split(form)):
            follows_tab = wanted.fact is not Fact.CREATOR and form.startswith(part)
            parts.append(f"\t{part}" if follows_tab else part)
    return parts


def has_fact(wanted: FactFilter, *, is_postgres: bool) -> ColumnElement[bool]:
    is_exact: ColumnElement[bool]
    if is_postgres:
        is_exact = _has_fact_on_postgres(wanted)
    else:
        is_exact = func.has_fact(_C.embedded, wanted.fact.value, compared_fact(wanted.text), type_=Boolean)
    parts = fact_parts([wanted])
    if not parts:
        return is_exact
    in_forms = select(has_parts(parts)).where(TEXTS.c.image_id == _C.id).correlate(IMAGES).scalar_subquery()
    # Unlike AND, CASE fixes the order of the checks.
    return case((func.coalesce(in_forms, true()), is_exact), else_=false())


def _has_fact_on_postgres(wanted: FactFilter) -> ColumnElement[bool]:
    """`stored_has_fact` in SQL."""
    texts: ColumnElement[str]
    if wanted.fact is Fact.KEYWORD:
        fields = func.string_to_array(_C.embedded, "\t", type_=ARRAY(Text))
        texts = func.array_to_string(fields[FIRST_KEYWORD : func.cardinality(fields)], "\t", type_=Text)
    else:
        texts = func.split_part(_C.embedded, "\t", place_of(wanted.fact.value), type_=Text)
    if wanted.fact is Fact.CREATOR:
        texts = func.regexp_replace(texts, BETWEEN_NAMES, "\t", "g", type_=Text)
    return literal(compared_fact(wanted.text)) == any_(func.string_to_array(_compared_on_postgres(texts), "\t"))


def _compared_on_postgres(text: ColumnElement[str]) -> ColumnElement[str]:
    """`compared_fact` in SQL. The database may have a locale that only knows the letters of ASCII."""
    compared = func.normalize(func.lower(text.collate("und-x-icu")), type_=Text)
    for letter, other in OTHER_LOWER_CASE.items():
        compared = func.replace(compared, other, letter, type_=Text)
    is_ascii = func.octet_length(text) == func.length(text)
    return case((is_ascii, func.lower(text.collate("C"))), else_=compared.collate("C"))

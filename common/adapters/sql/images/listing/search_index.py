"""Narrows a search by text to a few candidates, with an index of trigrams.

The conditions in search.py still decide.
"""

import re
import unicodedata
from typing import Any
from uuid import UUID

from sqlalchemy import (
    ColumnElement,
    Select,
    TextClause,
    Uuid,
    and_,
    any_,
    column,
    func,
    literal,
    select,
    table,
    text,
    union_all,
)
from sqlalchemy.dialects.postgresql import ARRAY
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.paging import Paging, written_out
from common.adapters.sql.images.listing.rare_images import is_among
from common.adapters.sql.images.tables import IMAGES, TEXTS
from common.domain.images.label_checks import compared_name
from common.domain.images.list_filter import ListFilter
from common.domain.images.search_text import searched_words

# With this many hits among the next images, a scan fills the page sooner than the index lists all hits.
COMMON_HITS = 4
SAMPLE = 1000
MAX_CANDIDATES = 5000
# More candidates stay in the database. With more than this, a scan is likely to meet them sooner.
MAX_DISTANT_CANDIDATES = 200_000
_MAX_PARTS = 8
_T = TEXTS.c
_FTS = table("image_trigrams", column("rowid"), column("image_trigrams")).c
# These select a pattern for a text with a trigram, if there is an index. pg_trgm skips what the locale doesn't take for
# a letter.
_ON_POSTGRES = text(r"""
    SELECT CASE WHEN upper(chr(233)) = chr(233) THEN '[A-Z0-9]{3}' ELSE '[^\W_]{3}' END FROM pg_index
    WHERE indexrelid = to_regclass('image_trigrams') AND indisvalid""")
_ON_SQLITE = text("SELECT '...' FROM sqlite_master WHERE name = 'image_trigrams'")


def select_index(*, is_postgres: bool) -> TextClause:
    """Selects a row if the index exists and is valid."""
    return _ON_POSTGRES if is_postgres else _ON_SQLITE


class SearchIndex:
    def __init__(self, *, is_postgres: bool) -> None:
        self._is_postgres = is_postgres
        self._trigram: str | None = None

    async def narrow(
        self, connection: AsyncConnection, wanted: ListFilter, in_order: Select[Any], paging: Paging
    ) -> ColumnElement[bool] | None:
        """Returns a condition that names the candidates, or None if a scan is better.

        `in_order`: the images that a scan reads.
        """
        self._trigram = self._trigram or await connection.scalar(select_index(is_postgres=self._is_postgres))
        parts = _parts(wanted)
        if not self._trigram or not any(re.search(self._trigram, part) for part in parts):
            return None
        may_match = _T.forms.is_(None) | and_(
            *(_T.forms.like("%" + re.sub("[%_]", r"\\\g<0>", p) + "%", "\\") for p in parts)
        )
        sample = (await connection.execute(_sample(in_order, may_match), paging.parameters)).all()
        if len(sample) == COMMON_HITS:
            return None
        ids: list[UUID] = [row.id for row in sample]
        if any(row.place == SAMPLE for row in sample):
            candidates = self._candidates(parts, may_match, paging.owner)
            ids = [*await connection.scalars(candidates.limit(written_out(MAX_CANDIDATES + 1)))]
            if len(ids) > MAX_CANDIDATES:
                # Many hits, but none among the next images: they lie together, like the photos of an old event.
                return await self._among_distant(connection, candidates) if len(sample) == 1 else None
        return IMAGES.c.id == any_(literal(ids, ARRAY(Uuid))) if self._is_postgres else IMAGES.c.id.in_(ids)

    async def _among_distant(self, connection: AsyncConnection, candidates: Select[Any]) -> ColumnElement[bool] | None:
        one_more = candidates.offset(written_out(MAX_DISTANT_CANDIDATES)).limit(written_out(1))
        if await connection.scalar(one_more):
            return None
        return is_among(candidates, is_postgres=self._is_postgres)

    def _candidates(self, parts: list[str], may_match: ColumnElement[bool], owner: str | None) -> Select[Any]:
        ids = select(_T.image_id).where(may_match, *([] if owner is None else [_T.owner == owner]))
        if not self._is_postgres:
            trigrams = " ".join(f'"{part[start : start + 3]}"' for part in parts for start in range(len(part) - 2))
            indexed = ids.where(_FTS.rowid == _T.number, _FTS.image_trigrams.match(trigrams))
            ids = select(union_all(indexed, ids.where(_T.forms.is_(None))).subquery())
        return ids


def _sample(in_order: Select[Any], may_match: ColumnElement[bool]) -> Select[Any]:
    """Selects the first hits among the next images, and the last image of a full sample."""
    ids = in_order.with_only_columns(IMAGES.c.id).limit(written_out(SAMPLE)).subquery()
    numbered = select(ids.c.id, func.row_number().over().label("place")).subquery()
    is_hit = select(may_match).where(_T.image_id == numbered.c.id).scalar_subquery()
    return select(numbered).where((numbered.c.place == written_out(SAMPLE)) | is_hit).limit(written_out(COMMON_HITS))


def _parts(wanted: ListFilter) -> list[str]:
    """Returns texts that the `forms` of every hit contain."""
    forms = " ".join(
        [compared_name(wanted.name or ""), *(part for word in wanted.words for part in searched_words(word))]
    )
    return sorted("".join(each if _is_stable(each) else " " for each in forms).split(), key=len, reverse=True)[
        :_MAX_PARTS
    ]


def _is_stable(character: str) -> bool:
    """JSON escapes some characters.

    And the index may follow another Unicode version, in which a small letter has a capital.
    """
    return character not in '"\\' and unicodedata.ucd_3_2_0.category(character) not in ("Ll", "Cc", "Cn", "Cs")

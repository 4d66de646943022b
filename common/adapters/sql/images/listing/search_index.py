"""Narrows a search by text to candidates, with an index of trigrams (runs of three characters).

The index covers `image_texts.forms`, the normalized texts of each image. A *candidate* is an image whose `forms`
contain the searched text. The exact conditions in search.py and facts.py then decide which candidates match.

The index returns all candidates, unsorted. A *scan* reads images in the page's order and stops at a full page, so it is
faster for a common word. To choose between them, `narrow` first samples the images that a scan would begin with:

1. If the sample's candidates fill the page, scan.
2. If the list ends within the sample, its candidates are all there are.
3. If the word may be common, or the index can't find it, try both again with a longer sample.
4. If the index has few candidates, use those.
5. If it has many, and even the longer sample doesn't fill the page, they lie together further on, like the photos of an
   old event. Use the index as a subquery.

For a word without a trigram, such as "EU", steps 4 and 5 read all `forms`. That still costs far less than a scan.
"""

import re
from dataclasses import dataclass
from functools import partial
from typing import Any
from uuid import UUID

from sqlalchemy import (
    ColumnElement,
    Select,
    TextClause,
    Uuid,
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

from common.adapters.sql.images.listing.facts import fact_parts
from common.adapters.sql.images.listing.paging import Paging, written_out
from common.adapters.sql.images.listing.rare_images import is_among
from common.adapters.sql.images.listing.search_forms import has_parts, required_parts
from common.adapters.sql.images.tables import IMAGES, TEXTS
from common.adapters.sql.index_order import unindexed
from common.domain.images.list_filter import ListFilter

# How many images are sampled at first, and how many times as many the longer sample has.
SAMPLE = 1000
LONGER = 20
# With this many candidates in the first sample, the longer one is likely to fill the page.
COMMON_HITS = 4
# Up to this many ids are fetched from the index. More stay in the database, as a subquery.
MAX_CANDIDATES = 5000

_TEXT = TEXTS.c
_SQLITE_INDEX = table("image_trigrams", column("rowid"), column("image_trigrams")).c
# pg_trgm skips what the locale doesn't take for a letter. A locale that has no capital for é only knows ASCII.
# It pads each word with spaces, so two letters after a tab have a trigram too.
_PATTERN_ON_POSTGRES = text(r"""
    SELECT CASE WHEN upper(chr(233)) = chr(233) THEN '[\tA-Z0-9][A-Z0-9]{2}' ELSE '(\t|[^\W_])[^\W_]{2}' END
    FROM pg_index WHERE indexrelid = to_regclass('image_trigrams') AND indisvalid""")
_PATTERN_ON_SQLITE = text("SELECT '...' FROM sqlite_master WHERE name = 'image_trigrams'")


def select_index(*, is_postgres: bool) -> TextClause:
    """Selects a regular expression for the trigrams that the index stores, or no row if there is no valid index."""
    return _PATTERN_ON_POSTGRES if is_postgres else _PATTERN_ON_SQLITE


@dataclass(frozen=True, slots=True, kw_only=True)
class _Sample:
    """What the first images of a scan show.

    Attributes:
        ids: The first candidates among them, at most a page.
        fills_page: There are enough candidates for a page.
        is_whole_list: The list ends within the sample, and has no other candidates.
    """

    ids: list[UUID]
    fills_page: bool
    is_whole_list: bool

    @property
    def is_decisive(self) -> bool:
        return self.fills_page or self.is_whole_list


class SearchIndex:
    def __init__(self, *, is_postgres: bool) -> None:
        self._is_postgres = is_postgres
        self._trigram_pattern: str | None = None

    async def narrow(
        self, connection: AsyncConnection, wanted: ListFilter, in_order: Select[Any], paging: Paging
    ) -> ColumnElement[bool] | None:
        """Returns the condition that an image is a candidate, or None if a scan is better.

        `in_order` selects the images that a scan reads.
        """
        parts = required_parts(wanted.words, wanted.name) + fact_parts(wanted.facts)
        pattern = await self._stored_trigrams(connection) if parts else None
        if pattern is None:
            return None
        has_trigram = any(re.search(pattern, part) for part in parts)
        take_sample = partial(_take_sample, connection, in_order, parts, paging)

        sample = await take_sample(SAMPLE)
        is_longer = not sample.is_decisive and (len(sample.ids) >= COMMON_HITS or not has_trigram)
        if is_longer:
            sample = await take_sample(SAMPLE * LONGER)
        if sample.is_decisive:
            return None if sample.fills_page else self._has_id(sample.ids)

        candidates = self._select_candidates(parts, paging.owner, has_trigram=has_trigram)
        ids = list(await connection.scalars(candidates.limit(written_out(MAX_CANDIDATES + 1))))
        if len(ids) <= MAX_CANDIDATES:
            return self._has_id(ids)
        if not is_longer and (await take_sample(SAMPLE * LONGER)).fills_page:
            return None
        return is_among(candidates, is_postgres=self._is_postgres)

    async def _stored_trigrams(self, connection: AsyncConnection) -> str | None:
        """Returns the result of `select_index`."""
        if self._trigram_pattern is None:  # the index may be built while the service runs
            self._trigram_pattern = await connection.scalar(select_index(is_postgres=self._is_postgres))
        return self._trigram_pattern

    def _select_candidates(self, parts: list[str], owner: str | None, *, has_trigram: bool) -> Select[Any]:
        ids = select(_TEXT.image_id)
        if owner is not None:
            ids = ids.where(_TEXT.owner == owner)
        if not has_trigram:
            # Otherwise a plan that PostgreSQL keeps for longer words would read all of the index, too.
            return ids.where(unindexed(_is_candidate(parts)))
        ids = ids.where(_is_candidate(parts))
        if self._is_postgres:
            return ids  # LIKE uses the index by itself
        trigrams = " ".join(f'"{part[start : start + 3]}"' for part in parts for start in range(len(part) - 2))
        indexed = ids.where(_SQLITE_INDEX.rowid == _TEXT.number, _SQLITE_INDEX.image_trigrams.match(trigrams))
        not_yet_indexed = ids.where(_TEXT.forms.is_(None))
        return select(union_all(indexed, not_yet_indexed).subquery())

    def _has_id(self, ids: list[UUID]) -> ColumnElement[bool]:
        return IMAGES.c.id == any_(literal(ids, ARRAY(Uuid))) if self._is_postgres else IMAGES.c.id.in_(ids)


async def _take_sample(
    connection: AsyncConnection, in_order: Select[Any], parts: list[str], paging: Paging, size: int
) -> _Sample:
    listed = in_order.where(IMAGES.c.trashed_at.is_(None))
    ids = listed.with_only_columns(IMAGES.c.id).limit(written_out(size)).subquery()
    numbered = select(ids.c.id, func.row_number().over().label("place")).subquery()
    # The last image is returned in any case. It only shows that the list may go on.
    is_last = numbered.c.place == written_out(size)
    is_candidate = select(_is_candidate(parts)).where(_TEXT.image_id == numbered.c.id).scalar_subquery()
    sampling = select(numbered).where(is_last | is_candidate).limit(written_out(paging.limit))
    rows = (await connection.execute(sampling, paging.parameters)).all()

    candidate_ids = [row.id for row in rows if row.place < size]
    fills_page = len(candidate_ids) == paging.limit
    is_whole_list = not fills_page and len(candidate_ids) == len(rows)
    return _Sample(ids=candidate_ids, fills_page=fills_page, is_whole_list=is_whole_list)


def _is_candidate(parts: list[str]) -> ColumnElement[bool]:
    """An image whose `forms` haven't been computed yet is a candidate in every search."""
    return _TEXT.forms.is_(None) | has_parts(parts)

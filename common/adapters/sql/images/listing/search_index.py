"""Narrows a search by text to candidates, with an index of trigrams (runs of three characters).

The index covers `image_texts.forms`, the normalized texts of each image. A *candidate* is an image whose `forms`
contain the searched text. The exact conditions in search.py then decide which candidates match.

The index returns all candidates, unsorted. A *scan* reads images in the page's order and stops at a full page, so it is
faster for a common word. To choose between them, `narrow` first samples the images that a scan would begin with:

1. If the sample has several candidates, the word is common: scan.
2. If the list ends within the sample, the sample's candidates are all there are.
3. If the index has few candidates, use those.
4. If it has many, but the sample had none, they lie together further on, like the photos of an old event. Use the
   index as a subquery, unless they are very many.
5. Otherwise scan.
"""

import re
import unicodedata
from dataclasses import dataclass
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
from common.adapters.sql.images.listing.search import like_pattern
from common.adapters.sql.images.tables import IMAGES, TEXTS
from common.domain.images.label_checks import compared_name
from common.domain.images.list_filter import ListFilter
from common.domain.images.search_text import searched_words

# How many images are sampled.
SAMPLE = 1000
# With this many candidates in the sample, a scan fills the page sooner than the index lists all candidates.
COMMON_HITS = 4
# Up to this many ids are fetched from the index. More stay in the database, as a subquery.
MAX_CANDIDATES = 5000
# With more candidates than this, a scan is likely to meet them sooner than the subquery lists them.
MAX_DISTANT_CANDIDATES = 200_000
_MAX_PARTS = 8

_TEXT = TEXTS.c
_SQLITE_INDEX = table("image_trigrams", column("rowid"), column("image_trigrams")).c
# pg_trgm skips what the locale doesn't take for a letter. A locale that has no capital for é only knows ASCII.
_PATTERN_ON_POSTGRES = text(r"""
    SELECT CASE WHEN upper(chr(233)) = chr(233) THEN '[A-Z0-9]{3}' ELSE '[^\W_]{3}' END FROM pg_index
    WHERE indexrelid = to_regclass('image_trigrams') AND indisvalid""")
_PATTERN_ON_SQLITE = text("SELECT '...' FROM sqlite_master WHERE name = 'image_trigrams'")


def select_index(*, is_postgres: bool) -> TextClause:
    """Selects a regular expression for the trigrams that the index stores, or no row if there is no valid index."""
    return _PATTERN_ON_POSTGRES if is_postgres else _PATTERN_ON_SQLITE


@dataclass(frozen=True, slots=True, kw_only=True)
class _Sample:
    """What the first SAMPLE images of a scan show.

    Attributes:
        ids: The first candidates among them. The last image of a full sample always counts as a candidate.
        is_whole_list: The list ends before the sample is full.
        has_early_candidate: There is a candidate before that last image.
    """

    ids: list[UUID]
    is_whole_list: bool
    has_early_candidate: bool

    @property
    def is_word_common(self) -> bool:
        return len(self.ids) >= COMMON_HITS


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
        parts = _required_parts(wanted)
        if not await self._can_look_up(connection, parts):
            return None

        sample = await _take_sample(connection, in_order, parts, paging)
        if sample.is_word_common:
            return None
        if sample.is_whole_list:
            return self._has_id(sample.ids)

        candidates = self._select_candidates(parts, paging.owner)
        ids = list(await connection.scalars(candidates.limit(written_out(MAX_CANDIDATES + 1))))
        if len(ids) <= MAX_CANDIDATES:
            return self._has_id(ids)
        if sample.has_early_candidate or await _has_more_than(connection, candidates, MAX_DISTANT_CANDIDATES):
            return None
        return is_among(candidates, is_postgres=self._is_postgres)

    async def _can_look_up(self, connection: AsyncConnection, parts: list[str]) -> bool:
        """Whether the index exists, and one of the parts has a trigram that it stores."""
        if self._trigram_pattern is None:  # the index may be built while the service runs
            self._trigram_pattern = await connection.scalar(select_index(is_postgres=self._is_postgres))
        pattern = self._trigram_pattern
        return pattern is not None and any(re.search(pattern, part) for part in parts)

    def _select_candidates(self, parts: list[str], owner: str | None) -> Select[Any]:
        ids = select(_TEXT.image_id).where(_is_candidate(parts))
        if owner is not None:
            ids = ids.where(_TEXT.owner == owner)
        if self._is_postgres:
            return ids  # LIKE uses the index by itself
        trigrams = " ".join(f'"{part[start : start + 3]}"' for part in parts for start in range(len(part) - 2))
        indexed = ids.where(_SQLITE_INDEX.rowid == _TEXT.number, _SQLITE_INDEX.image_trigrams.match(trigrams))
        not_yet_indexed = ids.where(_TEXT.forms.is_(None))
        return select(union_all(indexed, not_yet_indexed).subquery())

    def _has_id(self, ids: list[UUID]) -> ColumnElement[bool]:
        return IMAGES.c.id == any_(literal(ids, ARRAY(Uuid))) if self._is_postgres else IMAGES.c.id.in_(ids)


async def _take_sample(connection: AsyncConnection, in_order: Select[Any], parts: list[str], paging: Paging) -> _Sample:
    ids = in_order.with_only_columns(IMAGES.c.id).limit(written_out(SAMPLE)).subquery()
    numbered = select(ids.c.id, func.row_number().over().label("place")).subquery()
    is_last = numbered.c.place == written_out(SAMPLE)
    is_candidate = select(_is_candidate(parts)).where(_TEXT.image_id == numbered.c.id).scalar_subquery()
    sampling = select(numbered).where(is_last | is_candidate).limit(written_out(COMMON_HITS))
    rows = (await connection.execute(sampling, paging.parameters)).all()
    return _Sample(
        ids=[row.id for row in rows],
        is_whole_list=all(row.place < SAMPLE for row in rows),
        has_early_candidate=any(row.place < SAMPLE for row in rows),
    )


async def _has_more_than(connection: AsyncConnection, ids: Select[Any], count: int) -> bool:
    return await connection.scalar(ids.offset(written_out(count)).limit(written_out(1))) is not None


def _is_candidate(parts: list[str]) -> ColumnElement[bool]:
    """An image whose `forms` haven't been computed yet is a candidate in every search."""
    has_parts = and_(*(_TEXT.forms.like(like_pattern(part), escape="\\") for part in parts))
    return _TEXT.forms.is_(None) | has_parts


def _required_parts(wanted: ListFilter) -> list[str]:
    """Returns the longest pieces of text that the `forms` of every matching image must contain."""
    forms = [compared_name(wanted.name or "")]
    for word in wanted.words:
        forms += searched_words(word)
    reliable = "".join(character if _is_stored_as_is(character) else " " for character in " ".join(forms))
    longest_first = sorted(reliable.split(), key=len, reverse=True)
    return longest_first[:_MAX_PARTS]


def _is_stored_as_is(character: str) -> bool:
    """Whether `forms` is sure to spell this character as Python does.

    JSON escapes quotes, backslashes and control characters. And the database may follow another Unicode version, in
    which a small letter or a newer character has a capital.
    """
    return character not in '"\\' and unicodedata.ucd_3_2_0.category(character) not in ("Ll", "Cc", "Cn", "Cs")

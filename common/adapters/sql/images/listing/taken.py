"""The statements that filter and sort images by the time at which they were taken.

`taken_at` is ISO 8601 text, so it sorts by time. An image is *dated* if it has one. Two partial indexes have the dated
images in that order: `images_owner_taken`, and `images_taken` for admins. The index of another filter, such as a tag,
lacks the order, so all images that it finds must be sorted.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from sqlalchemy import ColumnElement, Select, TextClause, select, text, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import Row
from common.adapters.sql.images.listing.backlog_images import BACKLOG_STATUSES
from common.adapters.sql.images.listing.folders import ids_under
from common.adapters.sql.images.listing.paging import Paging, written_out
from common.adapters.sql.images.listing.rare_images import NEXT_IMAGES, are_few, is_among, rare_ids
from common.adapters.sql.images.listing.trash_and_versions import is_of, unindexed_value
from common.adapters.sql.images.tables import IMAGES, RENDITIONS, TAGS
from common.adapters.sql.jobs.states import HAS_JOB
from common.domain.images.list_filter import ListFilter

Condition = ColumnElement[bool] | TextClause

_C = IMAGES.c
# The condition of both indexes.
_IS_DATED = text("taken_at IS NOT NULL AND NOT deleted")
# This sorts after every character of a time, so "2024-05-01~" follows every time of that day.
_LAST = "~"


def taken_conditions(wanted: ListFilter) -> list[ColumnElement[bool]]:
    """Returns the conditions for the wanted period, in a form for which the database chooses no index."""
    if not (wanted.taken_from or wanted.taken_until):
        return []
    return [unindexed_value(_C.taken_at).between(*_period(wanted))]


def ids_taken(wanted: ListFilter) -> Select[Any] | None:
    """Selects the images of the wanted period. Returns None if no period is wanted."""
    if not (wanted.taken_from or wanted.taken_until):
        return None
    first, last = _period(wanted)
    return _latest_first(wanted.owner, first, [last]).with_only_columns(_C.id)


@dataclass(frozen=True, slots=True)
class DatedPages:
    """Finds the dated images of a page, the latest first.

    Attributes:
        before_taken: When the previous page's last image, `paging.before`, was taken.
    """

    wanted: ListFilter
    paging: Paging
    before_taken: str
    is_postgres: bool

    def in_order(self) -> Select[Any]:
        """Selects the period's images through the index, from the page's start."""
        first, last = _period(self.wanted)
        start = [self.before_taken, self.paging.before] if self.paging.before else [last]
        return _latest_first(self.wanted.owner, first, start)

    async def find(
        self, connection: AsyncConnection, conditions: Sequence[Condition], tag_variants: list[list[str]]
    ) -> Sequence[Row]:
        """Returns the page's rows, through the index that promises to read the fewest.

        Args:
            conditions: All filters of the list.
            tag_variants: For each wanted tag, the spellings in which it is stored.
        """
        other_filters = list(self._ids_of_other_filters(tag_variants))
        if not other_filters:
            return await self._rows(connection, self.in_order().where(*conditions))

        # If a filter or the period has few images, sorting all of those is cheap.
        of_period = self.in_order().with_only_columns(_C.id)
        for ids in (*other_filters, of_period):
            if await are_few(connection, ids):
                return await self._among(connection, ids, conditions)

        # Every filter has many images, so the period's next images probably fill the page.
        rows = await self._among(connection, of_period.limit(written_out(NEXT_IMAGES)), conditions)
        is_page_full = len(rows) == self.paging.limit
        if is_page_full:
            return rows
        return await self._among(connection, other_filters[0], conditions)

    async def sorted_rows(
        self, connection: AsyncConnection, is_candidate: Sequence[Condition], conditions: Sequence[Condition]
    ) -> Sequence[Row]:
        """Sorts all candidates, which an index must find, and checks the conditions only until the page is full."""
        taken_at = unindexed_value(_C.taken_at)
        is_owners = is_of(self.wanted.owner, is_postgres=self.is_postgres)
        dated = select(_C.id, taken_at.label("taken_at")).where(*is_candidate, is_owners, ~_C.deleted)
        dated = dated.where(taken_at.between(*_period(self.wanted)))
        if self.paging.before:
            dated = dated.where(tuple_(taken_at, _C.id) < (self.before_taken, self.paging.before))
        dated = dated.order_by(taken_at.desc(), _C.id.desc())
        # The offset keeps the database from merging the two queries, which would check the conditions before sorting.
        # Without `correlate(None)`, SQLAlchemy could take the subquery's `images` for those of the outer query.
        found = dated.offset(written_out(0)).correlate(None).subquery("dated")

        query = select(IMAGES).join_from(found, IMAGES, _C.id == unindexed_value(found.c.id)).where(*conditions)
        return await self._rows(connection, query.order_by(found.c.taken_at.desc(), found.c.id.desc()))

    async def _among(
        self, connection: AsyncConnection, ids: Select[Any], conditions: Sequence[Condition]
    ) -> Sequence[Row]:
        return await self.sorted_rows(connection, [is_among(ids, is_postgres=self.is_postgres)], conditions)

    async def _rows(self, connection: AsyncConnection, query: Select[Any]) -> Sequence[Row]:
        result = await connection.execute(query.limit(written_out(self.paging.limit)))
        return list(result.mappings())

    def _ids_of_other_filters(self, tag_variants: list[list[str]]) -> Iterator[Select[Any]]:
        """Yields a query for the images of each other filter that has an index."""
        wanted = self.wanted
        if (rare := rare_ids(wanted)) is not None:
            yield rare
        if wanted.status in BACKLOG_STATUSES:
            yield select(RENDITIONS.c.image_id).where(HAS_JOB)
        # The index of keys has no earlier versions.
        if wanted.key_prefix is not None and not wanted.only_earlier:
            yield ids_under(wanted.owner, wanted.key_prefix)
        for variants in tag_variants:
            tagged = select(TAGS.c.image_id).where(TAGS.c.tag.in_(variants))
            yield tagged if wanted.owner is None else tagged.where(TAGS.c.owner == wanted.owner)


def _period(wanted: ListFilter) -> tuple[str, str]:
    """Returns the two texts between which the wanted times lie."""
    return str(wanted.taken_from or ""), f"{wanted.taken_until or ''}{_LAST}"


def _latest_first(owner: str | None, first: str, before: list[Any]) -> Select[Any]:
    """Selects the images from the time `first` up to `before`, which is a time, or a time and an id.

    The owner is written as a range, and is part of the order. Otherwise PostgreSQL may read the index for admins.
    """
    columns = [_C.taken_at, _C.id]
    since = [first]
    if owner is not None:
        columns = [_C.owner, *columns]
        since = [owner, *since]
        before = [owner, *before]
    # Each bound is compared with as many columns as it has values, such as (owner, taken_at) >= ('ann', '2024').
    is_since = tuple_(*columns[: len(since)]) >= tuple(since)
    is_before = tuple_(*columns[: len(before)]) < tuple(before)
    return select(IMAGES).where(_IS_DATED, is_since, is_before).order_by(*(column.desc() for column in columns))

"""The statements about images that lists can leave out: those in the trash, and earlier versions.

Each kind has a partial index.
"""

from typing import Any
from uuid import UUID

from sqlalchemy import JSON, BigInteger, ColumnElement, Select, Table, cast, func, select, text, true, union_all

from common.adapters.sql.images.listing.paging import Paging, written_out
from common.adapters.sql.images.tables import IMAGES, IN_TRASH, TOTAL_CHANGES, TOTALS

_C = IMAGES.c
IS_EARLIER = _C.former_key.is_not(None) & _C.key.is_(None) & _C.trashed_key.is_(None)
# The condition of the index `images_former_key`.
HAS_FORMER_KEY = text("former_key IS NOT NULL AND NOT deleted")
# Likewise for `images_replacing`.
WANTS_KEY = text("wanted_key IS NOT NULL AND NOT deleted")
# Likewise for `images_trashed_with`.
WENT_ALONG = text("trashed_with IS NOT NULL AND NOT deleted")
# Likewise for `images_other_key`.
HAS_OTHER_KEY = text("coalesce(trashed_key, wanted_key, former_key) IS NOT NULL AND NOT deleted")


def other_key(*, is_postgres: bool) -> ColumnElement[str]:
    """The key that an image had when it was trashed, waits for, or has lost, as `images_other_key` has it."""
    key = func.coalesce(_C.trashed_key, _C.wanted_key, _C.former_key)
    return key.collate("C") if is_postgres else key


def trashed_with(image_id: UUID) -> Select[Any]:
    """Finds the earlier versions that went to the trash with an image, the oldest first."""
    return select(IMAGES).where(WENT_ALONG, _C.trashed_with == image_id).order_by(unindexed_value(_C.id))


def trash_page(paging: Paging, *, is_postgres: bool) -> Select[Any]:
    """Takes the parameters of `paging`."""
    rows = select(IMAGES).where(IN_TRASH, is_of(paging.owner, is_postgres=is_postgres))
    return paging.order.applied(rows, unindexed_value(_C.id)).limit(written_out(paging.limit))


def counted_tags(
    owner: str | None, after: str | None, limit: int, *, earlier: bool, is_postgres: bool
) -> Select[Any, int]:
    """See `Catalog.tag_counts`.

    Corrects the totals by their latest changes and the images outside the listing, and reads no other image.
    """

    def counts(table: Table) -> Select[Any]:
        rows = select(table.c.tag, func.sum(table.c.images).label("images")).where(table.c.tag > (after or ""))
        return rows.where(true() if owner is None else table.c.owner == owner).group_by(table.c.tag)

    outside = _tags_outside_listing(owner, earlier=earlier, is_postgres=is_postgres).subquery()
    corrections = union_all(counts(TOTAL_CHANGES), select(outside.c.tag, -outside.c.images)).cte("corrections")
    # Each corrected tag may drop out.
    enough = select(func.count() + limit).select_from(corrections).scalar_subquery()
    parts = union_all(
        select(counts(TOTALS).order_by(TOTALS.c.tag).limit(enough).subquery()), select(corrections)
    ).subquery()
    shown = cast(func.sum(parts.c.images), BigInteger)
    return (
        select(parts.c.tag, shown.label("images"))
        .group_by(parts.c.tag)
        .having(shown > 0)
        .order_by(parts.c.tag)
        .limit(limit)
    )


def _tags_outside_listing(owner: str | None, *, earlier: bool, is_postgres: bool) -> Select[Any, int]:
    labelled = select(_C.tags).where(is_of(owner, is_postgres=is_postgres))
    kinds = [labelled.where(IN_TRASH)]
    if not earlier:
        kinds.append(labelled.where(HAS_FORMER_KEY, IS_EARLIER, _C.trashed_at.is_(None)))
    rows = union_all(*kinds).subquery()
    each = (
        func.json_array_elements_text(cast(rows.c.tags, JSON)) if is_postgres else func.json_each(rows.c.tags)
    ).table_valued("value")
    return (
        select(each.c.value.label("tag"), func.count().label("images"))
        .join_from(rows, each, true())
        .group_by(each.c.value)
    )


def is_of(owner: str | None, *, is_postgres: bool) -> ColumnElement[bool]:
    """PostgreSQL knows whether the owner's index or the partial one has fewer rows.

    SQLite would always read the owner's.
    """
    return true() if owner is None else (_C.owner if is_postgres else unindexed_value(_C.owner)) == owner


def is_owned_by(owner: str | ColumnElement[str]) -> ColumnElement[bool]:
    """Compares the owner in a way that no index serves, so that the database reads the key's far shorter index."""
    return _C.owner.concat("") == owner


def unindexed_value(column: ColumnElement[Any]) -> ColumnElement[Any]:
    """The same value, in an expression that no index has."""
    return func.coalesce(column, column)

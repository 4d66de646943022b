"""The statements about images that lists can leave out: those in the trash, and earlier versions.

Each kind has a partial index.
"""

from typing import Any
from uuid import UUID

from sqlalchemy import BigInteger, ColumnElement, Select, Table, cast, func, select, text, true, union_all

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


def trash_page(paging: Paging) -> Select[Any]:
    """Reads `images_in_trash` or `images_owner_in_trash` in its order. Takes the parameters of `paging`."""
    rows = select(IMAGES).where(IN_TRASH)
    if paging.owner is not None:
        rows = rows.where(_C.owner == paging.owner)
    return paging.order.applied(rows, _C.id).limit(written_out(paging.limit))


def counted_tags(owner: str | None, after: str | None, limit: int, *, earlier: bool) -> Select[Any, int]:
    """See `Catalog.tag_counts`. Corrects the totals by their latest changes, and reads no image."""

    def counts(table: Table) -> Select[Any]:
        listed = table.c.images - table.c.trashed
        if not earlier:
            listed -= table.c.earlier
        rows = select(table.c.tag, func.sum(listed).label("images")).where(table.c.tag > (after or ""), listed != 0)
        return rows.where(true() if owner is None else table.c.owner == owner).group_by(table.c.tag)

    corrections = counts(TOTAL_CHANGES).cte("corrections")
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

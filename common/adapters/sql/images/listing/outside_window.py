"""Finds the images that are outside their windows: those that aren't public yet, and those that no longer are.

Each edge has a partial index on (id, edge, owner). It has a list's order, and the time is compared within it, so an
image whose window is open costs no read of the table.
"""

from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, Select, select, text, union

from common.adapters.sql.images.listing.paging import Paging, written_out
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.index_order import unindexed

_C = IMAGES.c
# Written as in the indexes, because SQLite compares the texts.
_IS_LISTED = text("trashed_at IS NULL AND NOT deleted")


def is_outside_window(now: ColumnElement[datetime]) -> ColumnElement[bool]:
    """The condition in a form that is never null, and that doesn't change which index a list reads."""
    return unindexed((_C.public_from > now) | (_C.public_until <= now))


def ids_outside_window(now: ColumnElement[datetime], paging: Paging, limit: int) -> Select[Any]:
    """Selects the next ids of such images outside the trash, in the page's order. Takes the parameters of `paging`."""

    def next_ids(edge: ColumnElement[datetime], is_outside: ColumnElement[bool]) -> Select[Any]:
        ids = select(_C.id).where(edge.is_not(None), _IS_LISTED, is_outside)
        if paging.owner is not None:
            ids = ids.where(_C.owner == paging.owner)
        # With the edge in the order, the planner prefers its index to the primary key.
        in_order = paging.order.applied(ids, _C.id).order_by(paging.order.by(edge))
        return select(in_order.limit(written_out(limit)).subquery())

    not_yet = next_ids(_C.public_from, _C.public_from > now)
    no_longer = next_ids(_C.public_until, _C.public_until <= now)
    both = union(not_yet, no_longer).subquery()
    return select(both.c.id).order_by(paging.order.by(both.c.id)).limit(written_out(limit))

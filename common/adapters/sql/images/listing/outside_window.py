"""Finds the images that are private or outside their windows, and those that aren't private.

Each edge has a partial index on (id, edge, owner). It has a list's order, and the time is compared within it, so an
image whose window is open costs no read of the table. A private image is stored with a window that never opens, so it
is in the index of `public_from`. The other images have an index on (id, owner), for when nearly all are private.
"""

from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, Select, select, text, union

from common.adapters.sql.images.listing.paging import Paging, written_out
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.index_order import unindexed
from common.domain.images.list_filter import ListFilter
from common.domain.images.stored_privacy import NEVER

_C = IMAGES.c
# Written as in the indexes, because SQLite compares the texts.
_IS_LISTED = text("trashed_at IS NULL AND NOT deleted")
_IS_NOT_PRIVATE = text("private IS NOT TRUE")


def is_outside_window(now: ColumnElement[datetime]) -> ColumnElement[bool]:
    """The condition in a form that is never null, and that doesn't change which index a list reads."""
    return unindexed((_C.public_from > now) | (_C.public_until <= now))


def candidate_queries(
    wanted: ListFilter, now: ColumnElement[datetime], paging: Paging, limit: int
) -> list[Select[Any]]:
    """Returns the queries for the next ids that may pass the filters `public` and `private`, each through one index.

    They leave out the trash, have the page's order, and take the parameters of `paging`.
    """
    queries = []
    if wanted.private:
        queries.append(_next_ids(_C.public_from, _C.public_from == NEVER, paging, limit))
    elif wanted.public is False:
        queries.append(_ids_outside_window(now, paging, limit))
    if wanted.private is False or wanted.public:
        queries.append(_ids_not_private(paging, limit))
    return queries


def _ids_outside_window(now: ColumnElement[datetime], paging: Paging, limit: int) -> Select[Any]:
    not_yet = _next_ids(_C.public_from, _C.public_from > now, paging, limit)
    no_longer = _next_ids(_C.public_until, _C.public_until <= now, paging, limit)
    both = union(not_yet, no_longer).subquery()
    return select(both.c.id).order_by(paging.order.by(both.c.id)).limit(written_out(limit))


def _next_ids(edge: ColumnElement[datetime], is_wanted: ColumnElement[bool], paging: Paging, limit: int) -> Select[Any]:
    ids = select(_C.id).where(edge.is_not(None), _IS_LISTED, unindexed(is_wanted))
    if paging.owner is not None:
        ids = ids.where(unindexed(_C.owner == paging.owner))
    # With the edge in the order, the planner prefers its index to the primary key.
    in_order = paging.order.applied(ids, _C.id).order_by(paging.order.by(edge))
    return select(in_order.limit(written_out(limit)).subquery())


def _ids_not_private(paging: Paging, limit: int) -> Select[Any]:
    ids = select(_C.id).where(_IS_NOT_PRIVATE, _IS_LISTED)
    if paging.owner is not None:
        ids = ids.where(unindexed(_C.owner == paging.owner))
    return paging.order.applied(ids, _C.id).order_by(paging.order.by(_C.owner)).limit(written_out(limit))

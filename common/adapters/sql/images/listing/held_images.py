"""Finds the images that are on hold, through the indexes that have only those."""

from typing import Any

from sqlalchemy import Select, select

from common.adapters.sql.images.listing.paging import Paging, written_out
from common.adapters.sql.images.tables import IMAGES, IS_HELD

_C = IMAGES.c


def held_ids(paging: Paging, limit: int) -> Select[Any]:
    """Selects the next ids in the page's order, also from the trash. Takes the parameters of `paging`."""
    ids = select(_C.id).where(IS_HELD)
    if paging.owner is not None:
        ids = ids.where(_C.owner == paging.owner)
    return paging.order.applied(ids, _C.id).limit(written_out(limit))

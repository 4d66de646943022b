"""Reads a long document for a list, without the rows of most pages. See common/domain/images/omitted_pages.py."""

import json
from dataclasses import replace

from sqlalchemy import func, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import Row
from common.adapters.sql.images.conversions import to_image
from common.adapters.sql.images.tables import IS_FIRST, IS_LISTED, RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.states import HAS_FAILED
from common.domain.images.image import Image
from common.domain.images.omitted_pages import listed_names, without_further_pages

_R = RENDITIONS.c
# An image takes its times from the renditions that come first in these orders.
_DECIDING_ORDERS = (_R.updated_at.desc(), _R.completed_at.desc(), _R.due_at)


async def read_long_document(connection: AsyncConnection, image_row: Row, max_renditions: int) -> Image | None:
    """Returns the image `without_further_pages`, or None if a list shows all of its names.

    Of the omitted pages, it reads those that have failed, and a few in each state. They give the same status as all.
    """
    if (image_row["pages"] or 1) == 1 or not image_row["names"]:
        return None
    names = json.loads(image_row["names"])
    listed = listed_names(names, max_renditions)
    if len(listed) == len(names):
        return None

    is_its = (_R.image_id == image_row["id"]) & IS_LISTED
    alike = _R.asked_by, _R.outcome, _R.state
    ranks = [func.row_number().over(partition_by=alike, order_by=order) for order in _DECIDING_ORDERS]
    is_shown = unindexed(IS_FIRST | HAS_FAILED | _R.processing.in_(listed.values()))
    is_needed = or_(is_shown, *(rank == 1 for rank in ranks)).label("is_needed")
    ranked = select(RENDITIONS, is_needed).where(is_its).subquery()
    rows = (await connection.execute(select(ranked).where(ranked.c.is_needed))).mappings().all()

    image = without_further_pages(to_image(image_row, rows), max_renditions)
    return image if rows else replace(image, deleted=True)

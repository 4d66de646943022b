"""Narrows a list to failed or just uploaded images, or to earlier versions.

Their partial indexes lack the list's order, so each finds all candidates. The list's other conditions still decide.
"""

from typing import Any

from sqlalchemy import ColumnElement, Select, any_, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.paging import written_out
from common.adapters.sql.images.listing.trash_and_versions import HAS_FORMER_KEY
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.jobs.states import HAS_FAILED, is_in
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import JobState

# With more candidates than this, the next images usually fill the page sooner.
MAX_RARE_ROWS = 5000
# How many of the next images are tried then.
NEXT_IMAGES = 1000

_RARE = IMAGES.alias("rare")
_EARLIER = select(_RARE.c.id).where(HAS_FORMER_KEY)
_R = RENDITIONS.c
# An image with the status has at least one such rendition.
# Without the order of the partial index, PostgreSQL would count many of them by reading the table from its start.
# The state stands twice, because PostgreSQL drops a column with a single value from the order.
_BY_STATUS = {
    ImageStatus.UPLOADED: select(_R.image_id).where(is_in(JobState.NEW, JobState.NEW)).order_by(_R.state),
    ImageStatus.FAILED: select(_R.image_id).where(HAS_FAILED).order_by(_R.id),
}


def rare_ids(wanted: ListFilter) -> Select[Any] | None:
    """Selects the candidates' ids from a partial index. Returns None if no such index serves the list."""
    if wanted.former_key:
        return _EARLIER.where(_RARE.c.former_key == wanted.former_key)
    if wanted.only_earlier:
        return _EARLIER
    return _BY_STATUS.get(wanted.status) if wanted.status else None


async def are_few(connection: AsyncConnection, ids: Select[Any]) -> bool:
    counting = select(func.count()).select_from(ids.limit(written_out(MAX_RARE_ROWS + 1)).subquery())
    return (await connection.execute(counting)).scalar_one() <= MAX_RARE_ROWS


def is_among(ids: Select[Any], *, is_postgres: bool) -> ColumnElement[bool]:
    """The condition that an image has one of the ids.

    PostgreSQL gets an array, because it may turn IN into a join that reads all images in order.
    """
    found = ids.correlate(None).scalar_subquery()
    return IMAGES.c.id == any_(func.array(found)) if is_postgres else IMAGES.c.id.in_(found)

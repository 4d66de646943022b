"""An image's status in SQL. It isn't stored, because workers that end a rendition don't lock its image."""

from functools import cache

from sqlalchemy import ColumnElement, case, func, select

from common.adapters.sql.images.listing.paging import written_out
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.states import status_in
from common.domain.images.rendition import AskedBy, ImageStatus

_ASKED = RENDITIONS.alias("asked")


@cache  # building it takes longer than executing it
def joint_status_is(status: ImageStatus) -> ColumnElement[bool]:
    """The condition that the renditions that an image's upload asked for have this status, taken together.

    See `ImageStatus.of_all`. An image without any is completed.
    """
    # One subquery with aggregates is a lookup for each image. For EXISTS, PostgreSQL may read all renditions.
    of_upload = (_ASKED.c.image_id == IMAGES.c.id) & (_ASKED.c.asked_by == AskedBy.UPLOAD)
    joint_status = select(_joint_status()).where(of_upload).correlate(IMAGES).scalar_subquery()
    return unindexed(joint_status == status)


def _joint_status() -> ColumnElement[str]:
    has_ended = _ASKED.c.outcome.is_not(None)
    is_running = status_in(_ASKED) == ImageStatus.PROCESSING
    outcome = case((_any(_ASKED.c.failure_code.is_not(None)), ImageStatus.FAILED), else_=ImageStatus.COMPLETED)
    return case(
        (~_any(~has_ended), outcome),
        (_any(has_ended | is_running), ImageStatus.PROCESSING),
        (_any(status_in(_ASKED) == ImageStatus.QUEUED), ImageStatus.QUEUED),
        else_=ImageStatus.UPLOADED,
    )


def _any(condition: ColumnElement[bool]) -> ColumnElement[bool]:
    return func.count().filter(condition) > written_out(0)

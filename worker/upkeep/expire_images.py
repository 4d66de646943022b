"""Delete images that are older than the operator wants to keep them, or that have been in the trash for long enough.

This marks them as deleted, and the loop of deletions removes their objects. An image that isn't final doesn't expire
until it is.
"""

from collections.abc import Container
from datetime import UTC, datetime, timedelta
from uuid import UUID

from common.domain.images.entry import Entry
from common.observability.telemetry import EXPIRED, about, log
from common.ports import Ports
from common.usecases.announce import announce_images

BATCH = 100


async def expire_images(
    ports: Ports, age: timedelta, exempt: Container[UUID] = (), *, now: datetime | None = None
) -> int:
    """Deletes images that were uploaded longer than `age` ago, except those in `exempt`, and returns how many.

    Raises Unavailable if the database is unavailable; what was marked until then is deleted all the same.
    """
    # By the database's clock and by this process's, so that one wrong clock deletes nothing.
    uploaded_before = min(await ports.upkeep.now(), now or datetime.now(UTC)) - age
    count = 0
    after: UUID | None = None
    while rows := [row for row in await ports.upkeep.scan(after, BATCH) if row.created_at < uploaded_before]:
        for row in rows:
            if row.id in exempt or not await _is_final(ports, row):
                continue
            if expired := await ports.images.mark_deleted(row.id, None, timedelta(0), spared=exempt):
                with about(row.original):
                    await announce_images(ports, [expired.image])
                    log.info("image expired")
                EXPIRED.inc()
                count += 1
        after = rows[-1].id
    return count


async def _is_final(ports: Ports, row: Entry) -> bool:
    """Whether this is an image, and all of its renditions are final."""
    if not row.is_image:
        return False
    image = (row.job.image if row.job else None) or await ports.images.get(row.id)
    return image is not None and all(each.status.is_final for each in image.renditions)


async def empty_trash(ports: Ports, age: timedelta, *, now: datetime | None = None) -> None:
    """Deletes images that were trashed longer than `age` ago.

    Raises Unavailable if the database is unavailable.
    """
    # By the database's clock and by this process's, so that one wrong clock deletes nothing.
    before = min(await ports.upkeep.now(), now or datetime.now(UTC)) - age
    while image_ids := await ports.upkeep.trashed_before(before, BATCH):
        for image_id in image_ids:
            if purged := await ports.upkeep.purge(image_id, before):
                await announce_images(ports, [purged.image])
                log.info("image purged from the trash", image_id=str(image_id), request_id=purged.image.request_id)

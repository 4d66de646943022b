"""Delete images that are older than the operator wants to keep them, or that have been in the trash for long enough.

This marks them as deleted, and the loop of deletions removes their objects. An image that isn't final doesn't expire
until it is, and a held one not until its hold has ended.
"""

from collections.abc import Container
from datetime import UTC, datetime, timedelta
from uuid import UUID

from common.domain.images.entry import Entry
from common.errors import OnHold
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
    while rows := await _uploaded_before(ports, uploaded_before, after):
        for row in rows:
            if row.id in exempt or not await _is_final(ports, row):
                continue
            try:
                expired = await ports.images.mark_deleted(row.id, None, timedelta(0), spared=exempt)
            except OnHold:  # since the scan
                continue
            if expired:
                with about(row.original):
                    await announce_images(ports, [expired.image])
                    log.info("image expired")
                EXPIRED.inc()
                count += 1
        after = rows[-1].id
    if held := await ports.upkeep.count_held(uploaded_before, trashed=False):
        log.info("retention skipped images on hold", images=held)
    return count


async def _uploaded_before(ports: Ports, before: datetime, after: UUID | None) -> list[Entry]:
    return [row for row in await ports.upkeep.scan(after, BATCH, with_held=False) if row.created_at < before]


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
            try:
                purged = await ports.upkeep.purge(image_id, before)
            except OnHold:  # since the query
                continue
            if purged:
                await announce_images(ports, [purged.image])
                log.info("image purged from the trash", image_id=str(image_id), request_id=purged.image.request_id)
    if held := await ports.upkeep.count_held(before, trashed=True):
        log.info("the trash keeps images on hold", images=held)

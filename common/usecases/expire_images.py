"""Delete images that are older than the operator wants to keep them.

This marks them as deleted, and the loop of deletions removes their objects. An image that isn't final stays until it is.
"""

from datetime import UTC, datetime, timedelta
from uuid import UUID

from common.domain.image import Image
from common.observability.telemetry import EXPIRED, about, log
from common.ports import Ports
from common.usecases.announce import announce

BATCH = 100


async def expire_images(ports: Ports, age: timedelta) -> int:
    """Deletes images that were uploaded longer than `age` ago, and returns how many. Raises Unavailable if the database is away;
    what was marked until then is deleted all the same."""
    # By the database's clock and by this process's, so that one wrong clock deletes nothing.
    uploaded_before = min(await ports.upkeep.now(), datetime.now(UTC)) - age
    count = 0
    after: UUID | None = None
    while images := [image for image in await ports.upkeep.scan(after, BATCH) if image.created_at < uploaded_before]:
        for image in images:
            if not await _is_final(ports, image):
                continue
            if expired := await ports.images.mark_deleted(image.id, None, timedelta(0)):
                with about(expired):
                    await announce(ports, expired)
                    log.info("image expired")
                EXPIRED.inc()
                count += 1
        after = images[-1].id
    return count


async def _is_final(ports: Ports, row: Image) -> bool:
    """Whether a row is that of an upload all of whose renditions are final."""
    if row.upload_id is not None or row.deleted:
        return False
    image = await ports.images.get(row.id) if row.has_more else row
    return image is not None and all(each.status.is_final for each in image.rows or (image,))

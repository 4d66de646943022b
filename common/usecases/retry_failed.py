"""Find failed images and process them again, for operators."""

from collections.abc import AsyncGenerator
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from common.domain.image import Image
from common.observability.telemetry import about, log
from common.ports import Ports
from common.usecases.announce import announce

PAGE = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedFilter:
    """Which failed images an operator means: those that match every field. An empty field matches all.

    `newer_than`: the time since the failure, by the database's clock."""

    ids: frozenset[UUID] = frozenset()
    codes: frozenset[str] = frozenset()
    owner: str | None = None
    newer_than: timedelta | None = None

    def matches(self, image: Image, now: datetime) -> bool:
        return (
            image.failure is not None
            and (not self.codes or image.failure.code in self.codes)
            and (self.owner is None or image.owner == self.owner)
            and (self.newer_than is None or now - image.updated_at < self.newer_than)
        )


async def find_failed(ports: Ports, wanted: FailedFilter) -> AsyncGenerator[Image, None]:
    """Yields the rows of matching renditions, the newest upload first. Raises Unavailable."""
    now = await ports.upkeep.now()
    if wanted.ids:
        for image_id in sorted(wanted.ids, reverse=True):
            # An id of the list may be that of a further rendition.
            found = await ports.images.get(image_id) or await ports.images.row(image_id)
            for row in found.rows or (found,) if found else ():
                if wanted.matches(row, now):
                    yield row
        return
    before: UUID | None = None
    while images := await ports.images.failures(owner=wanted.owner, before=before, limit=PAGE):
        for image in images:
            if wanted.matches(image, now):
                yield image
        before = images[-1].id


async def retry_failed(ports: Ports, row_id: UUID) -> bool:
    """Queues a failed rendition again, with all its attempts. The dispatcher of any worker publishes its message.

    Safe to repeat: returns False, and changes nothing, if it isn't failed any more. Raises Unavailable."""
    image = await ports.images.retry_failed(row_id)
    if image is None:
        return False
    await announce(ports, image)
    with about(image):
        log.info("failed image queued again")
    return True

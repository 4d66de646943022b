"""Delete images that have been in the trash for long enough. This marks them, and the loop of deletions removes their objects."""

from datetime import UTC, datetime, timedelta

from common.observability.telemetry import about, log
from common.ports import Ports
from common.usecases.images.announce import announce

BATCH = 100


async def empty_trash(ports: Ports, age: timedelta) -> None:
    """Deletes images that were trashed longer than `age` ago. Raises Unavailable if the database is unavailable."""
    # By the database's clock and by this process's, so that one wrong clock deletes nothing.
    before = min(await ports.upkeep.now(), datetime.now(UTC)) - age
    while image_ids := await ports.upkeep.trashed_before(before, BATCH):
        for image_id in image_ids:
            if jobs := await ports.upkeep.purge(image_id, before):
                with about(jobs[0]):
                    await announce(ports, *jobs)
                    log.info("image purged from the trash")

"""Delete the originals that are older than the operator wants to keep them. Their images and results stay."""

from collections import Counter
from collections.abc import Container, Sequence
from datetime import datetime, timedelta
from uuid import UUID

from common.domain.images.original_deletion import Obstacle
from common.domain.images.retention_rule import QueuedOriginal, RetentionRule
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.delete_originals import mark_originals_deleted, remove_originals

BATCH = 100
# These can end while the image keeps its version, so retention has to look again.
PASSING_OBSTACLES = frozenset({Obstacle.UNFINISHED, Obstacle.FAILED, Obstacle.WATERMARK, Obstacle.RESULT_LOST})
MIN_WAIT = timedelta(hours=1)
MAX_WAIT = timedelta(weeks=1)


async def expire_originals(
    ports: Ports, rule: RetentionRule, watermarks: Container[UUID], before: datetime, stored_until: datetime
) -> Counter[str]:
    """Deletes the originals that were stored before `before`. Returns how many it deleted, and skipped for each reason.

    Args:
        watermarks: The images that presets use.
        stored_until: No upload that began before this time is still running.

    Raises:
        Unavailable: The database or the object store is down. The next call goes on where this one has ended.
    """
    counts = Counter[str]()
    while True:
        passed = await ports.retention.queue_originals(min(before, stored_until), BATCH)
        last_batch: list[QueuedOriginal] = []
        # The same batch comes again only if its images are locked. They stay queued.
        while (batch := await ports.retention.queued_originals(rule, before, BATCH)) and batch != last_batch:
            counts += await _expire_batch(ports, batch, watermarks, before)
            last_batch = batch
        if passed < BATCH:
            break
    if counts:
        log.info("retention of originals applied", **counts)
    return counts


async def _expire_batch(
    ports: Ports, batch: Sequence[QueuedOriginal], watermarks: Container[UUID], before: datetime
) -> Counter[str]:
    counts = Counter[str]()
    skipped: dict[UUID, int] = {}
    postponed: dict[UUID, datetime] = {}
    obstacles: dict[UUID, Obstacle] = {}
    due: dict[UUID, int] = {}
    for original in batch:
        if original.stored_at >= before:  # it has come back since it was queued
            postponed[original.image_id] = original.stored_at
        elif original.is_spared:
            skipped[original.image_id] = original.version
            counts["of-source"] += 1
        elif original.image_id in watermarks:
            obstacles[original.image_id] = Obstacle.WATERMARK
        else:
            due[original.image_id] = original.version

    if due:
        deleted = await mark_originals_deleted(ports, due.keys(), versions=due)
        await remove_originals(ports, deleted)
        obstacles |= deleted.skipped
        counts["deleted"] = len(deleted.images)

    for original in batch:
        obstacle = obstacles.get(original.image_id)
        if obstacle in PASSING_OBSTACLES:
            postponed[original.image_id] = before + _wait_after(before - original.stored_at)
        elif obstacle:
            skipped[original.image_id] = original.version
    await ports.retention.skip_originals(skipped)
    await ports.retention.postpone_originals(postponed)
    return counts + Counter(each.value for each in obstacles.values())


def _wait_after(overdue: timedelta) -> timedelta:
    """The wait doubles with each attempt."""
    return min(max(overdue, MIN_WAIT), MAX_WAIT)

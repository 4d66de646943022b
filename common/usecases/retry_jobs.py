"""Queue failed or delayed jobs again, for an operator."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from uuid import UUID

from common.domain.accounts.audit import Action
from common.domain.accounts.principal import Actor
from common.domain.images.rendition import AskedBy, FailureCode
from common.domain.jobs.job import Job
from common.domain.jobs.job_selection import JobSelection
from common.errors import InvalidParameter, Unavailable
from common.observability.telemetry import CACHE_LOST_INVALIDATIONS, about, log
from common.ports import Ports
from common.usecases.announce import cache_image
from common.usecases.record_action import record_action

# Other writers wait for one batch at most.
BATCH = 100
MAX_JOBS = 1000
MAX_COUNTED = 20_000


async def retry_page(
    ports: Ports, selection: JobSelection, before: UUID | None, *, actor: Actor, dry_run: bool = False
) -> tuple[int, UUID | None]:
    """Retries up to MAX_JOBS jobs, or only counts up to MAX_COUNTED.

    Returns their number, and the next call's `before` if more may follow.

    A pass goes from the newest id to the oldest, so it ends, and never meets a job twice. Raises InvalidParameter.
    """
    since = selection.failed_since
    until = selection.failed_until
    if since and until and until < since:
        raise InvalidParameter("failed_until", "must not be earlier than failed_since")
    if selection.state == "delayed" and (selection.code or since or until):
        raise InvalidParameter(
            "state", "a delayed job hasn't failed, so leave out the code and the time of the failure"
        )
    ids, last = await ports.catalog.job_ids(selection, before=before, limit=MAX_COUNTED if dry_run else MAX_JOBS)
    if dry_run:
        return len(ids), last
    if selection.state == "delayed":
        return await end_pauses(ports, ids), last
    owners: set[str] = set()
    retried = 0
    async for job in retry_jobs(ports, ids):
        if selection.code is FailureCode.CANCELLED and job.owner not in owners:
            owners.add(job.owner)
            await record_action(ports, actor, Action.JOBS_RESTORE, job.owner)
        retried += 1
    return retried, last


async def end_pauses(ports: Ports, job_ids: Sequence[UUID]) -> int:
    """Makes delayed jobs due now, and returns their number.

    They keep their count of attempts.
    """
    ended = 0
    for start in range(0, len(job_ids), BATCH):
        jobs = await ports.dispatch.end_pauses(*job_ids[start : start + BATCH])
        await update_cache(ports, jobs)
        ended += len(jobs)
    return ended


async def retry_jobs(ports: Ports, job_ids: Sequence[UUID]) -> AsyncIterator[Job]:
    """Queues failed jobs again with all their attempts, and yields them.

    The dispatcher of any worker publishes their messages.

    Safe to repeat: leaves out jobs that aren't failed any more. No quota applies. Raises Unavailable.
    """
    for start in range(0, len(job_ids), BATCH):
        jobs = await ports.jobs.retry_failed(*job_ids[start : start + BATCH])
        await update_cache(ports, jobs)
        for job in jobs:
            with about(job):
                log.info("failed image queued again")
            yield job


async def update_cache(ports: Ports, jobs: list[Job]) -> None:
    """Updates the cache as `announce` does for each job, with a fixed number of round trips."""
    known = {job.image_id: job.image for job in jobs if job.rendition.asked_by is not AskedBy.LINK}
    images = [image for image in known.values() if image]
    if unread := [image_id for image_id, image in known.items() if image is None]:
        try:
            images += await ports.catalog.images_by_id(unread)
        except Unavailable:
            CACHE_LOST_INVALIDATIONS.inc(len(unread))
    await asyncio.gather(*(cache_image(ports, image) for image in images))

"""Queue failed jobs again, for an operator."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from uuid import UUID

from common.domain.job import Job, image_of
from common.domain.rendition import AskedBy
from common.errors import Unavailable
from common.observability.telemetry import CACHE_LOST_INVALIDATIONS, about, log
from common.ports import Ports
from common.usecases.announce import cache_image

# Other writers wait for one batch at most.
BATCH = 100


async def retry_jobs(ports: Ports, job_ids: Sequence[UUID]) -> AsyncIterator[Job]:
    """Queues failed jobs again with all their attempts, and yields them. The dispatcher of any worker publishes their messages.

    Safe to repeat: leaves out jobs that aren't failed any more. No quota applies. Raises Unavailable."""
    for start in range(0, len(job_ids), BATCH):
        jobs = await ports.jobs.retry_failed(*job_ids[start : start + BATCH])
        await _update_cache(ports, [job for job in jobs if job.asked_by is not AskedBy.LINK])
        for job in jobs:
            with about(job):
                log.info("failed image queued again")
            yield job


async def _update_cache(ports: Ports, jobs: list[Job]) -> None:
    """Does what `announce` does for each job, with a fixed number of round trips."""
    images = [image_of([job]) for job in jobs if not job.has_others]
    if unread := list({job.image_id for job in jobs if job.has_others}):
        try:
            images += await ports.catalog.images_by_id(unread)
        except Unavailable:
            CACHE_LOST_INVALIDATIONS.inc(len(unread))
    await asyncio.gather(*(cache_image(ports, image) for image in images))

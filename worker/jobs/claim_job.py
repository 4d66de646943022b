"""Claim a job for a message. The store decides which job is next, whichever the message names: see docs/architecture.md."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext, suppress
from datetime import timedelta
from uuid import UUID

from common.domain.image import Priority
from common.domain.job import Job
from common.domain.message import JobMessage
from common.observability.tracing import span
from common.ports.job_store import JobStore
from worker.jobs.capacity import MAX_POLL_SECONDS, POLL_SECONDS, Capacity, Claim, NotBegun

# Deleted images leave their messages behind. A busy worker drops those beyond this number, which take 10 MB in the broker.
ALLOWED_SURPLUS = 10_000
# Takes a message's place while the worker can't receive any. It names no job.
NO_MESSAGE = JobMessage(job_id=UUID(int=0), request_id="", queue=Priority.NORMAL)


@asynccontextmanager
async def claim_job(store: JobStore, capacity: Capacity, message: JobMessage, lease: timedelta) -> AsyncIterator[Claim | None]:
    """Waits for capacity, and claims a job. Yields None if none waits, or if the message is surplus. Raises NotBegun."""
    async with capacity.admitted(is_quarantined=message.is_quarantined):
        async with capacity.claiming:
            job, is_for_spare = await _claim(store, capacity, message, lease)
        with capacity.holding(job, is_for_spare=is_for_spare) if job else nullcontext() as claim:
            yield claim


async def _claim(store: JobStore, capacity: Capacity, message: JobMessage, lease: timedelta) -> tuple[Job | None, bool]:
    now = asyncio.get_running_loop().time
    while not (capacity.is_stopping or capacity.stands_aside):
        # Claim the named job itself if it may crash workers, or if its message didn't come from a priority's queue.
        if message.is_quarantined or message.queue is None:
            return await store.claim(message.job_id, lease), False
        if capacity.needs_job:
            with span("claim"):
                # The named job may be locked by its sender, or have no turn yet.
                return await store.claim_next(lease, otherwise=message.job_id), False
        if capacity.surplus_messages > ALLOWED_SURPLUS and message is not NO_MESSAGE:
            capacity.surplus_messages -= 1
            return None, False
        # Each job's progress wakes this loop too, which is no reason to poll much earlier.
        if capacity.offers_spare and capacity.poll_at - now() < POLL_SECONDS:
            capacity.poll_seconds = min(1.2 * capacity.poll_seconds, MAX_POLL_SECONDS)
            others = [each for each in await store.next_accounts() if each.owner not in capacity.owners]
            if others and (job := await store.claim_next(lease, others[0])):
                capacity.poll_seconds = POLL_SECONDS
                return job, True
            capacity.poll_at = now() + capacity.poll_seconds
        if not capacity.needs_job:
            with suppress(TimeoutError):
                async with asyncio.timeout(max(capacity.poll_at - now(), POLL_SECONDS)):
                    await capacity.changed.wait()
    raise NotBegun

"""Claim jobs for a message. The store decides which job is next, whichever the message names: see docs/architecture.md."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, suppress
from datetime import timedelta
from uuid import UUID

from common.domain.image import Priority
from common.domain.job import Job
from common.domain.message import JobMessage
from common.observability.telemetry import PROCESSED, log
from common.observability.tracing import span
from common.ports.job_store import JobStore
from worker.jobs.held_jobs import MAX_POLL_SECONDS, POLL_SECONDS, Capacity, Claim, NotBegun

# Deleted images leave their messages behind. A busy worker drops those beyond this number, which take 10 MB in the broker.
ALLOWED_SURPLUS = 10_000
# Takes a message's place while the worker can't receive any. It names no job.
NO_MESSAGE = JobMessage(job_id=UUID(int=0), request_id="", queue=Priority.NORMAL)


@asynccontextmanager
async def claim_jobs(store: JobStore, capacity: Capacity, message: JobMessage, lease: timedelta) -> AsyncIterator[list[Claim]]:
    """Waits for capacity, and claims a batch. It is empty if no job waits, or if the message is surplus. Raises NotBegun."""
    async with capacity.admitted(is_quarantined=message.is_quarantined):
        async with capacity.claiming:
            if message.queue and not message.is_quarantined and message is not NO_MESSAGE and capacity.spend_message():
                jobs, is_for_spare = list[Job](), False
            else:
                jobs, is_for_spare = await _claim(store, capacity, message, lease)
                if not jobs and message is not NO_MESSAGE:
                    PROCESSED.labels("not-claimed").inc()
                    log.info("job not claimed: the image is gone, final, claimed by another worker, or has enough other messages")
        with ExitStack() as held:
            claims = [held.enter_context(capacity.holding(job, is_for_spare=is_for_spare)) for job in jobs]
            for claim in claims[1:]:
                claim.lacks_message = True
            yield claims


async def _claim(store: JobStore, capacity: Capacity, message: JobMessage, lease: timedelta) -> tuple[list[Job], bool]:
    now = asyncio.get_running_loop().time
    while not (capacity.is_stopping or capacity.stands_aside):
        # Claim the named job itself if it may crash workers, or if its message didn't come from a priority's queue.
        if message.is_quarantined or message.queue is None:
            job = await store.claim(message.job_id, lease)
            return [job] if job else [], False
        if capacity.needs_job:
            with span("claim"):
                # The named job may be locked by its sender, or have no turn yet.
                return await store.claim_batch(lease, otherwise=message.job_id, max_seconds=capacity.batch_seconds), False
        if capacity.surplus_messages > ALLOWED_SURPLUS and message is not NO_MESSAGE:
            capacity.surplus_messages -= 1
            return [], False
        # Each job's progress wakes this loop too, which is no reason to poll much earlier.
        if capacity.offers_spare and capacity.poll_at - now() < POLL_SECONDS:
            capacity.poll_seconds = min(1.2 * capacity.poll_seconds, MAX_POLL_SECONDS)
            others = [each for each in await store.next_accounts() if each.owner not in capacity.owners]
            if others and (jobs := await store.claim_batch(lease, others[0])):
                capacity.poll_seconds = POLL_SECONDS
                return jobs, True
            capacity.poll_at = now() + capacity.poll_seconds
        if not capacity.needs_job:
            with suppress(TimeoutError):
                async with asyncio.timeout(max(capacity.poll_at - now(), POLL_SECONDS)):
                    await capacity.changed.wait()
    raise NotBegun

"""Claim a job for a message, as soon as the worker has capacity for it.

The store decides which job is next, whichever job the message names. docs/architecture.md explains how.

A render can't be interrupted, and may take a minute. So a worker has a spare process. While slow pictures occupy the others, it
renders for an owner who has none of them.
"""

import asyncio
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext, suppress
from datetime import timedelta

from common.domain.job import Account, Job
from common.domain.message import JobMessage
from common.observability.tracing import span
from common.ports.job_store import JobStore
from worker.jobs.held_jobs import Claim, HeldJobs, NotBegun
from worker.renders.render_slots import RenderSlots

# How often a busy worker asks for a job for its spare process. That job's message may be behind a whole backlog.
# The pause grows while it finds none.
POLL_SECONDS, MAX_POLL_SECONDS = 0.1, 0.35
# Deleted images leave their messages behind. A busy worker drops those beyond this number, which take 10 MB in the broker.
ALLOWED_SURPLUS = 10_000


class JobSlots:
    """The jobs of one worker. `processes`: how many pictures it renders at once, without the spare process."""

    def __init__(self, processes: int) -> None:
        self._processes = processes
        self.capacity = processes + 2
        """How many unacknowledged messages the worker needs: one for each process, and two for its next claims."""
        self.surplus_messages = 0
        """How many more messages the queues have than there are unfinished jobs."""
        self.renders = RenderSlots(processes)
        self.held = HeldJobs(self.renders)
        self._claiming = asyncio.Lock()
        self._poll_seconds = POLL_SECONDS

    @property
    def lacks_messages(self) -> bool:
        """Whether a process is idle, and no message waits for it."""
        return len(self.held.unrendered) < self._processes and not self._claiming.locked()

    @asynccontextmanager
    async def claimed(self, store: JobStore, message: JobMessage, lease: timedelta) -> AsyncIterator[Claim | None]:
        """Waits for capacity, claims a job, and yields it. Yields None if no job waits, or if the message is surplus.

        Raises NotBegun if the worker is stopping."""
        async with self._claiming:
            job, is_for_spare = await self._claim(store, message, lease)
        with self.held.holding(job, is_for_spare=is_for_spare) if job else nullcontext() as claim:
            yield claim

    async def _claim(self, store: JobStore, message: JobMessage, lease: timedelta) -> tuple[Job | None, bool]:
        """Returns the job, and whether it is for the spare process."""
        while not self.held.is_stopping:
            # Claim the named job itself if it may crash workers, or if its message didn't come from a priority's queue.
            if message.is_quarantined or message.queue is None:
                return await store.claim(message.image_id, lease), False
            if self.held.needs_job:
                with span("claim"):
                    # The named job may be locked by its sender, or have no turn yet.
                    return await store.claim_next(lease, newest_link=_is_newest_link_next(), otherwise=message.image_id), False
            if self.surplus_messages > ALLOWED_SURPLUS:
                self.surplus_messages -= 1
                return None, False
            account = await self._account_for_spare(store)
            if account and (job := await store.claim_next(lease, account, newest_link=_is_newest_link_next())):
                self._poll_seconds = POLL_SECONDS
                return job, True
            if not self.held.needs_job:
                has_slow_job = any(each.is_slow for each in self.held.unrendered)
                with suppress(TimeoutError):
                    async with asyncio.timeout(self._poll_seconds if has_slow_job else POLL_SECONDS):
                        await self.held.changed.wait()
        raise NotBegun

    async def _account_for_spare(self, store: JobStore) -> Account | None:
        claims = self.held.unrendered
        # One owner's jobs never use the spare process, however many they are.
        is_spare_free = len(claims) <= self._processes or len({each.job.owner for each in claims}) == 1
        if not (is_spare_free and any(each.is_slow for each in claims)) or self.held.is_full(spare=1):
            return None
        self._poll_seconds = min(1.2 * self._poll_seconds, MAX_POLL_SECONDS)
        accounts = await store.next_accounts()
        return next((each for each in accounts if each.owner not in {claim.job.owner for claim in claims}), None)


def _is_newest_link_next() -> bool:
    """Half of the links' turns go to the newest link, whose visitor is likely still there. The others keep old ones moving."""
    return bool(random.getrandbits(1))

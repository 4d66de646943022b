"""Claim a job for a message, as soon as the worker has capacity for it.

The store decides which job is next, whichever job the message names. docs/architecture.md explains how.

A render can't be interrupted, and may take a minute. So a worker has a spare process. While slow pictures occupy the others, it
renders for an owner who has none of them.
"""

import asyncio
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from typing import NamedTuple

from common.domain.cost import estimated_seconds
from common.domain.job import Account, Job
from common.domain.message import JobMessage
from common.observability.tracing import span
from common.ports.job_store import JobStore
from worker.renders.render_slots import RenderSlots

# A job is slow if it is estimated to take longer than this, or has done so already.
SLOW_SECONDS = 0.5
# How often a busy worker asks for a job for its spare process. That job's message may be behind a whole backlog.
POLL_SECONDS = 0.1
# Deleted images leave their messages behind. A busy worker drops those beyond this number, which take 10 MB in the broker.
ALLOWED_SURPLUS = 10_000


class _Running(NamedTuple):
    """`slow_at`: from when on the job is slow, by the event loop's clock."""

    job: Job
    slow_at: float


class JobSlots:
    """The jobs of one worker. `processes`: how many pictures it renders at once, without the spare process."""

    def __init__(self, processes: int) -> None:
        self._processes = processes
        self.capacity = processes + 2
        """How many messages the worker needs at once: one more job fetches or stores its picture, and one has the spare process."""
        self.surplus_messages = 0
        """How many more messages the queues have than there are unfinished jobs."""
        self._running: list[_Running] = []
        self.renders = RenderSlots(processes)
        self._claiming = asyncio.Lock()
        self._freed = asyncio.Event()

    @property
    def lacks_messages(self) -> bool:
        """Whether a process is idle, and no message waits for it."""
        return len(self._running) < self._processes and not self._claiming.locked()

    @asynccontextmanager
    async def claimed(self, store: JobStore, message: JobMessage, lease: timedelta) -> AsyncIterator[Job | None]:
        """Waits for capacity, claims a job, and yields it. Yields None if no job waits, or if the message is surplus."""
        async with self._claiming:
            job = await self._claim(store, message, lease)
        if job is None:
            yield None
            return
        running = _Running(job, _now() + (0 if estimated_seconds(job) > SLOW_SECONDS else SLOW_SECONDS))
        self._running.append(running)
        try:
            yield job
        finally:
            self._running.remove(running)
            self._freed.set()
            self._freed.clear()

    async def _claim(self, store: JobStore, message: JobMessage, lease: timedelta) -> Job | None:
        # Claim the named job itself if it may crash workers, or if its message didn't come from a priority's queue.
        if message.is_quarantined or message.queue is None:
            return await store.claim(message.image_id, lease)
        while not self._has_capacity():
            if self.surplus_messages > ALLOWED_SURPLUS:
                self.surplus_messages -= 1
                return None
            account = await self._account_for_spare(store)
            if account and (job := await store.claim_next(lease, account, newest_link=_is_newest_link_next())):
                return job
            if not self._has_capacity():
                with suppress(TimeoutError):
                    async with asyncio.timeout(POLL_SECONDS):
                        await self._freed.wait()
        with span("claim"):
            # The named job may be locked by its sender, or have no turn yet.
            return await store.claim_next(lease, newest_link=_is_newest_link_next(), otherwise=message.image_id)

    def _has_capacity(self) -> bool:
        """One job is claimed ahead, but not behind a slow one: another worker may be free sooner."""
        ahead = 0 if self._has_slow_job() else 1
        return len(self._running) < self._processes + ahead

    def _has_slow_job(self) -> bool:
        return any(each.slow_at <= _now() for each in self._running)

    async def _account_for_spare(self, store: JobStore) -> Account | None:
        owners = {each.job.owner for each in self._running}
        # One owner's jobs never use the spare process, however many they are.
        is_spare_free = len(self._running) <= self._processes or len(owners) == 1
        if not (is_spare_free and self._has_slow_job()):
            return None
        accounts = await store.next_accounts()
        return next((each for each in accounts if each.owner not in {job.owner for job, _ in self._running}), None)


def _is_newest_link_next() -> bool:
    """Half of the links' turns go to the newest link, whose visitor is likely still there. The others keep old ones moving."""
    return bool(random.getrandbits(1))


def _now() -> float:
    return asyncio.get_running_loop().time()

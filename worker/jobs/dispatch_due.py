"""Put due jobs on the queue.

A job is due if nobody published it, its retry is due, or its worker died. Every worker does this in a loop, and no two
get the same job.

A message only wakes a worker, which then claims the next job from the database. So a waiting job gets a second message
only if the queues could run empty, or if it is quarantined: it may have crashed a worker, and has to run alone.

A worker that can't reach the broker sends nothing. It only marks the jobs as queued, and claims them from the database.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Hashable
from dataclasses import dataclass
from datetime import timedelta

from common.domain.images.image import Priority
from common.domain.images.rendition import Failure, FailureCode
from common.domain.jobs.job import Job, RetryPolicy
from common.domain.jobs.report import Tally
from common.errors import Unavailable
from common.observability.telemetry import DISPATCHED, about, log
from common.observability.tracing import span
from common.ports import Ports
from common.usecases.announce import announce
from common.usecases.publish_job import send_job
from worker.jobs.end_attempt import give_up, send_dead_letter

BATCH = 100
# A job whose message could not be sent is due again after this time.
HOLD = timedelta(seconds=10)
# How many of the next jobs get another message when the queues have less than a batch.
REFILL = 5 * BATCH
# How long a worker may take from receiving a message to its claim.
CLAIM_WITHIN = timedelta(seconds=1)
_DEAD_LETTER_QUEUE = "dead"


@dataclass(frozen=True, slots=True, kw_only=True)
class DispatchPolicy:
    """The rules for sending a job's message again.

    `stale_after`: how long an image waits in the queue before its message may be lost.
    """

    stale_after: timedelta
    retry: RetryPolicy


async def dispatch_due(
    ports: Ports,
    tally: Tally,
    policy: DispatchPolicy,
    is_stopping: Callable[[], bool] = lambda: False,
    lacks_broker: Callable[[], bool] = lambda: False,
) -> None:
    """Dispatches until nothing is due, a service is unavailable, or the worker stops.

    `lacks_broker`: says whether this worker can't reach the broker at the moment.
    """
    try:
        async for jobs in _due_batches(ports):
            batch = _BatchDispatcher(ports, tally, policy, lacks_broker)
            await batch.dispatch(jobs)
            if batch.unavailable_queues or is_stopping():
                return
    except Unavailable as error:
        DISPATCHED.labels("unavailable").inc()
        log.warning("dispatching postponed", service=error.service, reason=error.reason)


async def refill_queues(
    ports: Ports, stale_after: timedelta, claim_within: timedelta = CLAIM_WITHIN, *, is_idle: bool = False
) -> None:
    """Sends the next jobs' messages again, in case they were lost.

    It does so soon if the queues are empty, and after `stale_after` if they may be nearly so.

    `is_idle`: this worker gets no messages, so those in the queues may be stuck.
    """
    messages = await _count_messages(ports)
    may_run_empty = is_idle or messages is None or messages < BATCH
    if not may_run_empty:
        return

    min_waited = stale_after
    if messages == 0:
        # Workers may have just received the last messages. Give them time to claim those jobs.
        await asyncio.sleep(claim_within.total_seconds())
        min_waited = min(stale_after, 2 * claim_within)

    try:
        for job in await ports.dispatch.take_waiting(min_waited, stale_after, REFILL):
            with span("dispatch", parent=job.original.traceparent):
                await send_job(ports, job)
            DISPATCHED.labels("published").inc()
    except Unavailable as error:
        log.warning("search for lost messages postponed", service=error.service, reason=error.reason)


async def _count_messages(ports: Ports) -> int | None:
    """Returns how many messages wait in the job queues, or None if that is unknown."""
    if not ports.gauge:
        return None
    try:
        depths = await ports.gauge.depths()
    except Unavailable:
        return None
    return sum(depths[queue] for queue in Priority) if depths else None


async def _due_batches(ports: Ports) -> AsyncIterator[list[Job]]:
    """Yields batches of due jobs, starting with those that have been due for longest.

    After a full batch, each owner gets a batch of their own, so one owner's backlog doesn't delay the others.
    """
    while oldest := await ports.dispatch.take_due(BATCH, HOLD):
        yield oldest
        if len(oldest) < BATCH:
            return

        owner = ""  # sorts before every owner
        while of_owner := await ports.dispatch.take_due(BATCH, HOLD, after_owner=owner):
            yield of_owner
            owner = of_owner[0].owner


class _BatchDispatcher:
    """Dispatches one batch of due jobs.

    After a queue has refused a message, the batch skips that queue's jobs, so it doesn't delay the other queues.
    """

    def __init__(self, ports: Ports, tally: Tally, policy: DispatchPolicy, lacks_broker: Callable[[], bool]) -> None:
        self._ports = ports
        self._tally = tally
        self._policy = policy
        self._lacks_broker = lacks_broker
        self._dispatched_groups: set[Hashable] = set()
        self.unavailable_queues: set[str] = set()

    async def dispatch(self, jobs: list[Job]) -> None:
        # A job that may crash a worker comes last, after the jobs that only ran beside it.
        for job in sorted(jobs, key=lambda job: job.crashes):
            queue = _DEAD_LETTER_QUEUE if job.has_outcome else job.queue
            if self._skips(queue):
                continue

            with about(job), span("dispatch", parent=job.original.traceparent):
                try:
                    await self._dispatch_job(job)
                except Unavailable as error:
                    DISPATCHED.labels("unavailable").inc()
                    log.warning("image not dispatched", service=error.service, reason=error.reason, queue=queue)
                    self.unavailable_queues.add(queue)

    def _skips(self, queue: str) -> bool:
        return queue in self.unavailable_queues or (queue == _DEAD_LETTER_QUEUE and self._lacks_broker())

    async def _dispatch_job(self, job: Job) -> None:
        """Queues the job, unless it has ended or has crashed too many workers."""
        lacks_broker = self._lacks_broker()

        if job.has_outcome:  # it is due only because its dead letter isn't confirmed
            if job.rendition.failure is not None:
                await send_dead_letter(self._ports, job)
            DISPATCHED.labels("dead-letter").inc()
        elif job.crashes and await self._give_up_after_crashes(job):
            DISPATCHED.labels("given-up").inc()
        else:
            await self._queue(job, lacks_broker=lacks_broker)

    async def _queue(self, job: Job, *, lacks_broker: bool) -> None:
        """Sends the job's message if there is a broker, and marks the job as queued."""
        if job.is_quarantined:
            if lacks_broker:  # only its own message makes a worker run it alone
                return
        elif job.message_group in self._dispatched_groups:  # an image's renditions share one message
            return

        if not lacks_broker:
            await send_job(self._ports, job)
        if not job.is_quarantined:
            self._dispatched_groups.add(job.message_group)

        queued = await self._ports.dispatch.mark_queued(job.id, job.fence, self._policy.stale_after)
        if queued:
            await announce(self._ports, queued)
        DISPATCHED.labels("unavailable" if lacks_broker else "published").inc()
        log.info("image dispatched", attempts=job.rendition.attempts)

    async def _give_up_after_crashes(self, job: Job) -> bool:
        """Fails the job if its attempts are used up, and otherwise logs the crash.

        Returns whether it gave the job up.
        """
        detail = (
            f"Processing was attempted {job.rendition.attempts} times. The last {job.crashes} times, the worker died. "
            "Tell the operator."
        )
        failure = Failure(code=FailureCode.ATTEMPTS_EXHAUSTED, detail=detail)
        if await give_up(self._ports, self._tally, self._policy.retry, job, failure, error=None):
            return True

        log.warning("a worker died while it processed the image", deaths=job.crashes, alone_next=job.is_quarantined)
        return False

"""Put due jobs on the queue.

A job is due if nobody published it, its retry is due, or its worker died. Every worker does this in a loop, and no two
get the same job.

A message only wakes a worker. So a waiting job gets another only if the workers could run out, or if it is quarantined.
A worker that can't receive messages sends none. It only marks the jobs as queued, and claims them from the rows.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Hashable
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta

from common.domain.image import Priority
from common.domain.job import Job, RetryPolicy
from common.domain.rendition import Failure, FailureCode
from common.domain.report import Tally
from common.errors import Unavailable
from common.observability.telemetry import DISPATCHED, about, log
from common.observability.tracing import span
from common.ports import Ports
from common.usecases.announce import announce
from common.usecases.publish_job import send_job
from worker.jobs.end_attempt import give_up, send_dead_letter

BATCH = 100
# An image that was taken but could not be published is due again after this time.
HOLD = timedelta(seconds=10)
# How many of the next jobs get another message when the queues have less than a batch.
REFILL = 5 * BATCH
# How long a worker may take from receiving a message to its claim.
CLAIM_WITHIN = timedelta(seconds=1)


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
    """Dispatches until nothing is due, a service is unavailable, or the worker stops."""
    try:
        async for taken in _due_batches(ports):
            if not await _dispatch_all(ports, tally, policy, taken, lacks_broker) or is_stopping():
                return
    except Unavailable as error:
        DISPATCHED.labels("unavailable").inc()
        log.warning("dispatching postponed", service=error.service, reason=error.reason)


async def refill_queues(
    ports: Ports, stale_after: timedelta, claim_within: timedelta = CLAIM_WITHIN, *, is_idle: bool = False
) -> None:
    """Sends the next jobs' messages again.

    It does so soon if the queues are empty, and after `stale_after` if they may be nearly so.

    `is_idle`: this worker gets no messages, so those in the queues may be stuck.
    """
    messages = None
    waited = stale_after
    with suppress(Unavailable):  # then it is as without a gauge
        if ports.gauge and (depths := await ports.gauge.depths()):
            messages = sum(depths[queue] for queue in Priority)
    if messages == 0:
        await asyncio.sleep(claim_within.total_seconds())
        waited = min(stale_after, 2 * claim_within)
    try:
        if is_idle or messages is None or messages < BATCH:
            for job in await ports.dispatch.take_waiting(waited, stale_after, REFILL):
                with span("dispatch", parent=job.upload.traceparent):
                    await send_job(ports, job)
                DISPATCHED.labels("published").inc()
    except Unavailable as error:
        log.warning("search for lost messages postponed", service=error.service, reason=error.reason)


async def _due_batches(ports: Ports) -> AsyncIterator[list[Job]]:
    """Yields the images that have been due for longest.

    If they fill a batch, each owner gets a batch before the next of them.
    """
    while oldest := await ports.dispatch.take_due(BATCH, HOLD):
        yield oldest
        if len(oldest) < BATCH:
            return
        owner = ""
        while of_owner := await ports.dispatch.take_due(BATCH, HOLD, after_owner=owner):
            yield of_owner
            owner = of_owner[0].owner


async def _dispatch_all(
    ports: Ports, tally: Tally, policy: DispatchPolicy, jobs: list[Job], lacks_broker: Callable[[], bool]
) -> bool:
    """Returns whether all queues took their messages.

    One that is full or too slow doesn't delay the others.
    """
    closed: set[str] = set()
    sent: set[Hashable] = set()
    # Images that may kill workers come last, after the images that were processed beside them.
    for job in sorted(jobs, key=lambda job: job.crashes):
        queue = "dead" if job.state.has_outcome else job.queue
        if queue in closed or (queue == "dead" and lacks_broker()):
            continue
        with about(job), span("dispatch", parent=job.upload.traceparent):
            try:
                await _dispatch(ports, tally, policy, job, sent, lacks_broker=lacks_broker())
            except Unavailable as error:
                DISPATCHED.labels("unavailable").inc()
                log.warning("image not dispatched", service=error.service, reason=error.reason, queue=queue)
                closed.add(queue)
    return not closed


async def _dispatch(
    ports: Ports, tally: Tally, policy: DispatchPolicy, job: Job, sent: set[Hashable], *, lacks_broker: bool
) -> None:
    """Sends a due job's message or dead letter, or gives the job up.

    `sent`: the groups that already have a message.

    One message covers all of a group's renditions, except quarantined ones.
    """
    if job.state.has_outcome:
        if job.failure is not None:
            await send_dead_letter(ports, job)
        DISPATCHED.labels("dead-letter").inc()
        return
    if job.crashes:
        detail = (
            f"Processing was attempted {job.attempts} times. The last {job.crashes} times, the worker died. "
            "Tell the operator."
        )
        if await give_up(
            ports, tally, policy.retry, job, Failure(code=FailureCode.ATTEMPTS_EXHAUSTED, detail=detail), None
        ):
            DISPATCHED.labels("given-up").inc()
            return
        log.warning("a worker died while it processed the image", deaths=job.crashes, alone_next=job.is_quarantined)
    if job.message_group in sent and not job.is_quarantined:
        return
    if not lacks_broker:
        await send_job(ports, job)
    elif job.is_quarantined:  # only its own message makes a worker run it alone
        return
    if not job.is_quarantined:
        sent.add(job.message_group)
    if queued := await ports.dispatch.mark_queued(job.id, job.fence, policy.stale_after):
        await announce(ports, queued)
    DISPATCHED.labels("unavailable" if lacks_broker else "published").inc()
    log.info("image dispatched", attempts=job.attempts)

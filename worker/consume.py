"""Receives messages while the worker has capacity, runs their jobs, and acknowledges, requeues or rejects each message."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import aclosing, asynccontextmanager
from enum import StrEnum
from typing import Any

import structlog

from common.domain.message import JobMessage, decode
from common.errors import Unavailable, UnreadableMessage
from common.observability.telemetry import DELIVERIES, log
from common.observability.tracing import span
from common.ports.broker import Delivery, JobSource
from worker.jobs.held_jobs import NotBegun

# Gets the message, and a function to call once it has claimed a job for it.
Handle = Callable[[JobMessage, Callable[[], None]], Awaitable[None]]
# Of a worker's unacknowledged messages, this many are left for its next claims.
FOR_NEXT_CLAIMS = 2
# After an outage the next message would most likely meet the same outage.
PAUSE_SECONDS = 1.0


class MessageOutcome(StrEnum):
    """ACK: done, or the row says what comes next. REQUEUE: any worker may try again. REJECT: the message can't be read."""

    ACK = "ack"
    REQUEUE = "requeue"
    REJECT = "reject"


async def consume(source: JobSource, handle: Handle, capacity: int, stop: asyncio.Event, shutdown_seconds: float) -> None:
    """Handles messages, of which up to `capacity` are unacknowledged, until `stop` is set.

    Then receives no more messages, lets the running jobs finish for `shutdown_seconds`, and cancels and requeues the rest."""
    messages = _Messages(handle, capacity)
    running = messages.running
    receiving = asyncio.create_task(messages.receive(source))
    stopping = asyncio.create_task(stop.wait())
    try:
        await asyncio.wait([receiving, stopping], return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in (receiving, stopping):
            task.cancel()
        await asyncio.wait([receiving, stopping])
        if running:
            log.info("stopping: waiting for running jobs", jobs=len(running), limit_seconds=shutdown_seconds)
            await asyncio.wait(running, timeout=shutdown_seconds)
        for task in running:
            task.cancel()
        await asyncio.gather(*running, return_exceptions=True)
    if not receiving.cancelled():
        receiving.result()


class _Messages:
    """Handles each message in a task, and then responds to the broker.

    A worker that is far from the store holds many jobs. A message for each would need a deep prefetch, which hides a backlog from
    idle workers. So further jobs acknowledge theirs once the claim is committed: if the worker dies, the lease brings them back."""

    def __init__(self, handle: Handle, capacity: int) -> None:
        self._handle, self._capacity = handle, capacity
        self._free, self._neighbours = asyncio.Semaphore(capacity), _Neighbours()
        self._with_job: set[object] = set()
        self.running: set[asyncio.Task[None]] = set()

    async def receive(self, source: JobSource) -> None:
        async with aclosing(source.deliveries(self._capacity)) as deliveries:
            await self._free.acquire()
            async for delivery in deliveries:
                self._start(self._run(delivery))
                await self._free.acquire()

    def _start(self, work: Coroutine[None, None, None]) -> None:
        self.running.add(task := asyncio.create_task(work))
        task.add_done_callback(self.running.discard)

    async def _run(self, delivery: Delivery) -> None:
        task, outcome, is_acknowledged = asyncio.current_task(), MessageOutcome.REQUEUE, False

        def on_claim() -> None:
            nonlocal is_acknowledged
            if is_acknowledged := len(self._with_job) >= self._capacity - FOR_NEXT_CLAIMS:
                self._start(self._respond(delivery, MessageOutcome.ACK))
            else:
                self._with_job.add(task)

        try:
            outcome = await _process(delivery, lambda job: self._handle(job, on_claim), self._neighbours)
        finally:
            self._with_job.discard(task)
            if not is_acknowledged:
                await self._respond(delivery, outcome)

    async def _respond(self, delivery: Delivery, outcome: MessageOutcome) -> None:
        _count(outcome)
        try:
            match outcome:
                case MessageOutcome.ACK:
                    await delivery.ack()
                case MessageOutcome.REQUEUE:
                    await delivery.requeue()
                case MessageOutcome.REJECT:
                    await delivery.reject()
        finally:
            self._free.release()


class _Neighbours:
    """Runs jobs at the same time, except quarantined jobs, which run alone."""

    def __init__(self) -> None:
        self._entrance = asyncio.Lock()
        self._running: set[asyncio.Task[Any]] = set()

    @asynccontextmanager
    async def beside(self, job: JobMessage) -> AsyncIterator[None]:
        """Waits until the job may run."""
        task = asyncio.current_task()
        async with self._entrance:
            if job.is_quarantined:
                while self._running:
                    await asyncio.wait(self._running)
                yield
                return
            if task is not None:
                self._running.add(task)
        try:
            yield
        finally:
            self._running.discard(task)


async def _process(delivery: Delivery, handle: Callable[[JobMessage], Awaitable[None]], neighbours: _Neighbours) -> MessageOutcome:
    error: Exception | None = None
    # Each message has a task of its own, so nothing has to be unbound.
    structlog.contextvars.bind_contextvars(request_id=delivery.request_id)
    try:
        job = decode(delivery.body, delivery.request_id, delivery.priority)
        image_id = str(job.image_id)
        structlog.contextvars.bind_contextvars(image_id=image_id)
        with span("process", "consumer", delivery.traceparent, image_id=image_id, request_id=job.request_id):
            async with neighbours.beside(job):
                await handle(job)
    except NotBegun:
        return MessageOutcome.REQUEUE
    except Exception as caught:  # noqa: BLE001 - every message needs an outcome
        error = caught
    outcome = _outcome_of(error)
    if isinstance(error, Unavailable):
        log.warning("message requeued", service=error.service, reason=error.reason)
        await asyncio.sleep(PAUSE_SECONDS)
    elif error is not None:
        log.error("message not processed", outcome=outcome, exc_info=error)
    return outcome


def _count(outcome: MessageOutcome) -> None:
    DELIVERIES.labels(outcome).inc()
    if outcome is MessageOutcome.REQUEUE:
        DELIVERIES.labels("hand-back").inc()  # its name in the first release, which alerts may still use


def _outcome_of(error: Exception | None) -> MessageOutcome:
    """Any other error is a bug of ours. Requeueing the message would make a busy loop. Instead, the row's lease ends, and the
    dispatcher sends a new message until the attempts are used up."""
    match error:
        case UnreadableMessage():
            return MessageOutcome.REJECT
        case Unavailable():
            return MessageOutcome.REQUEUE
        case _:
            return MessageOutcome.ACK

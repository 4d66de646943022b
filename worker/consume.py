"""Receives messages, runs their jobs, and acknowledges, requeues or rejects each message.

A message only wakes the worker. While none can arrive, the poll for due work wakes it instead.
"""

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import aclosing, suppress
from enum import StrEnum

import structlog

from common.domain.message import JobMessage, decode
from common.errors import Unavailable, UnreadableMessage
from common.observability.telemetry import DELIVERIES, log
from common.observability.tracing import span
from common.ports.broker import Delivery, JobSource
from worker.jobs.claim import NotBegun
from worker.jobs.claimer import FOR_NEXT_CLAIMS, NO_MESSAGE
from worker.jobs.fitness import Fitness

# Gets the message, and a function to call once it has claimed a job for it.
Handle = Callable[[JobMessage, Callable[[], None]], Awaitable[None]]
# After an outage of the database, the next message would most likely meet it too.
PAUSE_SECONDS = 1.0
# A worker that has just started gets this long to connect to the broker.
CONNECT_SECONDS = 5.0


class MessageOutcome(StrEnum):
    """ACK: done, or the row says what comes next.

    REQUEUE: any worker may try again. REJECT: the message can't be read.
    """

    ACK = "ack"
    REQUEUE = "requeue"
    REJECT = "reject"


class BrokerOutage:
    """Tells when a worker has to do without messages.

    `polls` yields whenever a poll has found waiting jobs.
    """

    def __init__(self, source: JobSource, polls: AsyncIterator[None]) -> None:
        self._source = source
        self.polls = polls
        self.expect_messages_in(CONNECT_SECONDS)

    def expect_messages_in(self, seconds: float) -> None:
        self._not_before = asyncio.get_running_loop().time() + seconds

    def is_ongoing(self) -> bool:
        return not self._source.is_receiving and asyncio.get_running_loop().time() >= self._not_before


async def consume(
    source: JobSource,
    handle: Handle,
    prefetch: int,
    stop: asyncio.Event,
    shutdown_seconds: float,
    outage: BrokerOutage | None = None,
    fitness: Fitness | None = None,
) -> None:
    """Handles messages, of which up to `prefetch` are unacknowledged, until `stop` is set.

    `fitness` may suspend that.

    At the stop, it lets the running jobs finish for `shutdown_seconds`, and cancels and requeues the rest.
    """
    messages = _Messages(handle, prefetch)
    running = messages.running
    try:
        if outage and fitness:
            await _race(
                messages.receive_unless_deferring(source, outage, fitness), messages.claim_during(outage), stop.wait()
            )
        else:
            await _race(messages.receive(source), stop.wait())
    finally:
        if running:
            log.info("stopping: waiting for running jobs", jobs=len(running), limit_seconds=shutdown_seconds)
            await asyncio.wait(running, timeout=shutdown_seconds)
        for task in running:
            task.cancel()
        await asyncio.gather(*running, return_exceptions=True)


async def _race(*works: Coroutine[None, None, object]) -> None:
    """Runs all until one ends, and raises its error.

    Cancels the others once, and waits for them even if it is cancelled.
    """
    tasks = [asyncio.create_task(work) for work in works]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        try:
            await asyncio.wait(tasks)
        finally:
            # If this task is cancelled during the first wait, the others must still finish closing their deliveries.
            await asyncio.wait(tasks)
    for task in tasks:
        if not task.cancelled():
            task.result()


class _Messages:
    """Handles each message in a task, and then responds to the broker.

    A worker that is far from the store holds many jobs. A message for each would need a deep prefetch, which hides a
    backlog from idle workers. So further jobs acknowledge theirs once the claim is committed: if the worker dies, the
    lease brings them back.
    """

    def __init__(self, handle: Handle, prefetch: int) -> None:
        self._handle = handle
        self._prefetch = prefetch
        self._free = asyncio.Semaphore(prefetch)
        self._processes = prefetch - FOR_NEXT_CLAIMS
        self._keeping_message: set[object] = set()  # the tasks that keep their message until their jobs end
        self.running: set[asyncio.Task[None]] = set()

    async def receive(self, source: JobSource) -> None:
        async with aclosing(source.deliveries(self._prefetch)) as deliveries:
            await self._wait_for_room()
            async for delivery in deliveries:
                await self._free.acquire()
                self._start(self._run(delivery))
                await self._wait_for_room()

    async def _wait_for_room(self) -> None:
        """Reserves nothing, because receiving may be cancelled before the next message."""
        await self._free.acquire()
        self._free.release()

    async def receive_unless_deferring(self, source: JobSource, outage: BrokerOutage, fitness: Fitness) -> None:
        """Closes the deliveries of a worker that defers to its peers.

        Otherwise the broker would keep a share of the messages for it.
        """
        while True:
            changed = fitness.next_change()
            # Deferring is no outage: the dispatcher must still send messages, for the other workers.
            outage.expect_messages_in(math.inf if fitness.defers_to_peers else CONNECT_SECONDS)
            receiving = [] if fitness.defers_to_peers else [self.receive(source)]
            await _race(changed.wait(), *receiving)

    async def claim_during(self, outage: BrokerOutage) -> None:
        """Claims one job after another without a message, until none waits.

        Each claim waits for room, as a message's does.
        """
        async for _ in outage.polls:
            while outage.is_ongoing():
                has_claimed: asyncio.Queue[bool] = asyncio.Queue()
                self._start(self._run_without_message(has_claimed.put_nowait))
                if not await has_claimed.get():
                    break

    async def _run_without_message(self, report_claim: Callable[[bool], None]) -> None:
        try:
            with suppress(NotBegun):
                await self._handle(NO_MESSAGE, lambda: report_claim(True))
        except Unavailable as error:
            log.warning("job postponed", service=error.service, reason=error.reason)
        except Exception as error:  # noqa: BLE001 - the lease brings the job back
            log.error("job not processed", exc_info=error)
        finally:
            report_claim(False)

    def _start(self, work: Coroutine[None, None, None]) -> None:
        self.running.add(task := asyncio.create_task(work))
        task.add_done_callback(self.running.discard)

    async def _run(self, delivery: Delivery) -> None:
        """Decides when the message is acknowledged.

        That is when its job has ended, or at the claim if that job is claimed ahead.
        """
        task = asyncio.current_task()
        outcome = MessageOutcome.REQUEUE
        is_acknowledged = False

        def on_claim() -> None:
            nonlocal is_acknowledged
            is_claimed_ahead = len(self._keeping_message) >= self._processes
            if is_claimed_ahead:
                is_acknowledged = True
                self._start(self._respond(delivery, MessageOutcome.ACK))
            else:
                self._keeping_message.add(task)

        try:
            outcome = await _outcome_of(delivery, lambda message: self._handle(message, on_claim))
        finally:
            self._keeping_message.discard(task)
            if not is_acknowledged:
                await self._respond(delivery, outcome)

    async def _respond(self, delivery: Delivery, outcome: MessageOutcome) -> None:
        DELIVERIES.labels(outcome).inc()
        try:
            match outcome:
                case MessageOutcome.ACK:
                    await delivery.ack()
                case MessageOutcome.REQUEUE:
                    DELIVERIES.labels("hand-back").inc()  # its name in the first release, which alerts may still use
                    await delivery.requeue()
                case MessageOutcome.REJECT:
                    await delivery.reject()
        finally:
            self._free.release()


async def _outcome_of(delivery: Delivery, handle: Callable[[JobMessage], Awaitable[None]]) -> MessageOutcome:
    # Each message has a task of its own, so nothing has to be unbound.
    structlog.contextvars.bind_contextvars(request_id=delivery.request_id)
    try:
        message = decode(delivery.body, delivery.request_id, delivery.priority)
        structlog.contextvars.bind_contextvars(image_id=(job_id := str(message.job_id)))
        with span("process", "consumer", delivery.traceparent, image_id=job_id, request_id=message.request_id):
            await handle(message)
    except NotBegun:
        return MessageOutcome.REQUEUE
    except Unavailable as error:
        log.warning("message requeued", service=error.service, reason=error.reason)
        await asyncio.sleep(PAUSE_SECONDS)
        return MessageOutcome.REQUEUE
    except Exception as error:  # noqa: BLE001 - every message needs an outcome
        # After a bug of ours, requeueing would make a busy loop. Instead the lease ends, and the dispatcher sends a new
        # message.
        outcome = MessageOutcome.REJECT if isinstance(error, UnreadableMessage) else MessageOutcome.ACK
        log.error("message not processed", outcome=outcome, exc_info=error)
        return outcome
    return MessageOutcome.ACK

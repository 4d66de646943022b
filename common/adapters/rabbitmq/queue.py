"""The job queue on RabbitMQ.

What it guarantees:

- When `publish` returns, the broker has confirmed that a queue holds the message, and the message is persistent.
- Otherwise `publish` raises Unavailable within the time limit. The message may still have reached its queue.
- It connects on first use, and again after the connection was lost. Once the broker is known to be unavailable, callers
  wait for a second at most.

All publishers share one connection. Consumers have their own, because RabbitMQ stops reading from a publisher's
connection when its memory runs low, and acknowledgements must still get through.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

from aio_pika import DeliveryMode, Message
from aio_pika.exceptions import DeliveryError, PublishError

from common.adapters.broker_messages import counted
from common.adapters.rabbitmq.broker_address import BrokerAddress, broker_at
from common.adapters.rabbitmq.connection import Session, open_session, translated
from common.adapters.rabbitmq.consumer import Consumer
from common.adapters.rabbitmq.topology import DEAD_LETTERS, DEAD_QUEUE, JOBS, queue_name
from common.domain.ids import uuid7
from common.domain.images.image import Priority
from common.domain.jobs.job import Job
from common.domain.jobs.message import TRACEPARENT, JobMessage, dead_letter_headers, encode, encode_dead_letter
from common.errors import Full, Unavailable, WrongConfiguration
from common.observability.telemetry import log
from common.ports.broker import Delivery

# During an outage: the pause between two attempts to connect, and the longest that a caller waits for an attempt.
RETRY_SECONDS = 1.0
# While a queue is full, the connection is replaced at most this often.
RENEW_SECONDS = 10.0
# Dead letters expire, so that a flood of damaged files can't fill the broker's disk. The database still records what
# failed, and why.
DEAD_LETTER_TTL = timedelta(hours=1)
# The name of each queue on the broker, by the label under which `depths` reports it.
QUEUES = {str(priority): queue_name(priority) for priority in Priority} | {"dead": DEAD_QUEUE}
# The label under which the metrics count a publish that failed with each error.
ERROR_LABELS = ((PublishError, "unroutable"), (DeliveryError, "refused"))


class RabbitMqQueue:
    """Publishes and receives the messages of jobs. Implements the ports JobQueue and JobSource."""

    advice = "Is RabbitMQ running, and RABBITMQ_URL right?"

    def __init__(
        self, url: str, time_limit_seconds: float, ca_file: Path | None = None, *, declares: bool = True
    ) -> None:
        """Sets up the queue without connecting.

        See `broker_at` for `url`, `ca_file` and `declares`. Raises WrongConfiguration if `url` isn't valid.
        """
        broker = broker_at(url, ca_file, declares=declares)
        self._consumer = Consumer(broker, time_limit_seconds)
        self._shared = _SharedSession(broker, time_limit_seconds)
        self._limit = time_limit_seconds

    async def publish(self, job: JobMessage, priority: Priority) -> None:
        headers = {TRACEPARENT: job.traceparent} if job.traceparent else {}
        await self._publish(JOBS, priority, _build_message(encode(job), job.request_id, headers))

    async def publish_dead(self, failed: Job) -> None:
        message = _build_message(encode_dead_letter(failed), failed.request_id, dead_letter_headers(failed))
        message.expiration = DEAD_LETTER_TTL
        await self._publish(DEAD_LETTERS, "", message)

    def deliveries(self, capacity: int) -> AsyncGenerator[Delivery]:
        """Yields the messages that the broker delivers.

        Raises WrongConfiguration if a queue on the broker has other arguments than this program declares.
        """
        return self._consumer.deliveries(capacity)

    @property
    def is_receiving(self) -> bool:
        return self._consumer.is_receiving

    async def depths(self) -> dict[str, int]:
        async with self._request() as session:
            depths = await session.depths(list(QUEUES.values()))
            return dict(zip(QUEUES, depths, strict=True))

    async def check(self) -> None:
        """Checks that the broker and all queues can be used.

        Raises Unavailable if they can't. Unlike `publish`, it raises WrongConfiguration if a setting is the reason.
        """
        try:
            await self._check_queues()
        except Unavailable:
            # The shared session reports every failure to connect as Unavailable, even one that a setting causes.
            self._shared.raise_if_misconfigured()
            raise

    async def close(self) -> None:
        """Closes all connections. The broker redelivers messages that are still unacknowledged."""
        await self._shared.close()
        await self._consumer.close()

    async def _publish(self, exchange_name: str, routing_key: str, message: Message) -> None:
        """Publishes a message, and waits until the broker has confirmed it.

        Raises Unavailable, also if the broker refuses the message or has no queue for it.
        """
        # `_request` turns the errors below into Unavailable, and `counted` records that in the metrics.
        with counted(*ERROR_LABELS):
            async with self._request() as session:
                try:
                    await session.publish(exchange_name, routing_key, message)
                except PublishError:
                    # No queue exists for the message. This kind of DeliveryError leaves the session usable.
                    raise
                except DeliveryError:
                    # The queue is full.
                    self._shared.drop_after_refusal(session)
                    raise

    async def _check_queues(self) -> None:
        async with self._request() as session:
            try:
                await session.check(list(QUEUES.values()))
            except Unavailable as error:
                await self._shared.drop_or_raise_if_blocked(session, error)
                raise

    @asynccontextmanager
    async def _request(self) -> AsyncIterator[Session]:
        """Yields the session for one request to the broker, and applies the time limit to the block.

        Raises Unavailable in place of aio-pika's errors. Drops the session if the broker doesn't respond in time.
        Raises Full if the broker has blocked publishers, also where that is the reason for a timeout.
        """
        session: Session | None = None
        with translated():
            try:
                async with asyncio.timeout(self._limit):
                    session = await self._shared.get()
                    await _check_not_blocked(session)
                    yield session
            except TimeoutError:
                if session is not None:
                    error = Unavailable("queue", "the broker did not respond before the timeout")
                    await self._shared.drop_or_raise_if_blocked(session, error)
                raise


def _build_message(body: bytes, request_id: str, headers: Mapping[str, str | int]) -> Message:
    return Message(
        body,
        headers=dict(headers),
        content_type="application/json",
        delivery_mode=DeliveryMode.PERSISTENT,
        message_id=str(uuid7()),
        correlation_id=request_id,
        timestamp=datetime.now(UTC),
        type="process-image",
    )


class _SharedSession:
    """Holds the session that all publishers share, and opens another one when it is lost."""

    def __init__(self, broker: BrokerAddress, time_limit_seconds: float) -> None:
        # Why the last session failed or couldn't be opened. None again once a session opens.
        self._last_failure: Unavailable | WrongConfiguration | None = None
        self._broker = broker
        self._limit = time_limit_seconds
        self._session: Session | None = None
        self._connecting: asyncio.Task[None] | None = None
        self._closing: set[asyncio.Task[None]] = set()
        self._next_connect_at = 0.0
        self._next_renewal_at = 0.0

    async def get(self) -> Session:
        """Returns the open session, and connects if there is none. Raises Unavailable."""
        if self._session is not None:
            if self._session.is_open:
                return self._session
            self._drop(self._session)

        await self._wait_for_connection()
        if self._session is None:
            raise _as_outage(self._last_failure)
        return self._session

    def raise_if_misconfigured(self) -> None:
        """Checks that no setting made the last connection fail, and raises WrongConfiguration if one did."""
        if isinstance(self._last_failure, WrongConfiguration):
            raise self._last_failure.with_traceback(None) from None

    async def close(self) -> None:
        if self._connecting is not None:
            self._connecting.cancel()
            await asyncio.wait([self._connecting])
        if self._session is not None:
            self._drop(self._session)
        if self._closing:
            await asyncio.wait(self._closing)

    async def _wait_for_connection(self) -> None:
        """Waits for the running attempt to connect. Starts one if none is running, unless one has just failed.

        The attempt is a task of its own, so that it goes on for the other callers when one of them is cancelled.
        """
        is_outage = self._last_failure is not None
        is_too_soon = is_outage and asyncio.get_running_loop().time() < self._next_connect_at
        if self._connecting is None:
            if is_too_soon:
                return
            self._connecting = asyncio.create_task(self._connect())

        await asyncio.wait([self._connecting], timeout=RETRY_SECONDS if is_outage else None)

    async def _connect(self) -> None:
        try:
            self._session = await open_session(self._broker, "image-processor publisher", self._limit)
            self._last_failure = None
        except Unavailable as error:
            self._last_failure = error
        except WrongConfiguration as error:
            log.error("the queue can't be used", reason=error.detail)
            self._last_failure = error
        finally:
            self._next_connect_at = asyncio.get_running_loop().time() + RETRY_SECONDS
            self._connecting = None

    async def drop_or_raise_if_blocked(self, session: Session, error: Unavailable) -> None:
        """Drops a session on which a request has failed, unless another caller already has.

        If the broker has only blocked the session, this keeps it and raises Full, in place of the caller's error.
        """
        await _check_not_blocked(session)
        if self._session is session:
            self._drop(session)
            self._last_failure = error

    def drop_after_refusal(self, session: Session) -> None:
        """Drops a session on which a full queue has refused a message, at most once in RENEW_SECONDS.

        RabbitMQ 3.10 keeps refusing messages on that connection, even after an operator has raised the queue's limit.
        """
        now = asyncio.get_running_loop().time()
        if self._session is session and now >= self._next_renewal_at:
            self._next_renewal_at = now + RENEW_SECONDS
            self._drop(session)

    def _drop(self, session: Session) -> None:
        """Closes the session in the background, because closing is slow if the broker doesn't respond."""
        self._session = None
        closing = asyncio.create_task(session.close())
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)


async def _check_not_blocked(session: Session) -> None:
    if await session.is_blocked():
        raise Full("queue", "the broker takes no messages now: its memory or disk runs low")


def _as_outage(failure: Unavailable | WrongConfiguration | None) -> Unavailable:
    """Returns a new error for each caller, because raising the same one again would lengthen its traceback."""
    if failure is None:
        return Unavailable("queue", "the connection was closed")
    if isinstance(failure, Unavailable):
        return Unavailable("queue", failure.reason, diagnosis=failure.diagnosis)
    return Unavailable("queue", failure.detail)

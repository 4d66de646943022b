"""The job queue on RabbitMQ.

Its messages are mandatory, persistent and confirmed within a time limit. All tasks share one channel.

This connects on first use, and again on the first use after the connection was lost. While the broker is unavailable,
callers wait for a second at most, whatever the time limit. A message whose publishing failed may still have reached its
queue.

Consuming uses connections of its own: RabbitMQ stops reading from a publisher's connection when its memory runs low,
and acknowledgements must not wait behind that.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import UUID

from aio_pika import DeliveryMode, Message
from aio_pika.abc import AbstractIncomingMessage
from aio_pika.exceptions import DeliveryError, PublishError

from common.adapters.broker_messages import counted
from common.adapters.rabbitmq.connection import BrokerAddress, Session, broker_at, open_session, translated
from common.adapters.rabbitmq.consumer import Consumer
from common.adapters.rabbitmq.topology import DEAD_LETTERS, DEAD_QUEUE, JOBS, queue_name
from common.domain.ids import uuid7
from common.domain.image import Priority
from common.domain.job import Job
from common.domain.message import TRACEPARENT, JobMessage, dead_letter_headers, decode, encode
from common.errors import Full, Unavailable, UnreadableMessage, WrongConfiguration
from common.observability.telemetry import log
from common.ports.broker import Delivery

# The shortest time from one failed connect to the next, and the longest that anybody waits for it.
RETRY_SECONDS = 1.0
# The shortest time from one connection to the next when a queue is full.
RENEW_SECONDS = 10.0
# Nothing needs dead letters: the rows say what failed, and why. Damaged files that somebody sends without end must not
# fill the broker's disk.
DEAD_LETTER_TTL = timedelta(hours=1)
QUEUES = {str(priority): queue_name(priority) for priority in Priority} | {"dead": DEAD_QUEUE}
RESULTS = ((PublishError, "unroutable"), (DeliveryError, "refused"))
# Gets a message's image, why it is there, and for how long.
Choice = Callable[[UUID | None, str, timedelta | None], bool]


class RabbitMqQueue:
    """A JobQueue and a JobSource.

    `url` is amqp:// or amqps://.
    """

    advice = "Is RabbitMQ running, and RABBITMQ_URL right?"

    def __init__(
        self, url: str, time_limit_seconds: float, ca_file: Path | None = None, *, declares: bool = True
    ) -> None:
        """Sets up the queue without connecting.

        Raises WrongConfiguration if `url` isn't valid.
        """
        self._broker = broker_at(url, ca_file, declares=declares)
        self._consumer = Consumer(self._broker, time_limit_seconds)
        self._limit = time_limit_seconds
        self._session: Session | None = None
        self._connecting: asyncio.Task[None] | None = None
        self._closing: set[asyncio.Task[None]] = set()
        self._error: Unavailable | WrongConfiguration | None = None  # why there is no connection; None if all is well
        self._next_connect_at = 0.0
        self._renew_at = 0.0

    async def publish(self, job: JobMessage, priority: Priority) -> None:
        await self._publish(JOBS, priority, _message(job, {TRACEPARENT: job.traceparent} if job.traceparent else {}))

    async def publish_dead(self, failed: Job) -> None:
        job = JobMessage(job_id=failed.id, request_id=failed.request_id)
        message = _message(job, dead_letter_headers(failed))
        message.expiration = DEAD_LETTER_TTL
        await self._publish(DEAD_LETTERS, "", message)

    async def depths(self) -> dict[str, int]:
        async with self._ready() as session:
            return dict(zip(QUEUES, await session.depths(list(QUEUES.values())), strict=True))

    async def check(self) -> None:
        """Checks that the broker can be used.

        Raises Unavailable if it can't, or WrongConfiguration if a wrong setting is the reason.

        `publish` treats both as an outage.
        """
        try:
            async with self._ready() as session:
                try:
                    await session.check(list(QUEUES.values()))
                except Unavailable as error:
                    await self._leave(session, error)
                    raise
        except Unavailable:
            if isinstance(self._error, WrongConfiguration):
                raise self._error.with_traceback(None) from None
            raise

    @property
    def is_receiving(self) -> bool:
        return self._consumer.is_receiving

    def deliveries(self, capacity: int) -> AsyncGenerator[Delivery, None]:
        """Yields the messages that the broker delivers.

        Raises WrongConfiguration if a queue on the broker has other arguments than this program declares.
        """
        return self._consumer.deliveries(capacity)

    async def close(self) -> None:
        """The broker redelivers messages that are still unacknowledged."""
        if self._connecting is not None:
            self._connecting.cancel()
            await asyncio.wait([self._connecting])
        if self._session is not None:
            self._drop(self._session)
        if self._closing:
            await asyncio.wait(self._closing)
        await self._consumer.close()

    async def _publish(self, exchange_name: str, routing_key: str, message: Message) -> None:
        """Returns when the broker has confirmed the message.

        Raises Unavailable, also if the broker refuses it or has no queue for it.
        """
        with counted(*RESULTS):
            async with self._ready() as session:
                try:
                    await session.publish(exchange_name, routing_key, message)
                except DeliveryError as error:
                    if not isinstance(error, PublishError):
                        self._renew(session)
                    raise

    @asynccontextmanager
    async def _ready(self) -> AsyncIterator[Session]:
        """Yields the connection for one request.

        Drops the connection if the broker doesn't respond within the time limit.
        """
        session: Session | None = None
        with translated():
            try:
                async with asyncio.timeout(self._limit):
                    session = await self._connected()
                    await _check_not_blocked(session)
                    yield session
            except TimeoutError:
                if session is not None:
                    await self._leave(session, Unavailable("queue", "the broker did not respond before the timeout"))
                raise

    async def _leave(self, session: Session, error: Unavailable) -> None:
        """Drops a connection that has failed.

        Raises Full instead if the broker has only blocked it.
        """
        await _check_not_blocked(session)
        if self._session is session:
            self._drop(session)
            self._error = error

    async def _connected(self) -> Session:
        """Returns the connection, and connects if there is none.

        All callers wait for the same connect, which goes on when one of them gives up.
        """
        if self._session is not None:
            if self._session.is_open:
                return self._session
            self._drop(self._session)
        if self._connecting is None and (
            self._error is None or asyncio.get_running_loop().time() >= self._next_connect_at
        ):
            self._connecting = asyncio.create_task(self._connect())
        if self._connecting is not None:
            await asyncio.wait([self._connecting], timeout=None if self._error is None else RETRY_SECONDS)
        if self._session is None:
            raise _outage(self._error)
        return self._session

    async def _connect(self) -> None:
        try:
            self._session = await open_session(self._broker, "image-processor publisher", self._limit)
            self._error = None
        except (Unavailable, WrongConfiguration) as error:
            if isinstance(error, WrongConfiguration):
                log.error("the queue can't be used", reason=error.detail)
            self._error = error
        finally:
            self._next_connect_at = asyncio.get_running_loop().time() + RETRY_SECONDS
            self._connecting = None

    def _renew(self, session: Session) -> None:
        """Drops a connection on which a full queue has refused a message.

        If an operator raises the limit then, RabbitMQ 3.10 still refuses all that comes on the old connection.
        """
        now = asyncio.get_running_loop().time()
        if self._session is session and now >= self._renew_at:
            self._renew_at = now + RENEW_SECONDS
            self._drop(session)

    def _drop(self, session: Session) -> None:
        """Closes the connection in the background, as a broker that doesn't respond makes that slow."""
        self._session = None
        closing = asyncio.create_task(session.close())
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)


async def _check_not_blocked(session: Session) -> None:
    if await session.is_blocked():
        raise Full("queue", "the broker takes no messages now: its memory or disk runs low")


def _outage(error: Unavailable | WrongConfiguration | None) -> Unavailable:
    if isinstance(error, Unavailable):
        return Unavailable("queue", error.reason, diagnosis=error.diagnosis)
    return Unavailable("queue", error.detail if error else "the connection was closed")


def _message(job: JobMessage, headers: Mapping[str, str | int]) -> Message:
    return Message(
        encode(job),
        headers=dict(headers),
        content_type="application/json",
        delivery_mode=DeliveryMode.PERSISTENT,
        message_id=str(uuid7()),
        correlation_id=job.request_id,
        timestamp=datetime.now(UTC),
        type="process-image",
    )


async def purge_dead(
    broker: BrokerAddress, chosen: Choice, limit: int | None, time_limit_seconds: float, *, dry_run: bool
) -> list[str]:
    """Removes the chosen messages from the dead-letter queue, and returns the reason of each.

    Raises Unavailable.

    The others go back when the connection closes.
    """
    session = await open_session(broker, "image-processor purge", time_limit_seconds)
    reasons: list[str] = []
    try:
        with translated():
            queue = await session.channel.get_queue(DEAD_QUEUE, ensure=False)
            while len(reasons) != limit and (message := await queue.get(fail=False, timeout=time_limit_seconds)):
                image_id, reason, age = _about(message)
                if chosen(image_id, reason, age):
                    reasons.append(reason)
                    if not dry_run:
                        await message.ack()
            # A response on the channel shows that the broker has read the acknowledgements.
            await queue.get(fail=False, timeout=time_limit_seconds)
    finally:
        await session.close()
    return reasons


def _about(message: AbstractIncomingMessage) -> tuple[UUID | None, str, timedelta | None]:
    """Reads our headers, or else those that RabbitMQ gives a rejected message.

    Other programs may have written anything.
    """
    headers: dict[str, Any] = message.headers
    image_id = age = None
    with suppress(UnreadableMessage):
        image_id = decode(message.body, None).job_id
    with suppress(LookupError, TypeError, ValueError):
        age = datetime.now(UTC) - datetime.fromisoformat(
            str(headers.get("x-failed-at") or headers["x-death"][0]["time"])
        )
    return image_id, str(headers.get("x-failure-code") or headers.get("x-first-death-reason") or "unknown"), age

"""Receives the messages of all priorities.

Each priority's queue has a connection of its own: a queue that the broker can't serve, because its leader is missing,
closes the connection of whoever consumes it. When a connection is lost, the broker delivers its unacknowledged messages
again. Some are then processed twice, which is harmless.
"""

import asyncio
import random
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress
from uuid import uuid4

from aiormq.abc import DeliveredMessage

from common.adapters.broker_messages import PriorityBuffer
from common.adapters.rabbitmq.broker_address import BrokerAddress
from common.adapters.rabbitmq.connection import Session, open_session, translated
from common.adapters.rabbitmq.topology import queue_name
from common.domain.images.image import Priority
from common.domain.jobs.message import read_traceparent
from common.errors import Unavailable
from common.observability.telemetry import log

# The longest pause before connecting again.
RECONNECT_SECONDS = 3.0
CANCEL_SECONDS = 0.5
# The pause between two checks of a queue that is being consumed.
WATCH_SECONDS = 4.0


class RabbitMqDelivery:
    """Uses aiormq's message as it is.

    aio-pika's wrapper would convert a dozen properties that nobody reads.
    """

    def __init__(self, message: DeliveredMessage, priority: Priority, time_limit_seconds: float) -> None:
        properties = message.header.properties
        self.body = message.body
        self.request_id = properties.correlation_id
        self.traceparent = read_traceparent(properties.headers or {})
        self.priority = priority
        self._channel = message.channel
        self._tag = message.delivery_tag or 0
        self.responded = asyncio.Event()
        self._limit = time_limit_seconds

    async def ack(self) -> None:
        await self._respond(self._channel.basic_ack(self._tag))

    async def requeue(self) -> None:
        # RabbitMQ 4.3 counts a reject as a failed delivery, but not a nack.
        await self._respond(self._channel.basic_nack(self._tag, requeue=True))

    async def reject(self) -> None:
        await self._respond(self._channel.basic_reject(self._tag, requeue=False))

    async def _respond(self, sending: Awaitable[None]) -> None:
        """Sends the response to a delivery.

        Raises nothing: if the connection is lost, the broker delivers the message again.
        """
        try:
            with translated():
                async with asyncio.timeout(self._limit):
                    await sending
        except Unavailable as error:
            log.debug("delivery not answered", reason=error.reason)
        finally:
            self.responded.set()


class Consumer:
    def __init__(self, broker: BrokerAddress, time_limit_seconds: float) -> None:
        self._broker = broker
        self._limit = time_limit_seconds
        self._sessions: dict[Session, object] = {}  # each with the task that has opened it
        self._closing: set[asyncio.Task[None]] = set()
        self._receiving: set[Priority] = set()

    @property
    def is_receiving(self) -> bool:
        return self._receiving == set(Priority)

    async def deliveries(self, capacity: int) -> AsyncGenerator[RabbitMqDelivery]:
        """Yields the messages of all queues, those of each priority in turn.

        Raises WrongConfiguration.
        """
        arrived: PriorityBuffer[RabbitMqDelivery] = PriorityBuffer()
        held: list[RabbitMqDelivery] = []
        changed = asyncio.Event()

        def put(delivery: RabbitMqDelivery) -> None:
            arrived.put(delivery.priority, delivery)
            changed.set()

        receivers = [asyncio.create_task(self._receive(priority, capacity, put)) for priority in Priority]
        for receiver in receivers:
            receiver.add_done_callback(lambda _: changed.set())
        try:
            while True:
                while (delivery := arrived.take()) is not None:
                    held = [each for each in (*held, delivery) if not each.responded.is_set()]
                    yield delivery
                for receiver in receivers:
                    if receiver.done():
                        receiver.result()
                changed.clear()
                await changed.wait()
        finally:
            # Again and again, because aiormq swallows a cancellation while it connects.
            ending = set(receivers)
            while ending:
                for receiver in ending:
                    receiver.cancel()
                _, ending = await asyncio.wait(ending, timeout=CANCEL_SECONDS)
            for delivery in arrived.drain():
                await delivery.requeue()
            sessions = [session for session, receiver in self._sessions.items() if receiver in receivers]
            self._closing.add(closing := asyncio.create_task(self._close_after(held, sessions)))
            closing.add_done_callback(self._closing.discard)

    async def _close_after(self, held: list[RabbitMqDelivery], sessions: list[Session]) -> None:
        for delivery in held:
            await delivery.responded.wait()
        for session in sessions:
            await session.close()
            del self._sessions[session]

    async def close(self) -> None:
        for closing in self._closing:
            closing.cancel()
        await asyncio.gather(*(session.close() for session in self._sessions))
        self._sessions.clear()

    async def _receive(self, priority: Priority, capacity: int, put: Callable[[RabbitMqDelivery], None]) -> None:
        """Consumes one queue, and connects again whenever the connection is lost."""
        while True:
            try:
                session = await open_session(self._broker, "image-processor consumer", self._limit)
                self._sessions[session] = asyncio.current_task()
                try:
                    await self._consume(session, priority, capacity, put)
                except Unavailable:
                    self._sessions.pop(session, None)
                    await session.close()
                    raise
            except Unavailable as error:
                # A random pause, so that not all workers come back at the same moment when a broker restarts.
                pause = RECONNECT_SECONDS * random.uniform(0.5, 1)  # noqa: S311 - not for security
                log.warning(
                    "queue lost, connecting again",
                    priority=priority,
                    reason=error.reason,
                    after_seconds=round(pause, 1),
                )
                await asyncio.sleep(pause)

    async def _consume(
        self, session: Session, priority: Priority, capacity: int, put: Callable[[RabbitMqDelivery], None]
    ) -> None:
        """Receives until the connection is lost, or the queue is deleted or can't be used.

        Then it raises Unavailable.

        If this is cancelled, the session stays open, so that what was delivered can still be acknowledged.
        """
        lost = asyncio.Event()
        reason = "the connection was closed, or the queue was deleted"

        async def watch() -> None:
            nonlocal reason
            try:
                while True:
                    await asyncio.sleep(WATCH_SECONDS)
                    await session.check([queue_name(priority)])
            except Unavailable as error:
                reason = error.reason
                lost.set()

        async def receive(message: DeliveredMessage) -> None:
            put(RabbitMqDelivery(message, priority, self._limit))

        with translated():
            async with asyncio.timeout(self._limit):
                session.channel.close_callbacks.add(lambda *_: lost.set())
                channel = await session.channel.get_underlay_channel()
                channel.on_consumer_cancel_callbacks.add(lambda _: lost.set())
                # Quorum queues know a prefetch for each consumer only.
                await session.channel.set_qos(prefetch_count=capacity)
                tag = uuid4().hex
                await channel.basic_consume(queue_name(priority), receive, consumer_tag=tag)
        self._receiving.add(priority)
        watching = asyncio.create_task(watch())
        try:
            await lost.wait()
        except asyncio.CancelledError:
            with suppress(Unavailable), translated():
                async with asyncio.timeout(self._limit):
                    await channel.basic_cancel(tag)
            raise
        finally:
            watching.cancel()
            self._receiving.discard(priority)
        raise Unavailable("queue", reason)

"""The port to the broker."""

from collections.abc import AsyncGenerator
from typing import Protocol

from common.domain.image import Image, Priority
from common.domain.message import Job


class JobQueue(Protocol):
    """Publishes messages. Returns once the broker has stored the message in a queue, and otherwise raises Unavailable within a
    limited time."""

    async def publish(self, job: Job, priority: Priority) -> None: ...

    async def publish_dead(self, image: Image) -> None:
        """Puts a failed image's message into the dead-letter queue, for people who look there. Its headers say why it failed:
        `x-failure-code`, `x-failure-detail`, `x-attempts`, `x-failed-at`, and `x-first-error`, `x-first-error-at`, `x-last-error`,
        `x-last-error-at` of the attempts before."""

    async def depths(self) -> dict[str, int]:
        """The number of messages that wait in each queue: `high`, `normal`, `low` and `dead`. Delivered messages don't count."""

    async def check(self) -> None: ...


class Delivery(Protocol):
    """A message that a worker has received. The worker calls one of `ack`, `requeue` and `reject`, once.

    If it calls none, or the connection is lost before, the broker delivers the message again."""

    @property
    def body(self) -> bytes: ...
    @property
    def request_id(self) -> str | None: ...
    @property
    def priority(self) -> Priority: ...
    @property
    def traceparent(self) -> str | None:
        """The span in which the message was sent, if any."""

    async def ack(self) -> None:
        """Acknowledges the message: the broker forgets it."""

    async def requeue(self) -> None:
        """Returns the message to its queue, for any worker."""

    async def reject(self) -> None:
        """Moves the message to the dead-letter queue."""


class JobSource(Protocol):
    """Receives messages."""

    @property
    def is_receiving(self) -> bool:
        """Whether messages of every priority can arrive now."""

    def deliveries(self, capacity: int) -> AsyncGenerator[Delivery, None]:
        """Yields messages without end, those of each priority in turn. The broker sends at most `capacity` unacknowledged messages
        of each priority. Connects again after an outage.

        Closing the iterator requeues what was received and not yielded. What was yielded can still be acknowledged."""

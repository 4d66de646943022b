"""The ports to the broker.

The rows are the truth, so a broker only has to wake a worker soon.

It may lose a message, deliver it twice, or change the order. Every broker is a `JobQueue` and a `JobSource`.
`QueueGauge` and `DeadLetters` are optional.
"""

from collections.abc import AsyncGenerator
from typing import Protocol, runtime_checkable

from common.domain.images.image import Priority
from common.domain.jobs.job import Job
from common.domain.jobs.message import JobMessage


class JobQueue(Protocol):
    """Publishes messages."""

    advice: str
    """What an operator should check if the broker doesn't respond."""

    async def publish(self, job: JobMessage, priority: Priority) -> None:
        """Returns once the broker has the message, and otherwise raises Unavailable within a limited time."""

    async def check(self) -> None: ...


class Delivery(Protocol):
    """A message that a worker has received.

    The worker calls one of `ack`, `requeue` and `reject`, once. They raise nothing.

    If the worker dies before, the broker may deliver the message again, or leave that to the dispatcher.
    """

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
        """Says that the message isn't needed any more.

        The broker may have forgotten it already.
        """

    async def requeue(self) -> None:
        """Returns the message to its queue, for any worker."""

    async def reject(self) -> None:
        """Sets the message aside where an operator can read it."""


class JobSource(Protocol):
    """Receives messages."""

    @property
    def is_receiving(self) -> bool:
        """Whether messages can arrive now.

        While they can't, the worker claims jobs from the rows.
        """

    def deliveries(self, capacity: int) -> AsyncGenerator[Delivery]:
        """Yields messages without end, and connects again after an outage.

        No priority waits behind the backlog of another, and no backlog waits for a worker that is busy or dead.
        `capacity`: how many messages the worker holds at once, as a hint.

        Closing the iterator leaves what wasn't yielded to other workers. What was yielded can still be acknowledged.
        """


class Broker(JobQueue, JobSource, Protocol):
    """What an adapter offers to the wiring."""

    async def close(self) -> None: ...


@runtime_checkable
class QueueGauge(Protocol):
    """Without it, the queues' metrics are unknown, and a lost message is sent again only when it is stale."""

    async def depths(self) -> dict[str, int]:
        """The number of messages that wait in each queue: `high`, `normal`, `low` and `dead`.

        Delivered messages don't count.
        """


@runtime_checkable
class DeadLetters(Protocol):
    """For a broker whose console shows failures to people.

    The commands read the rows instead.
    """

    async def publish_dead(self, failed: Job) -> None:
        """Puts a failed image's message into the dead-letter queue.

        Its body is that of `encode_dead_letter`.
        Its headers say why it failed: `x-failure-code`, `x-failure-detail`, `x-attempts`, `x-failed-at`, and
        `x-first-error`, `x-first-error-at`, `x-last-error`, `x-last-error-at` of the attempts before.
        """

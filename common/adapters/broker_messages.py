"""What the brokers' adapters share: publishing metrics, headers as bytes, and round-robin between priorities."""

from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from common.domain.images.image import Priority
from common.domain.jobs.message import TRACEPARENT, JobMessage
from common.errors import Full, Unavailable
from common.observability.telemetry import PUBLISH_SECONDS, PUBLISHES

REQUEST_ID = "request_id"
# The name of the dead-letter queue. Each priority has a queue too.
DEAD = "dead"


@contextmanager
def counted(*results: tuple[type[Exception], str]) -> Iterator[None]:
    """Times a publish, and counts it by the broker's response.

    `results`: the label for each kind of the library's errors.
    """
    try:
        with PUBLISH_SECONDS.time():
            yield
    except Unavailable as error:
        known = (
            result for kind, result in ((TimeoutError, "timed-out"), *results) if isinstance(error.__cause__, kind)
        )
        PUBLISHES.labels("blocked" if isinstance(error, Full) else next(known, "unavailable")).inc()
        raise
    PUBLISHES.labels("confirmed").inc()


def headers_of(job: JobMessage) -> dict[str, bytes]:
    return {
        name: value.encode() for name, value in ((REQUEST_ID, job.request_id), (TRACEPARENT, job.traceparent)) if value
    }


def text_of(headers: Mapping[str, bytes | None], name: str) -> str | None:
    """Accepts any bytes, because another program may have sent the message."""
    return (headers.get(name) or b"").decode(errors="replace") or None


class PriorityBuffer[T]:
    """A first-in, first-out queue for each priority.

    In memory, for one event loop.

    No message waits behind a backlog of another priority. The jobs' turns then decide which one is next.
    """

    def __init__(self) -> None:
        # The queue that is next comes first.
        self._queues: dict[Priority, deque[T]] = {priority: deque() for priority in Priority}

    def put(self, priority: Priority, item: T) -> None:
        self._queues[priority].append(item)

    def take(self) -> T | None:
        """Removes and returns the next item, or returns None if there is none."""
        for priority, queue in self._queues.items():
            if queue:
                self._queues[priority] = self._queues.pop(priority)  # to the end
                return queue.popleft()
        return None

    def lengths(self) -> dict[str, int]:
        return {str(priority): len(self._queues[priority]) for priority in Priority}

    def drain(self) -> list[T]:
        """Removes and returns all items."""
        items = [item for queue in self._queues.values() for item in queue]
        for queue in self._queues.values():
            queue.clear()
        return items

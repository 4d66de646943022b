"""The one-process mode's queue, status cache, notifier, render calls and selection store, all in this process.

Their content is lost with the process. The rows restore what is needed.
"""

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import overload
from uuid import UUID

from common.adapters.broker_messages import PriorityBuffer
from common.domain.images.image import Image, Priority
from common.domain.jobs.job import Job
from common.domain.jobs.message import JobMessage, dead_letter_headers, encode, encode_dead_letter
from common.errors import PassedOn, Unavailable
from common.ports.broker import Delivery
from common.ports.render_calls import (
    AnyReply,
    AnyRequest,
    MeasureReply,
    MeasureRequest,
    RenderHandler,
    RenderReply,
    RenderRequest,
    WorkerHealth,
)
from common.ports.selection_store import MAX_SELECTION_BYTES
from common.ports.status_cache import CACHED_SECONDS, DELETED_VERSION, StatusNotifier
from common.runtime.waiters import Waiters

# How long a call waits for the worker of its process to start.
WORKER_START_SECONDS = 30.0
# The least that an entry is charged, so that their number has a limit too.
MIN_ENTRY_BYTES = 16 * 1024


class MemoryRenderCalls:
    """Calls the worker of this process directly."""

    def __init__(self) -> None:
        self._handle: RenderHandler
        self._is_served = asyncio.Event()
        self._calls = self._queued = 0

    @overload
    async def call(self, request: RenderRequest) -> RenderReply: ...
    @overload
    async def call(self, request: MeasureRequest) -> MeasureReply: ...
    async def call(self, request: AnyRequest) -> AnyReply:
        self._calls += 1
        try:
            if not self._is_served.is_set():
                try:
                    await asyncio.wait_for(self._is_served.wait(), WORKER_START_SECONDS)
                except TimeoutError:
                    raise Unavailable("workers", "no worker is running") from None
            return await self._handle(request)
        except PassedOn as error:  # no other worker can be called
            raise Unavailable(error.service, error.reason, lacking=error.lacking) from error
        finally:
            self._calls -= 1

    async def serve(
        self,
        handle: RenderHandler,
        processes: int,
        stop: asyncio.Event,
        health: WorkerHealth | None = None,
        kind: Callable[[], str] = str,
    ) -> None:
        self._handle = handle
        self._is_served.set()
        try:
            await stop.wait()
        finally:
            self._is_served.clear()

    def report_queued(self, count: int) -> None:
        self._queued = count

    async def waiting(self) -> int:
        return self._calls + self._queued


class MemoryStatusCache:
    def __init__(self, notifier: StatusNotifier, clock: Callable[[], float] = time.monotonic) -> None:
        self._notifier = notifier
        self._clock = clock
        # Each image with its expiry time, in the order of eviction. None stands for a deleted image.
        self._entries: dict[UUID, tuple[Image | None, float]] = {}

    async def get(self, image_id: UUID) -> Image | None:
        self._forget_old_entries()
        image, _ = self._entries.get(image_id, (None, 0))
        return image

    async def version(self, image_id: UUID) -> int:
        if image := await self.get(image_id):
            return image.version
        return DELETED_VERSION if self._is_deleted(image_id) else 0

    async def put(self, image: Image) -> None:
        if await self.version(image.id) <= image.version:
            self._store(image.id, image)

    async def put_and_notify(self, image: Image) -> None:
        await self.put(image)
        await self._notifier.notify(image.id)

    async def put_deleted(self, image_id: UUID) -> None:
        self._forget_old_entries()
        self._store(image_id, None)

    def _is_deleted(self, image_id: UUID) -> bool:
        return image_id in self._entries and self._entries[image_id][0] is None

    def _store(self, image_id: UUID, image: Image | None) -> None:
        self._entries.pop(image_id, None)
        self._entries[image_id] = image, self._clock() + CACHED_SECONDS

    async def check(self) -> None:
        return

    def _forget_old_entries(self) -> None:
        while self._entries:
            oldest, (_, expires_at) = next(iter(self._entries.items()))
            if self._clock() < expires_at:
                return
            del self._entries[oldest]


class MemoryStatusNotifier(Waiters[UUID | None]):
    """Wakes the readers of this process.

    False if nobody waits.
    """

    def subscribe(self, image_id: UUID | None) -> AbstractContextManager[asyncio.Event]:
        return self.waiting_for(image_id)

    async def notify(self, image_id: UUID) -> None:
        self.wake(image_id)
        self.wake(None)


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadMessage:
    """A message in the dead-letter queue.

    `headers` are empty if a worker rejected it.
    """

    body: bytes
    request_id: str
    headers: dict[str, str | int]


class MemoryQueue:
    """A JobQueue and a JobSource.

    A requeued message goes to the end of its queue. Keeps the latest 1,000 dead messages.
    """

    advice = "The queue is in this process: start it again."

    def __init__(self) -> None:
        self._waiting: PriorityBuffer[MemoryDelivery] = PriorityBuffer()
        self._changed = asyncio.Event()
        self._receivers = 0
        self.dead_letters: deque[DeadMessage] = deque(maxlen=1_000)

    async def publish(self, job: JobMessage, priority: Priority) -> None:
        self.put(
            MemoryDelivery(
                queue=self,
                body=encode(job),
                request_id=job.request_id,
                priority=priority,
                traceparent=job.traceparent,
            )
        )

    async def publish_dead(self, failed: Job) -> None:
        self.dead_letters.append(
            DeadMessage(
                body=encode_dead_letter(failed), request_id=failed.request_id, headers=dead_letter_headers(failed)
            )
        )

    async def depths(self) -> dict[str, int]:
        return self._waiting.lengths() | {"dead": len(self.dead_letters)}

    async def check(self) -> None:
        return

    @property
    def is_receiving(self) -> bool:
        return self._receivers > 0

    async def deliveries(self, capacity: int) -> AsyncGenerator[Delivery]:
        """Ignores `capacity`: a message stays in its queue until the worker takes it."""
        self._receivers += 1
        try:
            while True:
                while (delivery := self._waiting.take()) is not None:
                    yield delivery
                self._changed.clear()
                await self._changed.wait()
        finally:
            self._receivers -= 1

    def put(self, delivery: MemoryDelivery) -> None:
        self._waiting.put(delivery.priority, delivery)
        self._changed.set()


@dataclass(frozen=True, slots=True, kw_only=True)
class MemoryDelivery:
    """A message of a MemoryQueue, before and after it is delivered."""

    queue: MemoryQueue
    body: bytes
    request_id: str
    priority: Priority
    traceparent: str | None

    async def ack(self) -> None:
        return

    async def requeue(self) -> None:
        self.queue.put(self)

    async def reject(self) -> None:
        self.queue.dead_letters.append(DeadMessage(body=self.body, request_id=self.request_id, headers={}))


@dataclass(frozen=True, slots=True)
class _Entry:
    size_bytes: int
    expiry: asyncio.TimerHandle
    content: bytes | None


class SelectionBudget:
    """The entries that one process has put into any selection store.

    A timer removes each, so an idle process holds none.
    """

    def __init__(self, max_bytes: int) -> None:
        self._free_bytes = max_bytes
        self._entries: dict[str, _Entry] = {}

    def reserve(self, key: str, size_bytes: int, seconds: float, content: bytes | None = None) -> bool:
        """Returns False, and changes nothing, if the budget doesn't allow it."""
        size_bytes = max(size_bytes, MIN_ENTRY_BYTES)
        replaced = self._entries.get(key)
        if size_bytes > self._free_bytes + (replaced.size_bytes if replaced else 0):
            return False
        self.release(key)
        self._free_bytes -= size_bytes
        self._entries[key] = _Entry(
            size_bytes, asyncio.get_running_loop().call_later(seconds, self.release, key), content
        )
        return True

    def content(self, key: str) -> bytes | None:
        entry = self._entries.get(key)
        return entry.content if entry else None

    def release(self, key: str) -> None:
        if entry := self._entries.pop(key, None):
            self._free_bytes += entry.size_bytes
            entry.expiry.cancel()


class MemorySelectionStore:
    def __init__(self, max_bytes: int = MAX_SELECTION_BYTES) -> None:
        self._budget = SelectionBudget(max_bytes)

    async def put(self, key: str, content: bytes, seconds: float) -> bool:
        return bool(content) and self._budget.reserve(key, len(content), seconds, content)

    async def read(self, key: str) -> bytes | None:
        return self._budget.content(key)

"""How much work one gateway process does at once. docs/operations/limits.md lists the limits that clients meet."""

import asyncio
import hashlib
from collections import Counter, deque
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import TypeVar

from common.config.settings import Settings
from common.domain.ticket import MAX_UPLOADS
from common.errors import Unavailable
from common.observability.telemetry import UPLOADS_SHED
from gateway.http.spool import BudgetedSpool, MemoryBudget

DEADLINE_SECONDS = 30.0
MAX_DOWNLOADS = 1000
# The list of files of each takes up to a few megabytes.
MAX_ARCHIVES, ARCHIVES_OF_AN_ACCOUNT = 16, 4
MAX_FETCHES = 64
# Each holds a connection to its origin, or an open file.
MAX_FILES, FILES_OF_A_CLIENT = 512, 64
MAX_RENDERS = 64
MAX_STREAMS = 2000
# For work that takes milliseconds, and little memory while it waits.
LONG_QUEUE = 10_000
# As many as a browser sends at once over HTTP/1.1.
UPLOADS_OF_A_TICKET = 6
# For all uploaded files that are kept in memory. Further ones go to temporary files.
FILES_IN_MEMORY_BYTES = 8 * 1024 * 1024

T = TypeVar("T")


class _Slots:
    """Counts slots by account. The last tenth is a reserve: an account gets one of those only while it has fewer than are free."""

    def __init__(self, size: int, each: int | None) -> None:
        self.held: Counter[str] = Counter()
        self.free = size
        self._reserve = max(1, size // 10)
        self._each = each or size

    def has_one_for(self, account: str) -> bool:
        return self.held[account] < self._each and self.free > min(self._reserve, self.held[account])

    def add(self, account: str, count: int) -> None:
        self.free -= count
        self.held[account] += count
        if not self.held[account]:
            del self.held[account]


class Limit:
    """Implements the port `Slots`. Lets `size` things run at once, and `queue` more wait for up to `deadline_seconds`.

    One account may use nine tenths of both. A slot that comes free goes to the waiting account that has fewest, and accounts with
    equally many alternate. `what` names the work in messages, in the plural. `on_refusal` is called for each refusal.
    `size_each` and `queue_each` give one account less than the nine tenths. `on_waiting` gets each new length of the queue."""

    def __init__(
        self,
        what: str,
        size: int,
        queue: int,
        deadline_seconds: float = DEADLINE_SECONDS,
        on_refusal: Callable[[], None] = lambda: None,
        *,
        size_each: int | None = None,
        queue_each: int | None = None,
        on_waiting: Callable[[int], None] = lambda _: None,
    ) -> None:
        self._what, self._size, self._deadline_seconds, self._on_refusal = what, size, deadline_seconds, on_refusal
        self._running, self._queued = _Slots(size, size_each), _Slots(queue, queue_each)
        self._waiting: dict[str, deque[asyncio.Event]] = {}
        self._queue, self._on_waiting = queue, on_waiting

    @property
    def running(self) -> int:
        return self._size - self._running.free

    @property
    def waiting(self) -> int:
        return self._queue - self._queued.free

    def is_free_for(self, account: str) -> bool:
        """Returns whether the account would get a slot without waiting."""
        return self._running.has_one_for(account)

    @asynccontextmanager
    async def slot(self, account: str) -> AsyncIterator[None]:
        if self.is_free_for(account):
            self._running.add(account, 1)
        else:
            await self._wait(account)
        try:
            yield
        finally:
            self._release(account)

    async def _wait(self, account: str) -> None:
        if not self._queued.has_one_for(account):
            raise self._refusal(account, "the queue is full")
        granted = asyncio.Event()
        self._waiting.setdefault(account, deque()).append(granted)
        self._queued.add(account, 1)
        self._on_waiting(self.waiting)
        try:
            async with asyncio.timeout(self._deadline_seconds):
                await granted.wait()
        except (TimeoutError, asyncio.CancelledError) as error:
            # The slot may arrive between a cancellation and the moment when the task notices it.
            if granted.is_set():
                self._release(account)
            else:
                self._dequeue(account, granted)
            if isinstance(error, TimeoutError):
                raise self._refusal(account, f"no slot came free in {self._deadline_seconds:g} s") from None
            raise

    def _release(self, account: str) -> None:
        self._running.add(account, -1)
        while self._waiting and self.is_free_for(following := min(self._waiting, key=self._running.held.__getitem__)):
            # Moves the account to the end, because `min` takes the first of equals.
            queue = self._waiting[following] = self._waiting.pop(following)
            self._running.add(following, 1)
            queue[0].set()
            self._dequeue(following, queue[0])

    def _dequeue(self, account: str, granted: asyncio.Event) -> None:
        self._queued.add(account, -1)
        self._on_waiting(self.waiting)
        self._waiting[account].remove(granted)
        if not self._waiting[account]:
            del self._waiting[account]

    def _refusal(self, account: str, why: str) -> Unavailable:
        self._on_refusal()
        own = self._running.held[account] + self._queued.held[account]
        busiest = "".join(
            f"; account {_pseudonym(name)} has {count} of {self._size} slots" for name, count in self._running.held.most_common(1)
        )
        advice = f"Too many {self._what} are under way, {own} of them yours; try again soon."
        return Unavailable("gateway", f"too many {self._what}: {why}{busiest}", advice)


def _pseudonym(account: str) -> str:
    """The log never has a token's subject, which may be a mail address."""
    return hashlib.sha256(account.encode()).hexdigest()[:12]


class GatewayLimits:
    """All limits of one process. Use cases get them as the port `WorkLimits`."""

    def __init__(self, settings: Settings, on_queued_renders: Callable[[int], None] = lambda _: None) -> None:
        uploads = settings.max_concurrent_uploads
        # The client decides how long these take. A waiting upload has up to 0.8 MB of its body in buffers.
        self.uploads = Limit("uploads", uploads, 2 * uploads, on_refusal=UPLOADS_SHED.inc)
        # Each source is an account, so a slow origin takes nothing from uploads.
        self.fetches = Limit("fetches from origins", MAX_FETCHES, LONG_QUEUE)
        # An unsigned request passes this first, so it leaves some of its source's slots to signed ones.
        self.unsigned_fetches = Limit("fetches for unsigned URLs", MAX_FETCHES * 3 // 4, LONG_QUEUE)
        # Each source is an account. A frame's cost is known only afterwards, so few may run before they have paid.
        self.unsigned_videos = Limit("videos' frames for unsigned URLs", LONG_QUEUE, LONG_QUEUE, size_each=2, queue_each=1000)
        # Each source is an account. Nothing waits, because a download may take hours.
        self.files = Limit("downloads of files", MAX_FILES, 0)
        self.files_of_client = Limit("downloads of files", LONG_QUEUE, 0, size_each=FILES_OF_A_CLIENT)
        # Its queue counts in the backlog, by which workers are scaled.
        self.renders = Limit("new pictures by path", MAX_RENDERS, LONG_QUEUE, on_waiting=on_queued_renders)
        self.memory = MemoryBudget(FILES_IN_MEMORY_BYTES)
        self.downloads = Limit("downloads", MAX_DOWNLOADS, 2 * MAX_DOWNLOADS)
        # A ZIP passes this before it asks for a download's slot. A request for its address passes only the second.
        self.archives = Limit("ZIP downloads", MAX_ARCHIVES, 2 * MAX_ARCHIVES, size_each=ARCHIVES_OF_AN_ACCOUNT, queue_each=8)
        self.new_archives = Limit("requests for a ZIP", MAX_ARCHIVES, 1000, size_each=2, queue_each=100)
        self.waits = Limit("waits", settings.max_concurrent_waits, 0)
        self.streams = Limit("event streams", MAX_STREAMS, 0)
        # Each ticket is an account of these two. Its request passes them before it asks for a slot above.
        each = max(1, min(UPLOADS_OF_A_TICKET, uploads // 4))
        self.ticket_uploads = Limit(
            "uploads by ticket", LONG_QUEUE, 2 * MAX_UPLOADS, on_refusal=UPLOADS_SHED.inc, size_each=each, queue_each=MAX_UPLOADS
        )
        self.ticket_waits = Limit("waits by ticket", settings.max_concurrent_waits, 0, size_each=MAX_UPLOADS)
        # These use threads and connections, whose own queues would put a newcomer behind another account's whole burst.
        self.parsing = Limit("checks of uploads", 3, LONG_QUEUE)
        self.transfers = Limit("calls to the object store", 32, LONG_QUEUE)
        self.reads = Limit("reads", 16, LONG_QUEUE)
        self.changes = Limit("changes", 6, 2000)
        self.searches = Limit("searches", 4, 1000)
        self.scrapes = Limit("requests for metrics", 1, 100)

    def spool(self, account: str, expected_bytes: int | None) -> BudgetedSpool:
        return BudgetedSpool(self.memory, partial(self.in_thread, account), expected_bytes)

    async def in_thread(self, account: str, work: Callable[[], T]) -> T:
        async with self.parsing.slot(account):
            return await asyncio.to_thread(work)

"""Read what became final or was deleted, in order, and follow new events for all streams of a process.

Each stream reads the events after its own position. One task polls for new events, and wakes the streams that get them.
Notifications make that fast, and it works without them.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, suppress
from contextvars import Context
from dataclasses import dataclass
from datetime import timedelta
from uuid import UUID
from weakref import WeakValueDictionary

from common.domain.accounts.principal import Principal
from common.domain.events.event import ALL_TYPES, Event, EventType
from common.errors import EventsExpired, ImageProcessorError, Unavailable
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.work_limits import Slots
from common.runtime.waiters import Waiters

PAGE_EVENTS = 100
PAGE_CHARACTERS = 256 * 1024

# An event may become visible shortly after its notification. So this polls again soon, and then less and less often.
SHORTEST_PAUSE_SECONDS = 0.05
LONGEST_PAUSE_SECONDS = 2.0
# Pages that streams at the same position share.
SHARED_PAGES = 30
# Whose events, after which position, and of which types.
_PageKey = tuple[str | None, UUID, frozenset[EventType]]
# A verifier accepts a revoked key for up to 3 seconds. With a pause and a timeout, that makes the 5 that are promised.
KEY_PAUSE_SECONDS = KEY_TIMEOUT_SECONDS = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class DescribedEvent:
    """An event that is ready to be sent.

    `text`: the event as JSON, as its subscribers get it.
    """

    id: UUID
    type: EventType
    text: str


def _visible_owner(principal: Principal) -> str | None:
    """Returns whose events the caller gets.

    None means everybody's.
    """
    return None if principal.is_admin else principal.subject


@dataclass(frozen=True, slots=True, kw_only=True)
class EncodedPage:
    """Events as a stream sends them.

    `last`: the position after them.
    """

    text: bytes
    count: int
    last: UUID


class EventFeed:
    """The new events of all streams in this process."""

    def __init__(
        self,
        ports: Ports,
        describe: Callable[[Event], Awaitable[str]],
        keep_for: timedelta,
        reads: Slots,
        stopping: asyncio.Event,
    ) -> None:
        self.stopping = stopping
        self._ports = ports
        self._describe = describe
        self._keep_for = keep_for
        # By the owner whose events they get.
        self._streams: Waiters[str | None] = Waiters()
        self._watching: asyncio.Task[None] | None = None
        self._shared: dict[_PageKey, EncodedPage | None] = {}
        self._reads = reads
        self._reading: WeakValueDictionary[_PageKey, asyncio.Lock] = WeakValueDictionary()

    async def first_page(
        self, caller: Principal, after: UUID | None, types: frozenset[EventType]
    ) -> tuple[UUID, list[DescribedEvent]]:
        """Returns where the caller starts, by default after the latest event, and the events since.

        Raises EventsExpired.

        Call this before a stream starts, too: afterwards, the response can't report that the position has expired.
        """
        if after is None:
            return await self._ports.events.latest_event(_visible_owner(caller), types), []
        return after, await self._read(caller, after, types)

    def following(self, caller: Principal) -> AbstractContextManager[asyncio.Event]:
        """Yields an event that is set when the caller may have new events."""
        if self._watching is None or self._watching.done():
            # With an empty context, as its log lines don't belong to the request that happens to start it.
            self._watching = asyncio.create_task(self._watch(), context=Context())
        return self._streams.waiting_for(_visible_owner(caller))

    async def after(self, caller: Principal, position: UUID, types: frozenset[EventType]) -> EncodedPage | None:
        """Returns the caller's next events, if any, for a stream that is `following`.

        Raises EventsExpired and Unavailable.
        """
        key = _visible_owner(caller), position, types
        # Of the streams at one position, the first reads for all.
        async with self._reading.setdefault(key, asyncio.Lock()):
            # If there are new events while this reads, `_watch` replaces the pages, and this one isn't shared any more.
            shared = self._shared
            if key not in shared:
                async with self._reads.slot(caller.payer):
                    events = await self._read(caller, position, types)
                if len(shared) >= SHARED_PAGES:
                    shared.clear()
                shared[key] = _page(events) if events else None
            return shared[key]

    async def _read(self, caller: Principal, position: UUID, types: frozenset[EventType]) -> list[DescribedEvent]:
        """Returns the next events, as many as fit into a page.

        Raises EventsExpired if some may be gone.
        """
        page: list[DescribedEvent] = []
        size = 0
        for event in await self._ports.events.events_after(
            position, _visible_owner(caller), PAGE_EVENTS, self._keep_for, types
        ):
            text = await self._describe(event)
            page.append(DescribedEvent(id=event.id, type=event.type, text=text))
            size += len(page[-1].text)
            if size > PAGE_CHARACTERS:
                break
        return page

    async def _watch(self) -> None:
        """Ends by itself after the last stream, because a cancelled query would cost a connection to the database."""
        position: UUID | None = None
        pause = SHORTEST_PAUSE_SECONDS
        with self._ports.notifier.subscribe(None) as notified:
            while self._streams:
                was_notified = notified.is_set()
                notified.clear()
                owners: set[str | None] = set()
                is_behind = False
                try:
                    if position is None:
                        position = await self._ports.events.latest_event(None, ALL_TYPES)
                        owners = self._streams.keys
                    elif events := await self._ports.events.events_after(
                        position, None, PAGE_EVENTS, self._keep_for, ALL_TYPES
                    ):
                        position, is_behind = events[-1].id, len(events) == PAGE_EVENTS
                        owners = {None, *(event.owner for event in events)}
                except EventsExpired:
                    # The database was restored. The streams notice that themselves.
                    position = None
                    continue
                except Unavailable as error:
                    log.debug("no events while the database is away", reason=error.reason)
                self._shared = {}
                for owner in owners:
                    self._streams.wake(owner)
                if is_behind:
                    continue
                pause = SHORTEST_PAUSE_SECONDS if owners or was_notified else min(2 * pause, LONGEST_PAUSE_SECONDS)
                # Not more often than that, however many notifications there are.
                await asyncio.sleep(SHORTEST_PAUSE_SECONDS)
                await is_set_within(notified, pause)


async def is_set_within(event: asyncio.Event, seconds: float) -> bool:
    try:
        async with asyncio.timeout(seconds):
            return await event.wait()
    except TimeoutError:
        return False


def _page(events: list[DescribedEvent]) -> EncodedPage:
    """Writes server-sent events.

    Their data must be one line.
    """
    text = "".join(f"id: {event.id}\nevent: {event.type}\ndata: {event.text}\n\n" for event in events)
    return EncodedPage(text=text.encode(), count=len(events), last=events[-1].id)


async def watch_api_key(ports: Ports, secret: str) -> None:
    """Returns when the key is revoked, has expired, or can't be checked."""
    with suppress(ImageProcessorError, TimeoutError):
        while True:
            await asyncio.sleep(KEY_PAUSE_SECONDS)
            async with asyncio.timeout(KEY_TIMEOUT_SECONDS):
                await ports.tokens.verify(secret)

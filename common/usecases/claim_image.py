"""Choose which waiting image a worker processes next, so that every owner gets a fair share of its time.

Normally, a worker claims the image that the message names. If that image has waited for more than a second, there is a backlog.
Then the owner who has had the least rendering time is next. So a few images of one owner don't wait for the thousands of another,
and slow pictures get their owner no more than an equal share. An owner who is alone has all the time.

Priority decides which of an owner's images are next. Between owners it is a head start of two seconds, so nobody can use it to keep
others waiting.

Anybody can fill an owner's queue of high priority, by following links to sizes that aren't made yet. So what the owner has asked
for comes first there. Of the links, the newest and the oldest take turns, because the newest one's visitor is likely still there.

A render can't be interrupted, and may take a minute. So a worker has a spare process. While all the others are busy, it
renders for an owner who has none of them. So one owner's pictures never hold up another's first one.

A worker that claims another image than its message names leaves the claimed image's own message in a queue. Whoever receives that
one claims another image that waits. If an automatic retry uses it up instead, the backlog has too few messages, and would take
those of other owners. So a worker that runs out of messages in a backlog sends its last one again.

An image that is deleted while it waits leaves its message behind. Behind slow pictures, such messages could fill the broker's
memory. So a busy worker drops messages while the queues have far more than there are images.
"""

import asyncio
import math
import time
from collections.abc import AsyncIterator, Callable, Collection
from contextlib import asynccontextmanager, suppress
from datetime import timedelta

from common.domain.image import Priority
from common.domain.job import Job
from common.domain.message import JobMessage
from common.domain.rendition import AskedBy
from common.observability.tracing import span
from common.ports.image_store import ImageStore

BACKLOG_AFTER = timedelta(seconds=1)
# After so many messages in a row whose own image was next anyway, the backlog may be over.
MESSAGES_IN_ORDER = 10
# How an owner's own time is shared, in tenths, while images of all three priorities wait.
SHARES = {Priority.HIGH: 6, Priority.NORMAL: 3, Priority.LOW: 1}
# How many seconds of rendering an owner may be ahead of others, by the highest priority of the owner's waiting images.
HEAD_START = {Priority.HIGH: 2.0, Priority.NORMAL: 0.0, Priority.LOW: -2.0}
# How long to wait while other workers claim all that waits.
CLAIMED_SECONDS = 0.01
# To claim the next image while all processes are busy saves nothing worth mentioning if pictures take longer than this.
SLOW_SECONDS = 1.0
# How often a busy worker looks for an image for its spare process. That image's message may be behind a whole backlog.
LOOK_SECONDS = 0.2
# After it has found one, the pauses begin with this, and grow. Clients often send their next picture as soon as one is done.
FIRST_LOOK_SECONDS = 0.01
# An owner who isn't found waits for another whole picture. So the slower pictures are, the more owners are looked for.
SECONDS_PER_SEARCH = 0.1
MOST_SEARCHES = 10
# What a rendition counts beside the time in which it has a process, because it also has to be claimed and announced.
OTHER_SECONDS = 0.004
# Large files count more. This goes by their size and not by the clock, so that an outage of the store counts against nobody.
MOVED_BYTES_PER_SECOND = 100e6
# A process that has nothing to do while an image waits for the services counts, too. A longer wait than this is an outage.
LONGEST_IDLE_SECONDS = 0.25
# How many owners are remembered whose images don't wait.
MOST_OWNERS = 10_000
# So many surplus messages may stay. They take about 10 MB of the broker's memory. Each worker drops for itself, so together they
# drop more than they have to.
ALLOWED_SURPLUS = 10_000


class FairClaims:
    """A worker keeps one object for all its jobs. `processes`: how many pictures it renders at once, without the spare one."""

    def __init__(self, processes: int, clock: Callable[[], float] = time.monotonic) -> None:
        self._processes = processes
        self.capacity = processes + 2
        """How many jobs the worker has to run at once. One fetches or stores a picture while all processes render, and one is for
        the spare process."""
        self.surplus_messages = 0
        """How many more messages the queues have than there are unfinished images."""
        self._entrance = asyncio.Lock()
        # How many images are being claimed or processed.
        self._at_work = 0
        self._changed = asyncio.Event()
        self._claimed: list[Job] = []
        self._next_look = -math.inf
        self._look_seconds = LOOK_SECONDS
        self._clock = clock
        self._rendering: list[Job] = []
        self._counted_at = clock()
        # How long the latest pictures took.
        self._last_seconds = 0.0
        # Rendering seconds by owner. Nobody saves up time: an owner whose images haven't waited begins at `_level` at least.
        self._seconds: dict[str, float] = {}
        self._level = 0.0
        # The owners of the backlog. By queue in which their images wait: the time it has had, in seconds divided by its share.
        self._waiting: dict[str, dict[Priority, float]] = {}
        # Those of them whose oldest link has the next turn.
        self._oldest_is_next: set[str] = set()
        # In a backlog: how many messages in a row named the image that was next.
        self._in_order = 0
        # The owner who was found last in each queue.
        self._found = dict.fromkeys(Priority, "")

    @asynccontextmanager
    async def claimed(self, images: ImageStore, message: JobMessage, lease: timedelta) -> AsyncIterator[Job | None]:
        """Does what `claim` does, and yields the image while it is processed. Until the worker has room, this claims only for the
        spare process. Yields None for a surplus message."""
        job, is_dropped = None, False
        async with self._entrance:
            while not self._has_room() and (job := await self._claim_for_spare(images, message, lease)) is None:
                if is_dropped := await self._drop_if_surplus(images, message, lease):
                    break
                if not self._has_room():
                    left = self._next_look - self._clock()
                    await self._next_change(left if left > 0 else self._look_seconds)
        if is_dropped:
            yield None
            return
        self._at_work += 1
        try:
            if job is None:
                with span("claim"):
                    job = await self.claim(images, message, lease)
            if job is not None:
                self._count_time()
                self._claimed.append(job)
                self._notify()
            yield job
        finally:
            self._count_time()
            self._at_work -= 1
            if job is not None and not self._waiting:
                self._raise_level()
            self._claimed = [each for each in self._claimed if each is not job]
            self._notify()

    def _has_room(self) -> bool:
        """While pictures are slow, there is room only if a process has nothing to do. Nobody can overtake a claimed image."""
        return self._at_work < self._processes + (self._last_seconds <= SLOW_SECONDS)

    async def lacks_messages(self, images: ImageStore) -> bool:
        """Returns whether images of a backlog wait, and this worker has no message for them."""

        def is_unused() -> bool:
            return not self._entrance.locked() and self._at_work <= self._processes

        # The next message may arrive during the search.
        return bool(self._waiting) and is_unused() and await self._find_owners(images) and is_unused()

    async def _drop_if_surplus(self, images: ImageStore, message: JobMessage, lease: timedelta) -> bool:
        if self.surplus_messages <= ALLOWED_SURPLUS or message.alone:
            return False
        self.surplus_messages -= 1
        # As in `claim`, this claims nothing, and makes sure that another message leads to the named image.
        await images.claim(message.image_id, lease, timedelta(0))
        return True

    async def _claim_for_spare(self, images: ImageStore, message: JobMessage, lease: timedelta) -> Job | None:
        """Claims an image of an owner who has none here, if the spare process could begin with it at once."""
        owners = {each.owner for each in self._claimed}
        is_free = self._at_work == len(self._claimed) and (self._at_work <= self._processes or len(owners) == 1)
        if message.alone or not is_free or self._clock() < self._next_look:
            return None
        # As in `claim`, this claims nothing, and makes sure that the named image is found.
        await images.claim(message.image_id, lease, timedelta(0))
        self._count_time()
        was_backlog = bool(self._waiting)
        # One search may find the owner who has the other processes.
        if await self._find_owners(images, searches=2) and (job := await self._claim_next(images, lease, but=owners)):
            self._look_seconds = FIRST_LOOK_SECONDS
            return job
        if not was_backlog and len(self._waiting) == 1 and self._waiting.keys() == owners:
            # A lone owner's next images are no backlog yet. In one, each claim takes three statements.
            self._waiting.clear()
        self._look_seconds = min(1.25 * self._look_seconds, LOOK_SECONDS)
        self._next_look = self._clock() + self._look_seconds
        return None

    def _raise_level(self) -> None:
        """Call this while nothing waits: time that nobody else wanted is no debt."""
        self._level = max(self._level, min(self._seconds.get(each.owner, 0) for each in self._claimed))

    def _notify(self) -> None:
        self._changed.set()
        self._changed.clear()

    async def _next_change(self, seconds: float | None = None) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._changed.wait()

    async def may_go_on(self, images: ImageStore, claimed: Job) -> bool:
        """Returns whether this further rendition of an image may be made: if nothing waits, or if its owner has had less time than
        the other owners who wait. To give it back would cost the owner that time. One for a link also gives way to the owner's
        other images."""
        if not await self._find_owners(images):
            self._waiting.clear()
            self._raise_level()
            return True
        if claimed.asked_by is AskedBy.LINK and claimed.owner in self._waiting:
            return False
        owners = [each.owner for each in self._claimed]
        # An owner's only image doesn't make room for those who have a process already.
        served = owners if owners.count(claimed.owner) == 1 else []
        ranks = (math.inf if owner in served else self._rank(owner) for owner in self._waiting if owner != claimed.owner)
        own = self._seconds.get(claimed.owner, self._level) - HEAD_START[claimed.priority]
        return own < min(ranks, default=own)

    def _rank(self, owner: str) -> float:
        """The waiting owner with the lowest is next."""
        return self._seconds[owner] - max(HEAD_START[queue] for queue in self._waiting[owner])

    async def claim(self, images: ImageStore, message: JobMessage, lease: timedelta) -> Job | None:
        """Claims a job for the message. Returns None if another worker has the named image, or it is gone or final, and no other
        image waits."""
        if message.queue is None or message.alone:
            return await images.claim(message.image_id, lease)
        self._count_time()
        # In a backlog, this claims nothing. It makes sure that `next_owners` finds the image, as this may be its only message.
        is_backlog = bool(self._waiting) and self._in_order < MESSAGES_IN_ORDER
        within = timedelta(0) if is_backlog else BACKLOG_AFTER
        if (job := await images.claim(message.image_id, lease, within)) is not None:
            self._waiting.clear()
            self._in_order = 0
            self._begin(job.owner)
            return job
        while await self._find_owners(images):
            if (job := await self._claim_next(images, lease)) is not None:
                self._in_order = self._in_order + 1 if job.id == message.image_id and not self._is_anybody_ahead() else 0
                return job
            # Another worker is claiming what was found.
            await asyncio.sleep(CLAIMED_SECONDS)
        return None

    def _is_anybody_ahead(self) -> bool:
        """The backlog lasts until the others have caught up. Otherwise this owner's next image would be claimed at once."""
        return max(self._seconds.values(), default=0) > self._level + SLOW_SECONDS

    async def _find_owners(self, images: ImageStore, searches: int = 1) -> bool:
        """Looks for further owners in each queue, at least so many times. Returns whether any image waits."""
        seen: set[tuple[Priority, str]] = set()
        for _ in range(min(MOST_SEARCHES, searches + int(self._last_seconds / SECONDS_PER_SEARCH))):
            found = await images.next_owners(self._found)
            if not found:
                return False
            self._found |= found
            for queue, owner in found.items():
                if owner not in self._waiting:
                    self._seconds[owner] = max(self._seconds.get(owner, 0), self._level)
                queues = self._waiting.setdefault(owner, {})
                queues.setdefault(queue, min(queues.values(), default=0))
            if seen.issuperset(found.items()):
                break
            seen.update(found.items())
        return True

    async def _claim_next(self, images: ImageStore, lease: timedelta, but: Collection[str] = ()) -> Job | None:
        while (owner := min((each for each in self._waiting if each not in but), key=self._rank, default=None)) is not None:
            queues = self._waiting[owner]
            queue = min(Priority, key=lambda queue: queues.get(queue, math.inf))
            if queue is Priority.HIGH:
                self._oldest_is_next = {each for each in self._oldest_is_next ^ {owner} if each in self._waiting}
                job = await images.claim_urgent(owner, lease, newest_link=owner in self._oldest_is_next)
            else:
                job = await images.claim_next(queue, owner, lease)
            if job is not None:
                self._begin(owner)
                return job
            queues.pop(queue, None)
            if not queues:
                self._waiting.pop(owner, None)
        return None

    def _begin(self, owner: str) -> None:
        seconds = self._seconds[owner] = max(self._seconds.get(owner, 0), 0 if owner in self._waiting else self._level)
        self._level = max(self._level, min((self._seconds[each] for each in self._waiting), default=seconds))
        self._seconds[owner] += OTHER_SECONDS
        if len(self._seconds) > MOST_OWNERS + len(self._waiting):
            self._seconds = {each: self._seconds[each] for each in self._waiting}

    def count(self, job: Job, *, renditions: int = 0, moved_bytes: int = 0) -> None:
        """Counts work for the image's owner that isn't rendering: further `renditions` that were claimed, even if they are given
        back, and bytes that are fetched or stored."""
        seconds = renditions * OTHER_SECONDS + moved_bytes / MOVED_BYTES_PER_SECOND
        self._seconds[job.owner] = self._seconds.get(job.owner, self._level) + seconds

    @asynccontextmanager
    async def rendering(self, job: Job) -> AsyncIterator[None]:
        """Waits for a render process, and counts the time inside the block as time of the image's owner. Only an owner who has no
        other process gets the spare one."""
        while len(self._rendering) >= self._processes + all(each.owner != job.owner for each in self._rendering):
            await self._next_change()
        self._count_time()
        began = self._counted_at
        self._rendering.append(job)
        try:
            yield
        finally:
            self._count_time()
            self._rendering.remove(job)
            self._last_seconds = max(self._counted_at - began, self._last_seconds / 2)
            self._notify()

    def _count_time(self) -> None:
        now = self._clock()
        elapsed, self._counted_at = now - self._counted_at, now
        rendered = {job.image_id for job in self._rendering}
        idle = [job for job in self._claimed if job.image_id not in rendered]
        for job in idle[: max(0, self._processes - len(self._rendering))]:
            self._seconds[job.owner] = self._seconds.get(job.owner, self._level) + min(elapsed, LONGEST_IDLE_SECONDS)
        for job in self._rendering:
            self._seconds[job.owner] = self._seconds.get(job.owner, self._level) + elapsed
            queues = self._waiting.get(job.owner, {})
            if job.priority in queues:
                queues[job.priority] += elapsed / SHARES[job.priority]

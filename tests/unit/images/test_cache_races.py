"""Readers through the cache never see a status go backwards.

That holds however their steps and a worker's fall between each other.

A reader asks the cache, or else reads the row and caches it, and then responds. A worker commits the next version and
then puts it into the cache.
"""

from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace

import pytest

from common.adapters.memory import MemoryStatusCache, MemoryStatusNotifier
from common.ports.status_cache import StatusCache
from tests.support.rows.builders import image

Step = Callable[[], Awaitable[None]]


class Race:
    """The state of a race between readers and a worker.

    `row` is what is committed; `responses` says, for each reader, when it asked, when it responded, and which version.
    """

    def __init__(self, cache: StatusCache) -> None:
        self.cache = cache
        self.row = replace(image(), version=3)
        self.now = 0
        self.responses: list[tuple[int, int, int]] = []

    def reader(self) -> list[Step]:
        asked, cached, found = 0, False, self.row

        async def ask() -> None:
            nonlocal asked, cached
            asked = self.now
            response = await self.cache.get(self.row.id)
            if response is not None:
                cached = True
                self.responses.append((asked, self.now, response.version))

        async def read() -> None:
            nonlocal found
            found = self.row

        async def put() -> None:
            if not cached:
                await self.cache.put(found)
                self.responses.append((asked, self.now, found.version))

        return [ask, read, put]

    def quick_reader(self) -> list[Step]:
        """Whose steps nothing comes between."""

        async def read() -> None:
            for step in self.reader():
                await step()

        return [read]

    def worker(self) -> list[Step]:
        committed = self.row

        async def commit() -> None:
            nonlocal committed
            self.row = committed = replace(self.row, version=self.row.version + 1)

        async def put() -> None:
            await self.cache.put(committed)

        return [commit, put]

    def went_backwards(self) -> bool:
        return any(
            later_asked > answered and later < version
            for _, answered, version in self.responses
            for later_asked, _, later in self.responses
        )


def interleavings(*lengths: int) -> Iterator[list[int]]:
    """Every order of so many steps of each, by whose they are."""
    if not any(lengths):
        yield []
    for who, length in enumerate(lengths):
        if length:
            for rest in interleavings(*(left - (one == who) for one, left in enumerate(lengths))):
                yield [who, *rest]


@pytest.mark.parametrize("quick_readers", [0, pytest.param(1, marks=pytest.mark.slow)])
async def test_no_order_of_steps_shows_a_status_going_backwards(quick_readers: int) -> None:
    """Nor an old one to whoever asks in the end."""
    for order in interleavings(3, 3, quick_readers, 2):
        race = Race(MemoryStatusCache(MemoryStatusNotifier()))
        steps = [iter(each) for each in (race.reader(), race.reader(), race.quick_reader(), race.worker())]
        for who in order:
            race.now += 1
            await next(steps[who])()
        race.now += 1
        for step in race.quick_reader():
            await step()
        assert not race.went_backwards(), order
        assert race.responses[-1][2] == race.row.version, order

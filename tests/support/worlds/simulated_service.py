"""Gateways' real limits before simulated workers, and the clients who visit them.

Use it on the virtual clock.
"""

import asyncio
import random
from contextlib import suppress
from functools import partial
from statistics import median

from common.domain.accounts.payer import Payer
from common.errors import Unavailable
from common.runtime.coalescer import Coalescer
from gateway.admission import Demand, Limit, Losses, Meter, Shares, WorkBound
from gateway.client_wait import LONGEST_WAIT_SECONDS
from gateway.limits import CALLS_PER_PROCESS
from tests.support.virtual_time import now


class Service:
    """A simulated service whose work takes set times.

    `far_seconds`: work that needs no process, as with a far store.

    `body_seconds`: a wait for the client's body.

    `origins`: for each account whose pictures are fetched first, the seconds of a fetch.
    """

    def __init__(
        self, processes=1, seconds=0.125, *, far_seconds=0, body_seconds=0, origins=None, gateways=1, size=10_000
    ):
        self.seconds = seconds
        self.far_seconds = far_seconds
        self.body_seconds = body_seconds
        self.origins = origins or {}
        self.capacity = processes / seconds
        self.dice = random.Random(1)
        self.workers = asyncio.Semaphore(processes)
        self.demand = []
        self.made = []
        self.served = []
        self.fetches = 0
        self.gateways = []
        for _ in range(gateways):
            work = WorkBound(CALLS_PER_PROCESS * processes)
            meter = Meter(demand=Demand(self.demand.append))
            self.limit = limit = Limit("pictures", Shares(size, 2 * size), Losses(), work, meter)
            self.gateways.append(
                [Coalescer(partial(stage, limit), queues=[limit]) for stage in (self._fetch, self._render)]
            )

    async def _fetch(self, limit, key):
        async with limit.slot(Payer(key[0])):
            await asyncio.sleep(self.origins[key[0]])
            if isinstance(key[1], Exception):
                raise key[1]
            self.fetches += 1

    async def _render(self, limit, key):
        async with limit.slot(Payer(key[0]), was_admitted=key[0] in self.origins):
            if self.body_seconds:
                await asyncio.sleep(self.body_seconds)
            with limit.working():
                await asyncio.sleep(self.far_seconds)
                async with self.workers:
                    await asyncio.sleep(self.seconds * self.dice.uniform(0.5, 1.5))
        self.made.append(key[1])

    async def visit(self, account="shop", picture=None, *, timeout_seconds=10, disconnects=True):
        """Returns how long it took, or None if it failed.

        A client that never `disconnects` only stops looking.

        If `picture` is an error, its fetch raises that.
        """
        began = now()
        key = (account, picture or object())
        fetches, renders = self.dice.choice(self.gateways)
        with suppress(TimeoutError, Unavailable):
            async with asyncio.timeout(timeout_seconds if disconnects else LONGEST_WAIT_SECONDS):
                if account in self.origins:
                    await fetches.run(key)
                await renders.run(key)
            if now() - began <= timeout_seconds:
                self.served.append((now(), now() - began))
                return now() - began
        return None

    async def arrivals(self, load, seconds, accounts=("shop",), **client):
        """Sends this multiple of the capacity at random moments.

        Returns the visits, which may still be running.
        """
        end = now() + seconds
        visits = []
        while now() < end:
            await asyncio.sleep(self.dice.expovariate(load * self.capacity))
            visits.append(asyncio.create_task(self.visit(self.dice.choice(accounts), **client)))
        return visits

    async def page(self, pictures=24, gap_seconds=0, **client):
        """Asks for all pictures from the top, and returns their waits."""
        visits = []
        for _ in range(pictures):
            visits.append(asyncio.create_task(self.visit(**client)))
            await asyncio.sleep(gap_seconds)
        return await asyncio.gather(*visits)

    async def pool(self, connections, seconds, account="shop"):
        """Each connection waits for its picture as long as the gateway lets it, and then asks for the next.

        Returns the waits.
        """
        end = now() + seconds
        waits = []

        async def connection():
            while now() < end:
                waits.append(await self.visit(account, timeout_seconds=LONGEST_WAIT_SECONDS))

        await asyncio.gather(*(connection() for _ in range(connections)))
        return waits

    def goodput(self, start, end):
        """Returns the share of the capacity that was served between two moments, and its median wait."""
        waits = [seconds for at, seconds in self.served if start < at < end]
        return len(waits) / (end - start) / self.capacity, median(waits or [0])

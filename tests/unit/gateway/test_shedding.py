"""A limit that sheds, before simulated workers, with visitors who arrive at random and leave after ten seconds."""

import asyncio
import random
from contextlib import suppress
from statistics import median

import pytest

from common.errors import Unavailable
from common.runtime.coalescer import Coalescer
from gateway.admission import DEMAND_SECONDS, Limit
from tests.support.virtual_time import in_virtual_time, now


class Service:
    """`far_seconds`: work that needs no process, as with a far store. `idle_seconds`: a wait for the client's body."""

    def __init__(self, processes=1, seconds=0.125, far_seconds=0, idle_seconds=0, size=10_000, queue=10_000):
        self.demand, self.made, self.served = [], [], []
        self.limit = Limit("pictures", size, queue, sheds=True, min_work=2 * processes, on_demand=self.demand.append)
        self.capacity, self.dice, workers = processes / seconds, random.Random(1), asyncio.Semaphore(processes)

        async def make(key):
            async with self.limit.slot(key[0]):
                await asyncio.sleep(idle_seconds)
                with self.limit.working():
                    await asyncio.sleep(far_seconds)
                    async with workers:
                        await asyncio.sleep(seconds * self.dice.uniform(0.5, 1.5))
            self.made.append(key)

        self.renders = Coalescer(make, queue=self.limit)

    async def visit(self, account="shop", picture=None, seconds=10):
        """Returns how long it took, or None."""
        began = now()
        with suppress(TimeoutError, Unavailable):
            await asyncio.wait_for(self.renders.run((account, picture or object())), seconds)
            self.served.append((now(), now() - began))
            return now() - began

    async def arrivals(self, load, seconds, accounts=("shop",)):
        end, visits = now() + seconds, []
        while now() < end:
            await asyncio.sleep(self.dice.expovariate(load * self.capacity))
            visits.append(asyncio.create_task(self.visit(self.dice.choice(accounts))))
        return visits


@pytest.mark.parametrize(
    ("load", "accounts", "options", "max_wait"),
    [
        (2, 1, {}, 2),
        (4, 1, {"size": 20, "queue": 20}, 2),
        (4, 20, {}, 3),
        (2, 1, {"processes": 100, "seconds": 3, "far_seconds": 1}, 9),
        (2, 1, {"seconds": 0.02, "far_seconds": 0.15}, 2),
        (2, 1, {"processes": 10, "seconds": 0.25, "idle_seconds": 3, "size": 200, "queue": 400}, 6),
    ],
)
@in_virtual_time
async def test_a_steady_overload_keeps_its_goodput(load, accounts, options, max_wait):
    service, began = Service(**options), now()

    await asyncio.gather(*await service.arrivals(load, 60, [str(each) for each in range(accounts)]))

    waits = [seconds for at, seconds in service.served if 30 < at - began < 60]
    assert len(waits) / 30 > 0.9 * service.capacity
    assert median(waits) < max_wait


@in_virtual_time
async def test_another_account_goes_on_and_new_requests_are_quick_after_a_spike():
    service = Service()
    spike, other = await asyncio.gather(service.arrivals(4, 30), service.arrivals(0.1, 30, ["other"]))
    after = await service.arrivals(0.5, 10)

    assert max(await asyncio.gather(*other)) < 2
    assert max(await asyncio.gather(*after)) < 3
    await asyncio.gather(*spike)


@in_virtual_time
async def test_a_burst_is_served_whole_and_in_order_while_it_drains():
    service = Service()

    assert all(await asyncio.gather(*(service.visit(picture=number + 1, seconds=20) for number in range(100))))
    assert [number for _, number in service.made[:8]] == list(range(1, 9))


@in_virtual_time
async def test_a_full_queue_refuses_its_oldest():
    service = Service(size=6, queue=6)

    waits = await asyncio.gather(*(service.visit() for _ in range(13)))

    assert [number for number, wait in enumerate(waits) if wait is None] == [2, 3]


@in_virtual_time
async def test_only_work_that_has_begun_outlasts_its_clients_and_the_rest_counts_as_demand():
    service = Service(seconds=4)

    await asyncio.gather(*(service.visit(seconds=1) for _ in range(10)))
    await asyncio.sleep(DEMAND_SECONDS - 1)
    assert (len(service.made), service.limit.running, service.demand[-1]) == (2, 0, 8)
    await asyncio.sleep(2)
    assert service.demand[-1] == 0


@in_virtual_time
async def test_a_shared_render_waits_at_the_place_of_its_newest_request():
    service = Service(seconds=1)
    visits = [asyncio.create_task(service.visit(picture=number + 1, seconds=20)) for number in range(100)]
    await asyncio.sleep(3)

    assert await service.visit(picture=10) < 5
    await asyncio.gather(*visits)


@pytest.mark.parametrize("seed", range(10))
@in_virtual_time
async def test_no_slot_is_lost(seed):
    """All times are multiples of one step, so that grants, deadlines and cancellations coincide."""
    dice, limit, tasks = random.Random(seed), Limit("uploads", 8, 10, 2, sheds=True, min_work=3), []

    async def use(account, idle_seconds, seconds, was_admitted=False):
        with suppress(Unavailable):
            async with limit.slot(account, was_admitted=was_admitted):
                await asyncio.sleep(idle_seconds)
                with limit.working(), limit.working():
                    await asyncio.sleep(seconds)

    for _ in range(600):
        tasks.append(asyncio.create_task(use(dice.choice("aaabc"), *dice.choices([0, 0.25, 1], k=2), dice.random() < 0.1)))
        dice.choice([asyncio.Task.cancel, limit.renew, id])(dice.choice(tasks[-20:]))
        await asyncio.sleep(dice.choice([0, 0, 0, 0.25]))
        assert limit.running <= 8
    await asyncio.sleep(10)

    assert all(task.cancelled() or task.result() is None for task in tasks)
    again = asyncio.gather(*(use("a", 0, 1) for _ in range(5)))
    await asyncio.sleep(0.5)
    assert (limit.running, limit.waiting) == (3, 2)
    await again

"""Queues that are no overload, before simulated workers."""

import asyncio
import random

import pytest

from common.errors import Unavailable
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.simulated_service import Service


@pytest.mark.parametrize(("connections", "seconds"), [(8, 0.7), (32, 0.5), (64, 0.125)])
@in_virtual_time
async def test_no_connection_of_a_pool_is_starved(connections, seconds):
    assert all(await Service(seconds=seconds).pool(connections, 60))


@pytest.mark.parametrize(
    ("connections", "seconds", "load", "timeout_seconds"), [(8, 0.7, 0.1, 2), (32, 0.5, 0.1, 3), (32, 0.125, 2, 10)]
)
@in_virtual_time
async def test_visitors_who_leave_starve_no_pool(connections, seconds, load, timeout_seconds):
    service = Service(seconds=seconds)

    waits, visits = await asyncio.gather(
        service.pool(connections, 90), service.arrivals(load, 90, timeout_seconds=timeout_seconds)
    )

    assert None in await asyncio.gather(*visits)
    assert all(waits)


@pytest.mark.slow
@in_virtual_time
async def test_one_accounts_overload_starves_no_pool_of_another():
    service = Service()

    waits, visits = await asyncio.gather(service.pool(8, 90, "other"), service.arrivals(4, 90, disconnects=False))

    assert max(waits) < 4
    await asyncio.gather(*visits)


@pytest.mark.parametrize(("connections", "seconds"), [(8, 0.7), (32, 0.45)])
@in_virtual_time
async def test_the_losses_of_an_outage_cause_no_later_ones(connections, seconds):
    service = Service(seconds=seconds)
    pool = asyncio.create_task(service.pool(connections, 200))
    await asyncio.sleep(20)
    async with service.workers:
        await asyncio.sleep(25)

    waits = await pool
    assert None in waits
    assert all(waits[len(waits) // 2 :])


@pytest.mark.parametrize("origins", [{}, {"shop": 0.05}], ids=["fetched", "new"])
@in_virtual_time
async def test_a_page_fills_from_the_top(origins):
    waits = await Service(seconds=0.7, origins=origins).page(timeout_seconds=20, gap_seconds=0.001)

    assert waits == sorted(waits)


@in_virtual_time
async def test_a_pages_fetches_from_a_slow_origin_overlap():
    assert max(await Service(seconds=0.02, origins={"shop": 1}).page()) < 1.6


@pytest.mark.slow
@pytest.mark.parametrize(("load", "whole"), [(0.5, 0.95), (0.8, 0.84)])
@in_virtual_time
async def test_most_pages_are_whole(load, whole):
    """In the order of arrival, 97 and 84 of these are."""
    service = Service()
    dice = random.Random(1)
    pages = []
    for _ in range(100):
        await asyncio.sleep(dice.expovariate(load * service.capacity / 24))
        pages.append(asyncio.create_task(service.page()))

    assert sum(map(all, await asyncio.gather(*pages))) >= 100 * whole


@pytest.mark.slow
@pytest.mark.parametrize("stalled", ["a", "abc"])
@in_virtual_time
async def test_stalled_origins_take_nothing_from_another_source(stalled):
    service = Service(processes=4, seconds=0.5, origins={"shop": 0.05} | dict.fromkeys(stalled, 1000))

    lost, visits = await asyncio.gather(service.arrivals(8, 60, stalled), service.arrivals(0.7, 60))

    assert max(await asyncio.gather(*visits)) < 3
    await asyncio.gather(*lost)


@pytest.mark.slow
@in_virtual_time
async def test_missing_files_take_nothing_from_their_sources_pictures():
    service = Service(origins={"shop": 0.1})
    missing = []
    visits = asyncio.create_task(service.arrivals(0.7, 30))
    while not visits.done():
        missing.append(asyncio.create_task(service.visit(picture=Unavailable("origin", "no such file"))))
        await asyncio.sleep(0.01)

    assert max(await asyncio.gather(*visits.result())) < 3
    await asyncio.gather(*missing)

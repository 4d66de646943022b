"""More visitors than simulated workers can serve.

They arrive at random, and most leave after ten seconds.
"""

import asyncio

import pytest

from gateway.admission.meters import DEMAND_SECONDS
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.simulated_service import Service


def accounts(count):
    return [str(each) for each in range(count)]


OVERLOADS = {
    "usual": (2, {}, {}, 2),
    "slight": (1.4, {}, {}, 2),
    "a full queue": (4, {"size": 14}, {}, 2),
    "20 accounts": (2, {}, {"accounts": accounts(20)}, 4),
    "100 accounts": (8, {}, {"accounts": accounts(100)}, 4),
    "four gateways": (2, {"gateways": 4}, {}, 5),
    "hasty clients": (2, {}, {"timeout_seconds": 1.5}, 1.5),
    "clients who never disconnect": (2, {}, {"disconnects": False}, 2),
    "a fleet": (2, {"processes": 100, "seconds": 3, "far_seconds": 1}, {}, 9),
    "a far store": (2, {"seconds": 0.02, "far_seconds": 0.15}, {}, 2),
    "slow bodies": (2, {"processes": 10, "seconds": 0.25, "body_seconds": 3, "size": 200}, {}, 6),
    "slow renders": (2, {"seconds": 0.7}, {}, 4),
}


@pytest.mark.slow
@pytest.mark.parametrize(("load", "options", "clients", "max_wait"), OVERLOADS.values(), ids=OVERLOADS)
@in_virtual_time
async def test_a_steady_overload_keeps_its_goodput(load, options, clients, max_wait):
    service = Service(**options)
    began = now()

    await asyncio.gather(*await service.arrivals(load, 80, **clients))

    goodput, wait = service.goodput(began + 45, began + 80)
    assert goodput > 0.9
    assert wait < max_wait


@pytest.mark.slow
@in_virtual_time
async def test_accounts_with_rare_losses_keep_their_goodput():
    service = Service()
    began = now()

    await asyncio.gather(*await service.arrivals(2, 150, accounts(20), disconnects=False))

    assert service.goodput(began + 60, began + 150)[0] > 0.85


@pytest.mark.slow
@pytest.mark.parametrize("fetch_seconds", [0.05, 1])
@in_virtual_time
async def test_few_originals_are_fetched_for_requests_that_are_shed(fetch_seconds):
    service = Service(origins={"shop": fetch_seconds})
    began = now()

    await asyncio.gather(*await service.arrivals(4, 60))

    assert service.goodput(began + 20, began + 60)[0] > 0.85
    assert service.fetches < 1.1 * len(service.made)


@pytest.mark.slow
@in_virtual_time
async def test_another_account_goes_on_and_new_requests_are_quick_after_a_spike():
    service = Service()
    spike, other = await asyncio.gather(service.arrivals(4, 30), service.arrivals(0.1, 30, ["other"]))
    after = await service.arrivals(0.5, 10)

    assert max(await asyncio.gather(*other)) < 2
    assert max(await asyncio.gather(*after)) < 3
    await asyncio.gather(*spike)


@in_virtual_time
async def test_a_full_queue_refuses_its_oldest():
    service = Service(size=4)

    waits = await service.page(13)

    assert [number for number, wait in enumerate(waits) if wait is None] == [2, 3]


@in_virtual_time
async def test_only_work_that_has_begun_outlasts_its_clients_and_the_rest_counts_as_demand():
    service = Service(seconds=4)

    await service.page(10, timeout_seconds=1)
    await asyncio.sleep(DEMAND_SECONDS - 1)
    assert (len(service.made), service.limit.running, service.demand[-1]) == (2, 0, 8)
    await asyncio.sleep(2)
    assert service.demand[-1] == 0


@in_virtual_time
async def test_a_client_who_leaves_during_the_render_is_a_loss():
    service = Service(seconds=1)
    service.dice.uniform = lambda *_: 1

    await asyncio.gather(
        *(service.visit(picture=each, timeout_seconds=1.5 if each == "c" else 10) for each in "abcdefgh")
    )

    assert service.made[:5] == list("abcdh")


@in_virtual_time
async def test_a_shared_render_waits_at_the_place_of_its_newest_request():
    service = Service(seconds=1)
    visits = []
    for number in range(1, 120):
        visits.append(asyncio.create_task(service.visit(picture=number)))
        await asyncio.sleep(0.1)

    assert await service.visit(picture=50) < 5
    await asyncio.gather(*visits)

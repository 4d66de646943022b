"""More new pictures by path than the workers can make."""

import asyncio
from contextlib import suppress

import pytest
from prometheus_client import REGISTRY
from structlog.testing import capture_logs

from common.ports.store_slots import reads
from gateway.sources.pace_lookups import MAX_TOGETHER
from tests.support.by_path.origins import FakeOrigin
from tests.support.by_path.sources import OLD, images, shop, signed, status
from tests.support.by_path.variants import another_gateway
from tests.support.virtual_time import in_virtual_time


def slow_down(world, seconds):
    call = world.ports.renders.call
    process = asyncio.Lock()

    async def slowly(request):
        async with process:
            await asyncio.sleep(seconds)
            return await call(request)

    world.ports.renders.call = slowly


async def page(world, count):
    return await asyncio.gather(*(status(world, url) for url in new_files(world, count)))


@pytest.mark.slow
@in_virtual_time
async def test_a_page_of_100_new_thumbnails_is_served_whole():
    async with shop({"worker_processes": 1}) as world:
        slow_down(world, 0.19)
        assert await page(world, 100) == [200] * 100


@in_virtual_time
async def test_shed_requests_are_counted_and_cost_no_copy_and_one_warning():
    before = REGISTRY.get_sample_value("image_processor_renders_shed_total")
    async with shop({"worker_processes": 1}) as world:
        slow_down(world, 3.1)
        with capture_logs() as lines:
            statuses = await page(world, 40)

        assert len(await images(world)) == statuses.count(200) >= 10
    assert REGISTRY.get_sample_value("image_processor_renders_shed_total") - before == statuses.count(503) >= 20
    assert len([line for line in lines if line["log_level"] == "warning"]) < 5


@pytest.mark.slow
@in_virtual_time
async def test_missing_files_at_a_slow_origin_do_not_shed_a_page():
    async with shop({"worker_processes": 1}) as world:
        slow_down(world, 0.1)
        world.origin.check = lambda: asyncio.sleep(0.5)
        shown = asyncio.create_task(page(world, 100))
        await asyncio.sleep(0.1)
        missing = await asyncio.gather(*(status(world, f"/s/shop/gone{number}.jpg?w=32") for number in range(290)))

        assert (set(await shown), set(missing)) == ({200}, {404})


async def visitors(world, urls, per_second):
    """Returns each URL's status.

    Its visitor leaves after three seconds.
    """

    async def visit(url):
        with suppress(TimeoutError):
            return await asyncio.wait_for(status(world, url), 3)

    visits = []
    for url in urls:
        visits.append(asyncio.create_task(visit(url)))
        await asyncio.sleep(1 / per_second)
    return await asyncio.gather(*visits)


def new_files(world, count):
    world.origin.files |= {f"{number}.jpg": OLD for number in range(count)}
    return [f"/s/shop/{number}.jpg?w=32" for number in range(count)]


@pytest.mark.slow
@in_virtual_time
async def test_a_stalled_origin_takes_nothing_from_its_owners_other_source():
    stalled = {"origin": "http://127.0.0.1:9/other/", "public": True, "owner": "alice"}
    async with shop({"worker_processes": 1}, {"stalled": stalled}) as world:
        slow_down(world, 0.2)
        world.ports.origins["stalled"], world.ports.budgets["stalled"] = FakeOrigin(), world.ports.budgets["shop"]
        world.ports.origins["stalled"].check = lambda: asyncio.sleep(60)
        lost = asyncio.create_task(visitors(world, [f"/s/stalled/{number}.jpg?w=32" for number in range(240)], 30))
        urls = new_files(world, 30)

        statuses = await visitors(world, urls[:10], 100) + await visitors(world, urls[10:], 4)

        assert set(statuses) == {200}
        assert 200 not in await lost


@pytest.mark.slow
@pytest.mark.parametrize("is_fetched", [False, True], ids=["new files", "new sizes"])
@in_virtual_time
async def test_visitors_are_served_although_lookups_are_the_bottleneck(is_fetched):
    async with shop() as world:
        await status(world, "/s/shop/cat.jpg?w=32")
        store, name = (world.ports.renditions, "rendition") if is_fetched else (world.ports.paths, "look_up")
        query = getattr(store, name)
        database = asyncio.Lock()

        @reads
        async def slowly(*arguments):
            async with database:
                await asyncio.sleep(0.1)
                return await query(*arguments)

        setattr(store, name, slowly)
        sizes = [
            signed(f"/s/shop/cat.jpg?w={width}&h={height}&fit=crop")
            for width in range(1, 21)
            for height in range(1, 21)
        ]

        statuses = await visitors(world, sizes if is_fetched else new_files(world, 400), 40)

        assert statuses[200:].count(200) >= 40


@pytest.mark.slow
@pytest.mark.parametrize("sign", [str, signed], ids=["unsigned", "signed"])
@in_virtual_time
async def test_visitors_are_served_although_the_origin_is_the_bottleneck(sign, monkeypatch):
    monkeypatch.setattr("gateway.limits.MAX_FETCHES", 8)
    async with shop() as world:
        world.origin.check = lambda: asyncio.sleep(1)

        statuses = await visitors(world, map(sign, new_files(world, 200)), 20)

        assert statuses[100:].count(200) >= 20


async def most_lookups_together(world, urls):
    entrance = world.app.state.gateway.limits.path_lookups
    most = 0
    statuses = asyncio.gather(*(status(world, url) for url in urls))
    while not statuses.done():
        most = max(most, entrance.running)
        await asyncio.sleep(0)
    assert set(statuses.result()) == {200}
    return most


@in_virtual_time
async def test_lookups_begin_together_only_while_they_find_stored_pictures():
    async with shop() as world:
        urls = new_files(world, 51)
        await page(world, 50)
        await another_gateway(world)
        for url in urls[:20]:
            await status(world, url)

        assert await most_lookups_together(world, urls[20:40]) == MAX_TOGETHER
        await status(world, urls[50])
        assert await most_lookups_together(world, urls[40:43]) == 1

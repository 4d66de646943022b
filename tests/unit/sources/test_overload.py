"""More new pictures by path than the workers can make."""

import asyncio

from prometheus_client import REGISTRY
from structlog.testing import capture_logs

from tests.support.sources import OLD, images, shop, status
from tests.support.virtual_time import in_virtual_time


def slow_down(world, seconds):
    call, process = world.ports.renders.call, asyncio.Lock()

    async def slowly(request):
        async with process:
            await asyncio.sleep(seconds)
            return await call(request)

    world.ports.renders.call = slowly


async def page(world, count):
    world.origin.files |= {f"{number}.jpg": OLD for number in range(count)}
    return await asyncio.gather(*(status(world, f"/s/shop/{number}.jpg?w=32") for number in range(count)))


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


@in_virtual_time
async def test_missing_files_at_a_slow_origin_do_not_shed_a_page():
    async with shop({"worker_processes": 1}) as world:
        slow_down(world, 0.1)
        world.origin.check = lambda: asyncio.sleep(0.5)
        shown = asyncio.create_task(page(world, 100))
        await asyncio.sleep(0.1)
        missing = await asyncio.gather(*(status(world, f"/s/shop/gone{number}.jpg?w=32") for number in range(290)))

        assert (set(await shown), set(missing)) == ({200}, {404})

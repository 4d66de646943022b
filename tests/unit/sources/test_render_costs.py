"""Unsigned renders pay for the CPU time that a worker has measured."""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from common.adapters.rate_limiter import WindowRateLimiter
from common.domain.images.rendition import Failure, FailureCode, Measured
from common.domain.jobs.job import Lane
from common.domain.jobs.report import Tally
from common.ports.render_calls import RenderedPicture, RenderRequest
from tests.support.by_path.sources import CAT, shop, shown, signed, status
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import eventually
from worker.pool.renderer import RenderPool
from worker.renders.render_slots import RenderSlots
from worker.renders.serve_call import RequestRenderer

FILM = "/s/shop/film.mp4"
DAMAGE = Failure(code=FailureCode.CORRUPT_IMAGE, detail="This second is damaged.")


@pytest.mark.parametrize(("cpu_seconds", "served"), [(0.5, 6), (0.6, 3), (1.5, 2), (99, 1)])
@pytest.mark.parametrize("outcome", [200, 415])
async def test_render_pays_its_cpu_time_whether_it_succeeds_or_fails(outcome, cpu_seconds, served):
    async with shop() as world:
        await shown(world)
        world.ports.budgets["shop"], call = WindowRateLimiter(6, 10**9), world.ports.renders.call

        async def on_a_busy_worker(request):
            return replace(
                replace(await call(request), seconds=100) if outcome == 200 else DAMAGE, cpu_seconds=cpu_seconds
            )

        world.ports.renders.call = on_a_busy_worker
        assert await status(world, signed(f"{CAT}?w=9")) == outcome
        assert [await status(world, f"{CAT}?w={10 + each}") for each in range(served + 1)] == [outcome] * served + [429]


async def test_only_two_costly_frames_are_admitted_at_once():
    async with shop(video=True) as world:
        world.origin.files["film.mp4"] = b"\0\0\0\x18ftypmp42" + bytes(100)
        world.renderer.measure = AsyncMock(return_value=Measured(width=640, height=360, pages=None, duration=12.5))
        await shown(world, FILM)
        world.ports.budgets["shop"], call, go, held = (
            WindowRateLimiter(20, 10**9),
            world.ports.renders.call,
            asyncio.Event(),
            [],
        )

        async def costly(request):
            if request.lane.is_unsigned:
                held.append(request)
                await go.wait()
            return replace(await call(request), cpu_seconds=10)

        async def all_wait():
            return len(held) + world.app.state.gateway.limits.unsigned_videos.waiting == 7

        world.ports.renders.call = costly
        frames = asyncio.gather(*(status(world, f"{FILM}?w={width}") for width in range(10, 17)))
        await eventually(all_wait, "all frames to wait")
        await shown(world, signed(f"{FILM}?w=9"))
        go.set()
        assert sorted(await frames) == [200] * 2 + [429] * 5


@pytest.mark.slow
async def test_worker_measures_pictures_and_failures():
    photo = photo_jpeg(640, 480)
    async with shop() as world, RenderPool(world.settings) as pool:
        requests = RequestRenderer(world.ports, pool, RenderSlots(1), world.marks, Tally())
        for original, kind in (photo, RenderedPicture), (photo[: len(photo) // 2], Failure):
            reply = await requests.render(
                RenderRequest(lane=Lane("ann"), original=original, processing="resize:99", large_key="large")
            )
            assert (type(reply), type(reply.cpu_seconds)) == (kind, float)

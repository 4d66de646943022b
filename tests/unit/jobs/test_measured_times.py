"""The times that are measured are those that a reader of a dashboard takes them for."""

import time
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

import pytest

from common.domain.images.image import Image
from common.domain.images.rendition import FailureCode, ImageStatus
from common.errors import PictureRefused, RenderInterrupted
from tests.support.api.gateway import ALICE, running
from tests.support.api.gateway import World as GatewayWorld
from tests.support.deployment.observability import sampled
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.world import BOB, World
from worker.jobs import claimed_image


@pytest.fixture
async def world(tmp_path: Path) -> World:
    return World(tmp_path)


async def process_after(world: World, image: Image, seconds: float) -> Image | None:
    world.now += timedelta(seconds=seconds)
    return await world.process(image)


async def test_how_long_an_image_waited_and_took(world: World) -> None:
    # given
    image = await world.image_in(ImageStatus.UPLOADED)
    world.now = image.created_at
    waited = sampled("queue_seconds_sum", priority="high")
    took = sampled("turnaround_seconds_sum", status="completed")

    async def render_slowly() -> None:
        world.now += timedelta(seconds=5)

    world.renderer.meanwhile = render_slowly

    # when
    await process_after(world, image, 7)

    # then
    assert sampled("queue_seconds_sum", priority="high") - waited == pytest.approx(7, abs=0.5)
    assert sampled("turnaround_seconds_sum", status="completed") - took == pytest.approx(12, abs=0.5)


async def test_a_retry_did_not_wait_in_the_queue_again(world: World) -> None:
    # given
    image = await world.image_in(ImageStatus.UPLOADED)
    world.renderer.error = RenderInterrupted(FailureCode.ATTEMPTS_EXHAUSTED, "The renderer crashed.")
    await process_after(world, image, 1)
    waits = sampled("queue_seconds_count", priority="high")
    ends = sampled("turnaround_seconds_count", status="failed")

    # when
    failed = await process_after(world, image, 1)

    # then
    assert failed is not None
    assert failed.status is ImageStatus.FAILED
    assert sampled("queue_seconds_count", priority="high") == waits
    assert sampled("turnaround_seconds_count", status="failed") == ends + 1


async def test_an_image_that_is_sent_again_has_its_time_once(world: World) -> None:
    # given
    image = await world.image_in(ImageStatus.FAILED)
    await world.images.retry_failed(image.id)
    before = sampled("turnaround_seconds_count", status="completed"), sampled("attempts_count", status="completed")
    waits = sampled("queue_seconds_count", priority="high")

    # when
    completed = await process_after(world, image, 3600)

    # then
    assert completed is not None
    assert completed.status is ImageStatus.COMPLETED
    after = sampled("turnaround_seconds_count", status="completed"), sampled("attempts_count", status="completed")
    assert after == (before[0], before[1] + 1)
    assert sampled("queue_seconds_count", priority="high") == waits


async def test_an_image_that_fails_again_has_its_time_once(world: World) -> None:
    image = await world.image_in(ImageStatus.FAILED)
    await world.images.retry_failed(image.id)
    world.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "It is damaged.")
    before = sampled("turnaround_seconds_count", status="failed")

    assert (await process_after(world, image, 3600)).status is ImageStatus.FAILED
    assert sampled("turnaround_seconds_count", status="failed") == before


@in_virtual_time
async def test_renditions_that_gave_way_are_measured(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    def counts():
        return sampled("queue_seconds_count", priority="high"), sampled("turnaround_seconds_count", status="completed")

    monkeypatch.setattr(claimed_image, "TIME_SLICE_SECONDS", 0)
    image = await world.submit(world.upload_of(b"good", further=("resize:7", "resize:8")))
    await world.submit(principal=BOB)
    waits, ends = counts()
    assert (await world.process(image)).renditions[-1].status is ImageStatus.QUEUED

    await world.work()

    assert counts() == (waits + 4, ends + 4)


async def test_a_gateway_whose_clock_is_ahead_has_no_negative_times(world: World) -> None:
    image = await world.image_in(ImageStatus.UPLOADED)
    before = sampled("queue_seconds_sum", priority="high")

    await process_after(world, image, -5)

    assert sampled("queue_seconds_sum", priority="high") == before


@pytest.fixture
async def gateway() -> AsyncIterator[GatewayWorld]:
    async with running() as gateway:
        yield gateway


@pytest.mark.slow
@pytest.mark.parametrize("part", ["/status", ""])
async def test_the_time_of_a_request_is_without_the_wait_that_it_asked_for(gateway: GatewayWorld, part: str) -> None:
    # given
    route = {"method": "GET", "route": "/api/v1/images/{id}" + part}
    image_id = await gateway.uploaded()
    seconds = sampled("http_request_seconds_sum", **route)
    waited = sampled("wait_seconds_sum")

    # when
    started = time.perf_counter()
    await gateway.http.get(f"/api/v1/images/{image_id}{part}", headers=ALICE | {"Prefer": "wait=1"})
    took = time.perf_counter() - started

    # then
    waited = sampled("wait_seconds_sum") - waited
    assert 0.9 < waited <= took
    assert 0 < sampled("http_request_seconds_sum", **route) - seconds <= took - waited

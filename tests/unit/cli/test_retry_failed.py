"""Failed images are found by what an operator asks for, and processed again once, however often that is repeated."""

import asyncio
from contextlib import aclosing
from datetime import timedelta
from pathlib import Path
from uuid import UUID

import pytest

from cli.pictures.failed.find_jobs import PAGE, FailedFilter, find_failed
from common.domain.accounts.principal import Principal
from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.domain.images.rendition import FailureCode, ImageStatus
from common.domain.jobs.report import Tally
from common.errors import PictureRefused
from common.ports import Ports
from tests.support.rows.caches import known
from tests.support.rows.failed_images import retry_failed
from tests.support.worlds.world import ALICE, BOB, DISPATCH, World
from worker.jobs.dispatch_due import dispatch_due


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path)


async def failed(world: World, code: FailureCode = FailureCode.CORRUPT_IMAGE, principal: Principal = ALICE) -> Image:
    image = await world.submit(principal=principal)
    world.renderer.error = PictureRefused(code, "The file is damaged.")
    processed = await world.process(image)
    world.renderer.error = None
    assert processed is not None
    return processed


async def found(ports: Ports, requested: FailedFilter) -> list[UUID]:
    async with aclosing(find_failed(ports, requested)) as images:
        return [image.id async for image in images]


async def test_a_retried_image_has_all_its_attempts_again_and_completes(world: World) -> None:
    image = await failed(world)
    await world.cache.put(await world.images.get(image.id))

    assert await retry_failed(world.ports, image.id)

    row = world.images.rows[image.id].job
    assert (row.rendition.status, row.rendition.failure, row.rendition.attempts) == (ImageStatus.QUEUED, None, 0)
    seen = await known(world.cache, image.id)
    assert seen is not None
    assert seen.status is ImageStatus.QUEUED
    await dispatch_due(world.ports, Tally(), DISPATCH)
    await world.work()
    row = world.images.rows[image.id].job
    assert (row.rendition.status, row.rendition.attempts) == (ImageStatus.COMPLETED, 1)


async def test_an_image_that_is_not_failed_is_left_alone(world: World) -> None:
    completed = await world.image_in(ImageStatus.COMPLETED)
    retried = await failed(world)
    await retry_failed(world.ports, retried.id)
    before = [row.job for row in world.images.rows.values()]

    for image_id in (completed.id, retried.id, uuid7()):
        assert not await retry_failed(world.ports, image_id)

    assert [row.job for row in world.images.rows.values()] == before


async def test_of_two_operators_at_once_one_retries_the_image(world: World) -> None:
    image = await failed(world)

    assert sorted(await asyncio.gather(*(retry_failed(world.ports, image.id) for _ in range(2)))) == [False, True]


async def test_filters_find_the_images_that_match_all_of_them(world: World) -> None:
    old = await failed(world)
    world.let_pass(timedelta(minutes=50))
    young = await failed(world, FailureCode.LIMIT_EXCEEDED, BOB)
    completed = await world.image_in(ImageStatus.COMPLETED)
    world.let_pass(timedelta(minutes=10))
    half_an_hour = timedelta(minutes=30)

    for expected, matching in (
        (FailedFilter(), [young, old]),
        (FailedFilter(codes=frozenset({"corrupt-image"})), [old]),
        (FailedFilter(codes=frozenset({"corrupt-image", "limit-exceeded"})), [young, old]),
        (FailedFilter(owner="bob"), [young]),
        (FailedFilter(newer_than=half_an_hour), [young]),
        (FailedFilter(newer_than=half_an_hour, owner="alice"), []),
        (FailedFilter(ids=frozenset({old.id, completed.id, uuid7()})), [old]),
        (FailedFilter(ids=frozenset({old.id, young.id}), newer_than=half_an_hour), [young]),
    ):
        assert await found(world.ports, expected) == [image.id for image in matching], expected


@pytest.mark.slow
async def test_more_images_than_a_page_holds_are_all_found(world: World) -> None:
    images = [await failed(world) for _ in range(PAGE + 3)]

    assert await found(world.ports, FailedFilter()) == [image.id for image in reversed(images)]

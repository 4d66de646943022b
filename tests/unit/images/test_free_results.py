"""A remake, `renditions remove` and the API's DELETE keep what links still need, and leave no file behind."""

from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest

from common.domain.images.image import Priority
from common.domain.processings.processing import parse
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_due_deletions
from common.usecases.free_results import delete_expired_results, delete_retired
from gateway.images.add_rendition import add_named_rendition
from gateway.images.delete_image import delete_image, delete_rendition
from gateway.images.remake_rendition import free_rendition
from tests.support.rows.builders import cause
from tests.support.worlds.remakes import library
from tests.support.worlds.world import ALICE, LEASE, LIMITS, RENDITIONS
from worker.jobs.policy import ProcessPolicy

every_way = pytest.mark.parametrize("way", ["remake", "remove", "DELETE"])


@pytest.fixture
async def world(tmp_path):
    async with library(tmp_path) as world:
        world.image = await world.submit(replace(world.upload, processing=parse("resize:9")))
        await world.work()
        yield world


async def add(world, steps):
    return await add_named_rendition(world.ports, world.image, "x", parse(steps), Priority.NORMAL, RENDITIONS)


async def take_name(world, way, new_steps="resize:9", policy=RENDITIONS):
    if way == "remake":
        await world.remake(world.image, "x", new_steps)
        await world.work()
    elif way == "remove":
        await free_rendition(world.ports, world.image, "x", policy)
    else:
        await delete_rendition(world.ports, world.image.id, "x", policy)


async def has_picture(world, old):
    found = await world.images.rendition(old.image_id, old.processing)
    return found is not None and found.result.key in world.results()


@every_way
async def test_a_picture_with_the_old_logo_stays_unless_its_owner_deletes_it(world, way):
    logo = await world.submit()
    new_logo = await world.submit()
    old = await add(world, f"watermark:{logo.id}")
    await world.work()

    await take_name(world, way, f"watermark:{new_logo.id}")
    await delete_image(world.ports, ALICE, logo.id)

    assert await has_picture(world, old) is (way != "DELETE")


@pytest.mark.parametrize("is_damaged", [False, True])
async def test_a_picture_is_freed_if_its_logo_is_whole_and_still_in_use(world, is_damaged):
    logo = await world.submit()
    old = await add(world, f"watermark:{logo.id}")
    await world.work()

    async def damage():
        world.blobs.objects[Bucket.RAW, logo.raw_key] = bytes(logo.size_bytes)

    world.renderer.meanwhile = damage if is_damaged else None
    await take_name(world, "remake", f"resize:500|watermark:{logo.id}")

    assert await has_picture(world, old) is is_damaged


@pytest.mark.parametrize("way", ["DELETE", "remove"])
async def test_a_picture_stays_if_its_original_is_lost(world, way):
    old = await add(world, "resize:20")
    await world.work()
    del world.blobs.objects[Bucket.RAW, world.image.raw_key]

    await take_name(world, way)

    assert await has_picture(world, old)


@pytest.mark.slow
@every_way
@pytest.mark.parametrize("pixels", [1000, LIMITS.pixels])
async def test_a_picture_stays_if_todays_limits_refuse_it(world, way, pixels, monkeypatch):
    old = await add(world, "resize:20")
    limits = replace(LIMITS, pixels=pixels)
    await world.work()
    monkeypatch.setattr("tests.support.worlds.world.ProcessPolicy", partial(ProcessPolicy, limits=limits))

    await take_name(world, way, policy=replace(RENDITIONS, limits=limits))

    assert await has_picture(world, old) is (pixels == 1000)


@every_way
@pytest.mark.parametrize("is_hours_later", [False, True])
async def test_a_killed_attempts_file_goes_with_the_image(world, way, is_hours_later, monkeypatch):
    killed = await world.images.claim((await add(world, "resize:20")).id, LEASE)
    world.blobs.objects[Bucket.PROCESSED, killed.result_key] = b"left behind"
    await world.images.requeue(killed.id, killed.fence, timedelta(0), cause("killed"), outage=True)
    await world.process(killed)

    await take_name(world, way)
    if is_hours_later:
        monkeypatch.setattr("common.usecases.free_results.KEEP_RETIRED_FOR", timedelta(0))
        await delete_expired_results(world.ports)

    assert await left_after_deletion(world) == {}


@pytest.mark.parametrize("way", ["remove", "DELETE"])
async def test_a_killed_attempts_file_goes_if_its_job_never_completed(world, way):
    killed = await world.images.claim((await add(world, "resize:20")).id, LEASE)
    world.blobs.objects[Bucket.PROCESSED, killed.result_key] = b"left behind"

    await take_name(world, way)

    assert await left_after_deletion(world) == {}


async def left_after_deletion(world):
    await delete_image(world.ports, ALICE, world.image.id)
    await world.images.make_all_due()
    await finish_due_deletions(world.ports)
    return world.results()


async def test_each_result_of_a_freed_job_gets_its_own_hour(world):
    await add(world, "resize:20")
    await world.work()
    await take_name(world, "remake", "resize:30")
    [older] = await world.ports.remakes.retired_of(world.image.id)
    await take_name(world, "remove")
    before = world.results()

    await delete_retired(world.ports, [older])

    assert before.keys() - world.results().keys() == {older}

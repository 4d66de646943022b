"""What the operator's chores and commands do with trashed images."""

from datetime import timedelta

import pytest

from cli.pictures.renditions.add_to_all import add_to_all
from cli.pictures.renditions.selection import Selection
from common.domain.images.change import Change
from common.domain.images.image import Retention
from common.domain.images.rendition import ImageStatus
from common.domain.processings.processing import parse
from tests.support.worlds.world import RENDITIONS, World
from worker.upkeep.expire_images import empty_trash, expire_images

DAY = timedelta(days=1)


async def trashed(world):
    job = await world.image_in(ImageStatus.COMPLETED)
    return (await world.images.change(job.id, None, Change(trashed=True))).image


@pytest.mark.parametrize(
    ("database_days", "process_days", "is_kept"), [(31, 31, False), (29, 29, True), (31, 0, True), (0, 31, True)]
)
async def test_the_trash_is_emptied_when_both_clocks_agree(tmp_path, monkeypatch, database_days, process_days, is_kept):
    monkeypatch.setattr("worker.upkeep.expire_images.BATCH", 2)
    world = World(tmp_path)
    world.let_pass(-process_days * DAY)
    images = [await trashed(world) for _ in range(3)]
    other = await world.submit()
    world.let_pass(database_days * DAY)

    await empty_trash(world.ports, 30 * DAY)

    assert {await world.images.get(image.id) is not None for image in images} == {is_kept}
    assert await world.images.get(other.id)


async def test_retention_also_limits_the_time_in_the_trash(tmp_path):
    world = World(tmp_path)
    image = await trashed(world)
    world.let_pass(DAY)

    assert Retention(keep_for=DAY).purge_at(image) == image.created_at + DAY
    assert Retention(keep_for=90 * DAY).purge_at(image) == image.key_state.at + 30 * DAY
    assert await expire_images(world.ports, timedelta(0)) == 1


async def test_adding_a_rendition_to_all_skips_the_trash(tmp_path):
    world = World(tmp_path)
    image = await trashed(world)

    progress = [each async for each in add_to_all(world.ports, "small", parse("resize:9"), RENDITIONS, Selection())]

    assert progress == []
    assert await world.images.get(image.id) == image


@pytest.mark.parametrize("is_watermark", [False, True])
async def test_an_expired_holder_takes_its_versions_except_a_presets_watermark(tmp_path, is_watermark):
    world = World(tmp_path)
    old = await world.image_in(ImageStatus.COMPLETED)
    young = await world.image_in(ImageStatus.COMPLETED if is_watermark else ImageStatus.QUEUED)
    for each in (young, old):
        await world.images.change(each.id, None, Change(key="logo.png", sets_key=True, overwrites=True))
    world.let_pass(DAY)

    assert await expire_images(world.ports, timedelta(0), {young.id} if is_watermark else ()) == 1

    assert (await world.images.get(young.id)).is_trashed != is_watermark

"""The sweep, beside remakes and their retired results."""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import AsyncMock

import pytest

from cli.pictures.sweep import _print_findings
from common.ports.blob_store import Bucket
from gateway.images.remake_rendition import free_rendition
from tests.support.worlds.remakes import library
from tests.support.worlds.world import RENDITIONS
from worker.upkeep import sweep as sweeping


@pytest.fixture
async def world(tmp_path):
    async with library(tmp_path) as world:
        yield world


@pytest.fixture
async def image(world):
    image = await world.submit(replace(world.upload, further=("resize:20",)))
    await world.work()
    return await world.images.get(image.id)


async def swept(world, pause=None):
    return await sweeping.sweep(world.ports, timedelta(0), pause or AsyncMock(return_value=True))


@pytest.mark.parametrize("batch", [1, 200])
async def test_retired_results_are_known_with_and_without_a_row(world, image, batch, monkeypatch):
    monkeypatch.setattr("worker.upkeep.survey.BATCH", batch)
    first, second = image.named()
    await world.remake(image, first)
    await world.work()
    assert await free_rendition(world.ports, image, second, RENDITIONS)
    before = world.results()
    await world.blobs.put(Bucket.PROCESSED, f"{image.id}/99", b"stray", "image/png")

    found = await swept(world)

    assert (found.unknown, len(before), world.results()) == (1, 3, before)


async def test_a_result_that_is_made_during_the_survey_and_retired_during_the_grace_stays(world, image, monkeypatch):
    async def remake(_seconds=0):
        await world.remake(image, next(iter(image.named())))
        await world.work()
        return True

    earlier_rows = await world.ports.upkeep.scan(None, 10)
    await remake()
    monkeypatch.setattr(world.ports.upkeep, "scan", AsyncMock(side_effect=[earlier_rows, []]))

    found = await swept(world, remake)

    assert (found.unknown, found.superfluous, len(world.results())) == (1, [], 4)


async def test_an_image_is_named_once_for_its_lost_results_even_while_one_is_remade(world, image, capsys):
    for key in world.results():
        await world.blobs.delete(Bucket.PROCESSED, key)
    await world.remake(image, next(iter(image.named())))

    found = await swept(world)
    capsys.readouterr()  # the log
    _print_findings(found, dry_run=False)

    printed = capsys.readouterr()
    named, totals = printed.out.splitlines()
    assert (len(found.without_object), named) == (2, f"without its object: image {image.id}")
    assert " 1 final image without" in totals
    assert "verify --repair" in printed.err

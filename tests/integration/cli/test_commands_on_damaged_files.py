"""Commands name a file that has rotted on MinIO's disk, and go on."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from cli.one_process.check_objects import check_objects
from cli.pictures.renditions.plans import RemakeAll, Remove, Update
from common.domain.processings.processing import parse
from common.ports.blob_store import Bucket
from tests.support.servers.databases import opened, sqlite_database
from tests.support.servers.rotting import rotting_minio
from tests.support.worlds.operated import Operated
from tests.support.worlds.world import RENDITIONS

NEW = parse("resize:20")


@pytest.fixture(scope="module")
def minio(tmp_path_factory):
    with rotting_minio(tmp_path_factory.mktemp("minio")) as minio:
        yield minio


@pytest.fixture
async def world(minio, tmp_path, monkeypatch):
    monkeypatch.setattr("cli.pictures.renditions.run_tasks.POLL_SECONDS", 0.05)
    monkeypatch.setattr("cli.pictures.renditions.run_tasks.PROGRESS_SECONDS", 0.5)
    monkeypatch.setattr("common.adapters.http_retries.pause_seconds", lambda _: 0)
    async with opened(sqlite_database(tmp_path)) as stores:
        world = Operated(tmp_path, stores)
        blobs = minio.store()
        world.ports = replace(world.ports, blobs=blobs)
        await blobs.check()
        world.rotten, world.other = await world.stored(), await world.stored()
        minio.rot(Bucket.RAW, world.rotten.raw_key)
        yield world
        await blobs.close()


@pytest.mark.parametrize("reads_data", [False, True])
async def test_verify_names_rotten_files_and_repairs_the_result(world, minio, reads_data):
    minio.rot(Bucket.PROCESSED, world.other.result.key)

    assert await world.verify(reads_data=reads_data, repairs=True) == (1, 1)

    assert [line.split()[0] for line in world.lines if "is unreadable" in line] == [
        str(world.rotten.id),
        str(world.other.id),
    ]
    assert await world.ports.blobs.read(Bucket.PROCESSED, (await world.images.get(world.other.id)).result.key, 1000)


@pytest.mark.parametrize("command", ["remake", "update", "update with a new name", "remove"])
async def test_a_rotten_original_is_named(world, command):
    plans = {"remake": RemakeAll("thumb", datetime.now(UTC), RENDITIONS), "remove": Remove("thumb", RENDITIONS)}
    plan = plans.get(command, Update("thumb" if command == "update" else "new", NEW, RENDITIONS))

    assert await world.apply(plan) == (1, 0, 0, 1)

    # A slow run also shows the workers' last error, which names no image.
    named = [line.split()[0] for line in world.lines if "is unreadable" in line and "last error" not in line]
    assert named == [str(world.rotten.id)]
    assert (await world.images.get(world.rotten.id)).named()["thumb"].result == world.rotten.named()["thumb"].result


@pytest.mark.parametrize("rotten", ["original", "watermark"])
async def test_no_command_waits_behind_another_names_postponed_remake(world, rotten):
    image, steps = (
        (world.rotten, "resize:30") if rotten == "original" else (world.other, f"watermark:{world.rotten.id}")
    )
    await world.remake(image, "alias", "resize:10")
    await world.remake(image, "thumb", steps)
    await world.work()

    assert await world.apply(Update("alias", NEW, RENDITIONS, only_existing=True, force=True)) == (0, 0, 1, 1)

    assert [line.split()[0] for line in world.lines if "failed: " in line and "is unreadable" in line] == [
        str(image.id)
    ]
    assert (await world.images.get(image.id)).named()["thumb"].remake


@pytest.mark.parametrize("name", ["new", "thumb"])
async def test_a_rotten_watermark_is_named(world, name):
    assert await world.apply(Update(name, parse(f"watermark:{world.rotten.id}"), RENDITIONS)) == (0, 0, 0, 2)

    assert f"The watermark {world.rotten.id}" in "".join(world.lines)


async def test_doctors_sample_names_the_image(world):
    assert (await check_objects(world.ports)).lost == (world.rotten.id,)

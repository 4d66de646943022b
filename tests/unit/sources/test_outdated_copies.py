"""An old picture doesn't stay without end when its file has become unusable, or its folder empty."""

import time
from datetime import timedelta
from unittest.mock import patch

import pytest

from common.adapters.origins.folder import FolderOrigin
from gateway.state import Gateway
from tests.support.by_path.sources import DAMAGED, LABELS, NEW, OLD, flush, label, labels, made, shop, shown, status
from tests.support.files.pictures import photo_jpeg
from tests.support.rows.stored_rows import age_copies

OLD_CAT = made(OLD, "resize:32|quality:80")
NEW_CAT = made(NEW, "resize:32|quality:80")
DOG = "/s/shop/dog.jpg?w=32"


async def restart(world, hours=0):
    """Starts a gateway that remembers nothing, when the origin's last responses are older by `hours`."""
    await flush(world)
    await age_copies(world.images, timedelta(hours=hours))
    world.app.state.gateway = Gateway(world.settings, world.ports)


def folder_is_older(hours):
    """Moves the clock by which a folder's age is measured, because nothing can set its `ctime`."""
    clock = patch("common.adapters.origins.folder_root.time", create=True)
    clock.start().time.side_effect = lambda: time.time() + hours * 3600
    return clock


@pytest.fixture
async def folder(tmp_path):
    (tmp_path / "cat.jpg").write_bytes(OLD)
    origin = FolderOrigin(tmp_path, 5)
    yield origin
    patch.stopall()
    await origin.close()


@pytest.mark.parametrize(
    ("settings", "file"),
    [({"max_file_bytes": 20_000}, NEW + bytes(20_000)), ({"max_pixels": 10_000}, photo_jpeg(900, 900))],
    ids=["bytes", "pixels"],
)
async def test_a_file_that_is_too_large_ends_the_old_picture_after_max_age(settings, file):
    async with shop(settings | {"max_upload_bytes": 20_000}) as world:
        await shown(world)
        await label(world)
        world.origin.files["cat.jpg"] = file
        assert await shown(world) == OLD_CAT
        for hours in (2, 0):
            await restart(world, hours)
            assert await status(world) == 413

        world.origin.files["cat.jpg"] = NEW
        await restart(world)
        assert (await shown(world), await labels(world)) == (NEW_CAT, [LABELS])


@pytest.mark.parametrize("file", [DAMAGED, NEW[:20], b"Removed by the editors."], ids=["pixels", "header", "text"])
async def test_an_unreadable_file_leaves_the_old_picture_for_one_more_max_age(file):
    async with shop() as world:
        await shown(world)
        world.origin.files["cat.jpg"] = file
        for hours, expected in ((2, 200), (0.5, 200), (1, 415), (0, 415)):
            await restart(world, hours)
            assert await status(world) == expected

        world.origin.files["cat.jpg"] = NEW
        await restart(world)
        assert await shown(world) == NEW_CAT


async def test_each_half_written_file_gets_its_own_time():
    async with shop() as world:
        await shown(world)
        for file in (OLD[:20], OLD, NEW[:20]):
            world.origin.files["cat.jpg"] = file
            await restart(world, hours=2)
            assert await shown(world) == OLD_CAT


async def test_a_folders_last_picture_goes_a_day_after_its_deletion(folder, tmp_path):
    async with shop(origin=str(tmp_path)) as world:
        world.ports.origins["shop"] = folder
        await shown(world)
        await label(world)
        await restart(world, hours=1000)
        (tmp_path / "cat.jpg").unlink()
        for hours, expected in ((0, 200), (23, 200), (24.1, 404), (25, 404)):
            folder_is_older(hours)
            await restart(world)
            assert await status(world) == expected

        (tmp_path / "cat.jpg").write_bytes(OLD)
        await restart(world)
        assert (await shown(world), await labels(world)) == (OLD_CAT, [LABELS])


@pytest.mark.parametrize("keeps_mount_point", [True, False])
async def test_a_lost_mount_is_an_outage_for_a_day_after_the_last_file(folder, tmp_path, keeps_mount_point):
    async with shop(origin=str(tmp_path)) as world:
        world.ports.origins["shop"] = folder
        await shown(world)
        await restart(world, hours=1000)
        (tmp_path / "dog.jpg").write_bytes(NEW)
        await shown(world, DOG)
        for file in tmp_path.iterdir():
            file.unlink()
        if not keeps_mount_point:
            tmp_path.rmdir()
        folder_is_older(1000)
        for hours, expected in ((2, 200), (21, 200), (2, 404)):
            await restart(world, hours)
            assert [await status(world), await status(world, DOG)] == [expected] * 2

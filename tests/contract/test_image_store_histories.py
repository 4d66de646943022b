"""Any history of calls shows users the same in SQLite and in PostgreSQL.

tests/support/histories has the parts. To try more histories, widen SEEDS, or set HISTORY_SEEDS.
"""

import os

import pytest

from tests.support.histories.driver import Driver
from tests.support.histories.promises import check_promises, check_same
from tests.support.histories.steps import history
from tests.support.repeats import repeats
from tests.support.rows.memory_stores import MemoryStores
from tests.support.servers.databases import opened, sqlite_database

SEEDS = range(5, 11)
LENGTH = 120
KEEPING_AND_REMOVING = (
    *("hold", "make_private", "delete_original", "restore_original", "process_image", "upload", "move", "trash"),
    *("delete", "empty_trash", "erase", "finish_deletions", "delete_name", "free_rendition", "add_rendition"),
)

pytestmark = pytest.mark.slow


async def observed(steps, folder, stores):
    driver = Driver(folder, stores)
    await driver.run(steps)
    return await driver.observations()


@pytest.mark.parametrize("images", ["postgres"], indirect=True)
@pytest.mark.parametrize("seed", [*SEEDS[:2], *repeats(*SEEDS[2:])])
async def test_both_databases_show_the_same(images, tmp_path, seed):
    steps = history(seed, LENGTH)

    found = await observed(steps, tmp_path, images)

    check_promises(found)
    async with opened(sqlite_database(tmp_path)) as sqlite:
        check_same(steps, await observed(steps, tmp_path, sqlite), found)


@pytest.mark.parametrize("seed", range(int(os.environ.get("HISTORY_SEEDS", "2"))))
async def test_held_files_and_only_copies_stay(tmp_path, seed):
    """These histories have mostly the calls that keep or remove files, and so reach their rarer orders."""
    check_promises(await observed(history(seed, LENGTH, favoured=KEEPING_AND_REMOVING), tmp_path, MemoryStores()))


@pytest.mark.release
async def test_the_histories_reach_every_state(tmp_path):
    """A driver whose calls are all refused would find no differences either."""
    runs = [await observed(history(seed, LENGTH), tmp_path, MemoryStores()) for seed in SEEDS]
    images = [image for run in runs for seen in run for image in seen["images"].values()]
    jobs = [job for run in runs for seen in run for job in seen["jobs"].values()]

    of_images = {name for image in images for name, value in image.items() if value}
    assert of_images >= {"wanted_key", "former_key", "trashed_key", "trashed_with", "copy", "kept_placeholder", "focus"}
    assert of_images >= {"hold", "private", "original_deleted_at"}
    assert {job["state"] for job in jobs} == {"new", "queued", "running", "delayed", "completed", "failing", "failed"}
    assert {job["asked_by"] for job in jobs} == {"upload", "name", "link"}
    assert {name for job in jobs for name, value in job.items() if value} >= {
        "crashes",
        "is_retried",
        "tried_by",
        "remade_at",
    }

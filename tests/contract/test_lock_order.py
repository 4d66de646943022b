"""No two changes deadlock in PostgreSQL. common/adapters/sql/images/locks.py has the order that makes it so.

Each pair of changes runs on the same library. A third transaction has locked most rows, and frees one at a time, in a
seeded order, whenever both changes wait or have ended. So the seed decides how they overlap, and the machine doesn't.
"""

import asyncio
import os
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import combinations_with_replacement
from random import Random
from types import SimpleNamespace

import pytest

from common.domain.images.change import Change
from common.domain.images.embedded import Embedded, Thoroughness
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import Image
from common.domain.images.rendition import AskedBy
from common.domain.jobs.job import Job
from common.errors import FileHidden, InvalidParameter, KeyTaken, OnHold, Unavailable
from tests.contract.keyed_images import TWO, end, new, on_postgres
from tests.support.rows.builders import rendition_of, with_rendition
from tests.support.rows.image_stores import FAILURE, HOUR, RESULT, completed

SEEDS = int(os.environ.get("LOCK_SEEDS", "1"))
# The other rows stay free, so that a change that skips locked rows gets some.
LOCKED_SHARE = 0.85
POLL_SECONDS = 0.003
TRASH = Change(trashed=True)
RESTORE = Change(trashed=False)
WINDOW = Change(labels={"public_until": datetime(2100, 1, 1, tzinfo=UTC)})
PLACEHOLDER = replace(RESULT, color="#ff0000", thumbhash="abcd")

SAVE = """
    CREATE TEMP TABLE saved_images AS TABLE images; CREATE TEMP TABLE saved_renditions AS TABLE renditions;
    CREATE TEMP TABLE saved_holds AS TABLE holds
"""
PUT_BACK = """
    SET LOCAL synchronous_commit = off;
    DELETE FROM renditions; DELETE FROM images; DELETE FROM deletions; DELETE FROM hidden_files;
    DELETE FROM trashed_files; DELETE FROM events; DELETE FROM holds;
    INSERT INTO images TABLE saved_images; INSERT INTO renditions TABLE saved_renditions;
    INSERT INTO holds TABLE saved_holds
"""
DROP_SAVED = "DROP TABLE saved_images, saved_renditions, saved_holds"
# Not from pg_stat_activity, which stays the same within a transaction. Other databases may be in use too.
COUNT_WAITING = """
    SELECT count(*) FROM (
        SELECT FROM pg_locks GROUP BY pid
        HAVING bool_or(NOT granted)
        AND bool_or(database = (SELECT oid FROM pg_database WHERE datname = current_database()))
    ) AS waiting
"""


@dataclass
class Picture:
    """An image with a failed and a waiting job."""

    image: Image
    failed: Job
    waiting: Job


async def picture(images, key, content, *, replaces=False):
    image = (await images.add(new(content, key=key), HOUR, asks_to_replace=replaces)).image
    if replaces:
        await end(images, image)
    jobs = [rendition_of(image, steps, asked_by=AskedBy.NAME) for steps in TWO]
    for name, job in zip("ab", jobs, strict=True):
        await images.add_rendition(job, name, HOUR, 10)
    await images.cancel(jobs[0].id)
    return Picture(image, *jobs)


async def with_version(images, key, number):
    """Returns an earlier version, and the image that has replaced it."""
    return await picture(images, key, f"{number}a"), await picture(images, key, f"{number}b", replaces=True)


async def library(images):
    rows = SimpleNamespace()
    rows.cat_version, rows.cat = await with_version(images, "cat", 1)
    rows.dog_version, rows.dog = await with_version(images, "dog", 2)
    rows.trashed_version, rows.trashed = await with_version(images, "trashed", 3)
    await images.change(rows.trashed.image.id, None, TRASH)
    # This image gives up its key, and keeps its two versions. It has the file of the oldest.
    rows.oldest, rows.older = await with_version(images, "given up", 4)
    rows.keyless = await picture(images, "given up", "4a", replaces=True)
    await images.change(rows.keyless.image.id, None, Change(sets_key=True))
    # These have the file of the cat's earlier version.
    rows.twins = [await picture(images, None, "1a") for _ in range(2)]
    rows.pictures = [each for each in vars(rows).values() if isinstance(each, Picture)] + rows.twins

    # The dog's hold also covers a version that has since moved to a key of its own.
    await images.change(rows.dog.image.id, None, Change(hold=True))
    rows.stray = await picture(images, "stray", "6")
    await images.change(rows.dog.image.id, None, Change(key="stray", sets_key=True, overwrites=True))
    await images.change(rows.stray.image.id, None, Change(key="away", sets_key=True))
    await images.change(rows.dog.image.id, None, Change(key="dog", sets_key=True))

    # Two images may lose their originals, and one has lost it.
    *rows.finished, rows.bare = [await completed(images) for _ in range(3)]
    [deletion] = (await images.delete_originals([rows.bare.id])).deletions
    await images.remove(deletion.id)

    # A replacement of the cat, whose last job is running. It brings a window, which all versions get.
    waiting = new("5", *TWO, key="cat", **WINDOW.labels)
    first, last = (await images.add(waiting, HOUR, asks_to_replace=True)).image.renditions
    await end(images, first)
    rows.running = await images.claim(last.id, HOUR)
    return rows


def changes_of(images, rows):
    def change(picture, change):
        return lambda: images.change(picture.image.id, None, change)

    def move(picture, key):
        return change(picture, replace(WINDOW, key=key, sets_key=True, overwrites=True))

    def take_down(picture):
        async def run():
            hidden_file = HiddenFile.of(picture.image, datetime.now(UTC))
            await images.record_takedown(hidden_file, None)
            while await images.end_taken_down(hidden_file, None):
                pass
            return hidden_file

        return run

    def claim_image():
        return images.claim_others(with_rendition(rows.cat.waiting, id=rows.cat.failed.id), HOUR)

    async def request_readings():
        await images.request_readings(list(placeholders), Thoroughness.FULL)
        return await images.awaiting_reading(list(placeholders))

    placeholders = {each.image.id: (True, PLACEHOLDER) for each in rows.pictures}
    return {
        "cancel all": lambda: images.cancel(*(each.waiting.id for each in rows.pictures)),
        "undo all": lambda: images.retry_failed(*(each.failed.id for each in rows.pictures)),
        "lend placeholders": lambda: images.lend_placeholders(placeholders),
        "record captions": lambda: images.record_embedded(dict.fromkeys(placeholders, Embedded(title="A"))),
        "request readings": request_readings,
        "claim": claim_image,
        "complete a replacement": lambda: images.complete(rows.running.id, rows.running.fence, RESULT),
        "fail a replacement": lambda: images.fail(rows.running.id, rows.running.fence, FAILURE, HOUR),
        "upload": lambda: images.add(new("1b", key="cat", **WINDOW.labels), HOUR, asks_to_replace=True),
        "add a rendition": lambda: images.add_rendition(
            rendition_of(rows.cat_version.image, "flip", asked_by=AskedBy.NAME), "c", HOUR, 10
        ),
        "trash": change(rows.cat, TRASH),
        "trash a version": change(rows.cat_version, TRASH),
        "trash the keyless": change(rows.keyless, TRASH),
        "restore": change(rows.trashed, RESTORE),
        "set a window": change(rows.cat, WINDOW),
        "move": move(rows.cat, "dog"),
        "move a version to the dog": move(rows.cat_version, "dog"),
        "move a version to the cat": move(rows.dog_version, "cat"),
        "delete": lambda: images.mark_deleted(rows.cat.image.id, None, HOUR),
        "delete a version": lambda: images.mark_deleted(rows.cat_version.image.id, None, HOUR),
        "hold": change(rows.cat, Change(hold=True)),
        "end a hold": change(rows.dog, Change(hold=False)),
        "move the covered stray": move(rows.stray, "cat"),
        "make private": change(rows.cat, Change(labels={"private": True})),
        "delete originals": lambda: images.delete_originals([*placeholders, *(each.id for each in rows.finished)]),
        "restore an original": lambda: images.restore_original(rows.bare.id, 10**15),
        "take down a version": take_down(rows.oldest),
        "take down a twin": take_down(rows.twins[0]),
        "take down the other twin": take_down(rows.twins[1]),
    }


async def overlap(driver, locks, changes):
    """Runs the changes while the locks are freed, the last one first. Returns their results or exceptions."""
    await driver.execute("BEGIN;" + "".join(f"SAVEPOINT gate; {each};" for each in locks))
    tasks = []

    async def until_all_wait():
        # A change may end during the query, so those that run are counted before it.
        while running := sum(not task.done() for task in tasks):
            if await driver.fetchval(COUNT_WAITING) == running:
                return
            await asyncio.sleep(POLL_SECONDS)

    try:
        async with asyncio.timeout(60):
            for change in changes:
                tasks.append(asyncio.create_task(change()))
                await until_all_wait()
            for _ in locks:
                if all(task.done() for task in tasks):
                    break
                await driver.execute("ROLLBACK TO gate; RELEASE gate")
                await until_all_wait()
    finally:
        await driver.execute("ROLLBACK")
    return await asyncio.gather(*tasks, return_exceptions=True)


def row_lock(table, row_id):
    return f"SELECT FROM {table} WHERE id = '{row_id}' FOR NO KEY UPDATE"


async def row_locks(driver):
    """Returns a statement for each image and each unfinished job."""
    rows = await driver.fetch(
        "SELECT 'images', id FROM images UNION ALL SELECT 'renditions', id FROM renditions WHERE outcome IS NULL"
    )
    return [row_lock(*row) for row in sorted(map(tuple, rows))]


@pytest.fixture
async def driver(images, monkeypatch):
    """A connection of asyncpg, for the whole test."""
    monkeypatch.setattr(images.database, "time_limit_seconds", 170)
    async with images._from_pool(images._engine) as connection:
        yield (await connection.get_raw_connection()).driver_connection


@on_postgres
@pytest.mark.slow
@pytest.mark.parametrize(
    ("first", "second", "locked"),
    [
        ("undo all", "trash", ["cat_version", "cat"]),
        ("undo all", "restore", ["trashed_version", "trashed"]),
        ("take down a version", "trash the keyless", ["oldest", "keyless"]),
    ],
)
async def test_changes_that_reach_two_versions_from_opposite_ends_both_succeed(images, driver, first, second, locked):
    rows = await library(images)
    changes = changes_of(images, rows)
    locks = [row_lock("images", getattr(rows, name).image.id) for name in locked]

    outcomes = await overlap(driver, locks, [changes[first], changes[second]])

    assert [each for each in outcomes if not each or isinstance(each, Exception)] == []


@on_postgres
@pytest.mark.slow
@pytest.mark.parametrize("seed", range(SEEDS))
async def test_no_pair_of_changes_deadlocks(images, driver, seed):
    changes = changes_of(images, await library(images))
    deadlocked = []
    succeeded = set()

    locks = await row_locks(driver)
    await driver.execute(SAVE)
    for pair in combinations_with_replacement(changes, 2):
        dice = Random(f"{seed} {pair}")
        names = dice.sample(pair, 2)
        await driver.execute(PUT_BACK)
        chosen = dice.sample(locks, round(LOCKED_SHARE * len(locks)))
        outcomes = await overlap(driver, chosen, [changes[name] for name in names])
        for name, outcome in zip(names, outcomes, strict=True):
            if isinstance(outcome, Unavailable):
                deadlocked.append(f"{' and '.join(names)}: {outcome}")
            elif isinstance(outcome, Exception):
                assert isinstance(outcome, KeyTaken | InvalidParameter | FileHidden | OnHold), (names, outcome)
            elif outcome:
                succeeded.add(name)
    await driver.execute(DROP_SAVED)

    assert not deadlocked, "\n".join(deadlocked)
    assert succeeded == set(changes)

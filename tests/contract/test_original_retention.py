"""Retention deletes the originals that are due, and reads each image that it must skip only once."""

from datetime import UTC, datetime, timedelta
from unittest.mock import patch

import pytest
from sqlalchemy import func, select

from common.adapters.sql.images.tables import IMAGES, IN_RETENTION_QUEUE
from common.domain.images.retention_rule import AnnouncedRule, DueAmount, Expiring, KeyRange, RetentionRule
from common.ports.blob_store import Bucket
from tests.contract.keyed_images import on_postgres
from tests.support.api.gateway import ADMIN, ALICE, PICTURE
from tests.support.rows.stored_rows import add_twins, lock_image
from tests.support.servers.databases import recorded
from worker.upkeep.expire_originals import expire_originals

HOUR = timedelta(hours=1)
RULE = RetentionRule(Expiring.ORIGINALS, HOUR, frozenset({KeyRange("alice", "shop/"), KeyRange("bob", "")}))


@pytest.fixture(autouse=True)
async def announced(images):
    await images.record_rule(AnnouncedRule(RULE, datetime.now(UTC)))


async def expire(world, before=None, rule=RULE, watermarks=()):
    before = before or datetime.now(UTC)
    return await expire_originals(world.ports, rule, watermarks, before, before)


async def change(world, image_id, who=ALICE, **fields):
    (await world.http.patch(f"/api/v1/images/{image_id}", headers=who, json=fields)).raise_for_status()


def originals(world):
    return {key for bucket, key in world.blobs.objects if bucket is Bucket.RAW}


async def test_only_what_is_due_is_deleted(world):
    await world.completed()
    before = datetime.now(UTC)
    young = await world.completed()

    assert await expire(world, before) == {"deleted": 1}

    assert originals(world) == {str(young)}
    assert await expire(world, before) == {}
    assert await expire(world) == {"deleted": 1}


async def test_a_skipped_image_is_read_again_only_after_it_has_changed(world):
    held, shown, in_other_case = [await world.completed() for _ in range(3)]
    bare = await world.uploaded(processing="none")
    await add_twins(world.images, bare, 250)
    await change(world, held, ADMIN, hold=True)
    await change(world, shown, key="shop/a.jpg")
    await change(world, in_other_case, key="Shop/a.jpg")
    assert await world.images.count_due(AnnouncedRule(RULE, datetime.now(UTC))) == DueAmount(252, 252 * len(PICTURE))

    assert await expire(world) == {"deleted": 1, "held": 1, "of-source": 1, "no-rendition": 251}

    next_year = datetime.now(UTC) + timedelta(days=365)
    assert await world.images.queue_originals(next_year, 100) == 0
    assert await world.images.queued_originals(RULE, next_year, 100) == []

    await change(world, held, ADMIN, hold=False)
    await change(world, shown, key="archive/a.jpg")
    added = await world.http.put(f"/api/v1/images/{bare}/renditions/a", headers=ALICE, json={"processing": "flip"})
    added.raise_for_status()
    assert await expire(world) == {"deleted": 2, "unfinished": 1}


async def test_an_unfinished_image_and_a_presets_watermark_are_tried_again_later(world):
    unfinished = await world.uploaded()
    watermark = await world.completed()
    assert await expire(world, watermarks={watermark}) == {"unfinished": 1, "watermark": 1}

    await world.complete(unfinished)

    assert await expire(world) == {}
    assert await expire(world, datetime.now(UTC) + HOUR) == {"deleted": 2}


async def test_an_original_that_came_back_counts_anew(world):
    image_id = await world.completed()
    before = datetime.now(UTC)
    assert await expire(world, before) == {"deleted": 1}

    await world.ports.originals.restore_original(image_id, None)

    assert await expire(world, before) == {}
    assert await expire(world, datetime.now(UTC) + HOUR) == {"deleted": 1}


async def test_an_image_that_moves_under_a_source_at_the_last_moment_keeps_its_original(world):
    image_id = await world.completed()
    delete_originals = world.ports.originals.delete_originals

    async def move_first(*arguments):
        await change(world, image_id, key="shop/a.jpg")
        return await delete_originals(*arguments)

    with patch.object(world.ports.originals, "delete_originals", move_first):
        assert (await expire(world))["of-source"] == 1

    assert originals(world) == {str(image_id)}


async def test_an_upload_after_the_clock_was_corrected_is_found(world):
    await world.completed()
    with patch("common.domain.ids.time.time_ns", return_value=4 * 10**18):
        await add_twins(world.images, await world.uploaded(processing="none"), 1)
    await expire(world, datetime.fromtimestamp(4.1e9, UTC))
    await expire(world, datetime.now(UTC) - HOUR)

    image_id = await world.completed()
    await expire(world)

    assert str(image_id) not in originals(world)


@on_postgres
async def test_a_locked_image_is_neither_waited_for_nor_forgotten(world, images):
    image_id = await world.completed()
    async with images.transaction() as connection:
        await lock_image(connection, image_id)
        assert await expire(world) == {}

    assert await expire(world) == {"deleted": 1}


async def test_an_upload_does_no_work_for_retention(world, images):
    statements = recorded(images)
    await world.completed()

    assert not [text for text, _ in statements if "retention_rules" in text]
    assert (await images.execute(select(func.count()).select_from(IMAGES).where(IN_RETENTION_QUEUE))).scalar() == 0


@pytest.mark.parametrize("images", ["sqlite"], indirect=True)
async def test_sqlite_finds_what_is_due_in_indexes(world, images):
    await world.completed()
    statements = recorded(images)
    await images.queue_originals(datetime.now(UTC), 100)
    await images.queued_originals(RULE, datetime.now(UTC), 100)

    async with images.transaction() as connection:
        plans = [
            row.detail
            for text, parameters in list(statements)
            if " images" in text
            for row in await connection.exec_driver_sql(f"EXPLAIN QUERY PLAN {text}", parameters)
        ]
    assert "SEARCH images USING INDEX images_retention" in plans[-1]
    assert [each for each in plans if "SCAN" in each or "TEMP B-TREE" in each] == []

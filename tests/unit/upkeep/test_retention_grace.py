"""A new or stricter retention deletes nothing for a day, while the log and `doctor` say how much is due."""

from dataclasses import replace
from datetime import timedelta

import pytest
from structlog.testing import capture_logs

from cli.server.doctor.examine_retention import examine_retention
from cli.server.doctor.finding import Grade
from common.config.settings import Settings
from common.domain.images.change import Change
from common.domain.images.rendition import ImageStatus
from common.domain.images.retention_rule import AnnouncedRule, Expiring, RetentionRule, announce
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_due_deletions
from tests.support.worlds.world import World
from worker.app import upkeep_policy
from worker.upkeep.do_chores import do_chores

HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
each_setting = pytest.mark.parametrize("setting", ["original_retention_days", "retention_days"])


async def run(world, after, **settings):
    """Does the chores after that time, and returns whether an original is left."""
    world.let_pass(after)
    await do_chores(world.ports, replace(upkeep_policy(Settings(**settings)), has_one_clock=True))
    await finish_due_deletions(world.ports)
    return any(bucket is Bucket.RAW for bucket, _ in world.blobs.objects)


async def examine(world, **settings):
    return await examine_retention(world.ports, Settings(**settings).retention_rules(), has_one_clock=False)


@pytest.fixture
async def world(tmp_path):
    world = World(tmp_path)
    world.image = await world.image_in(ImageStatus.COMPLETED)
    world.let_pass(3 * DAY)
    return world


@each_setting
async def test_a_new_retention_waits_for_a_day(world, setting):
    with capture_logs() as logs:
        assert await run(world, HOUR, **{setting: 2})
    assert await run(world, 23 * HOUR, **{setting: 2})

    finding = await examine(world, **{setting: 2})
    assert finding.level is Grade.WARNING
    assert finding.detail.startswith(f"{setting.upper()}=2 ")
    assert "due then: up to 1 " in finding.detail
    assert [line["reason"] for line in logs if line["log_level"] == "warning"] == [finding.detail]

    assert not await run(world, HOUR, **{setting: 2})
    assert (await examine(world, **{setting: 2})).level is Grade.OK
    assert bool(await world.images.get(world.image.id)) is (setting == "original_retention_days")


@each_setting
async def test_a_shorter_retention_waits_and_a_longer_one_does_not(world, setting):
    assert await run(world, HOUR, **{setting: 30})
    assert await run(world, 2 * DAY, **{setting: 1})
    assert await run(world, 23 * HOUR, **{setting: 1})

    assert not await run(world, HOUR, **{setting: 2})


@each_setting
async def test_a_retention_that_was_turned_off_waits_again(world, setting):
    assert await run(world, HOUR, **{setting: 1})
    assert await run(world, HOUR)

    assert await run(world, 2 * DAY, **{setting: 1})
    assert not await run(world, DAY, **{setting: 1})


async def test_the_uploads_of_a_removed_source_lose_their_originals_a_day_later(world):
    await world.images.change(world.image.id, None, Change(key="shop/a.jpg", sets_key=True))
    with_source = {"original_retention_days": 1, "sources": {"shop": {"owner": "alice"}}}
    assert await run(world, HOUR, **with_source)
    assert await run(world, 2 * DAY, **with_source)

    assert await run(world, HOUR, original_retention_days=1)
    assert not await run(world, DAY, original_retention_days=1)


def test_a_grace_that_a_wrong_clock_began_next_year_begins_now(world):
    rule = RetentionRule(Expiring.IMAGES, DAY)

    assert announce(rule, AnnouncedRule(rule, world.now + 365 * DAY), world.now).applies_from == world.now + DAY

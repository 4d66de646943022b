"""A single server pauses retention and the trash when its clock jumps ahead."""

from datetime import timedelta
from unittest.mock import patch

import pytest

from cli.server.doctor.examine_retention import examine_retention
from cli.server.doctor.finding import Grade
from common.config.settings import Settings
from common.domain.accounts.audit_filter import AuditFilter
from common.domain.images.change import Change
from common.domain.images.rendition import ImageStatus
from tests.support.rows.audit_entries import an_entry
from tests.support.worlds.world import World
from worker.app import upkeep_policy
from worker.upkeep.do_chores import do_chores

DAY = timedelta(days=1)
POLICY = upkeep_policy(Settings.model_construct(mode="embedded", retention_days=3, trash_days=2, audit_days=3))


@pytest.mark.parametrize(
    ("paused_days", "deleting_day"),
    [([365, 365.9], 366), ([], 7), ([14, 14.04], 28), ([365], 4), ([365], 20), ([365, 364.9], 366)],
    ids=["a year ahead", "a week off", "fortnightly", "corrected", "corrected late", "set back a little"],
)
async def test_a_gap_pauses_deletions_once(tmp_path, paused_days, deleting_day):
    world = World(tmp_path)
    start = world.now
    images = [await world.image_in(ImageStatus.COMPLETED) for _ in range(2)]
    await world.images.change(images[0].id, None, Change(trashed=True))
    await world.ports.audit.add_entries([an_entry(at=start)])
    await do_chores(world.ports, POLICY)

    async def run_on(day):
        world.now = start + day * DAY
        with patch("worker.upkeep.do_chores.log") as log:
            await do_chores(world.ports, POLICY)
        kept = [each for each in images if await world.images.get(each.id)]
        kept += await world.ports.audit.list_entries(AuditFilter(), None, 9)
        return (
            len(kept),
            log.warning.called,
            (await examine_retention(world.ports, POLICY.retention_rules, has_one_clock=True)).level,
        )

    for day in paused_days:
        assert await run_on(day) == (3, True, Grade.WARNING)
    assert await run_on(deleting_day) == (0, False, Grade.OK)
    assert await run_on(deleting_day + 8) == (0, True, Grade.WARNING)


async def test_a_jump_after_the_check_deletes_nothing(tmp_path):
    world = World(tmp_path)
    image = await world.image_in(ImageStatus.COMPLETED)
    await world.images.change(image.id, None, Change(trashed=True))

    with (
        patch.object(world.ports.upkeep, "retention_clock", side_effect=lambda: world.let_pass(365 * DAY)),
        patch("worker.upkeep.expire_images.datetime", now=lambda _: world.now),
    ):
        await do_chores(world.ports, POLICY)

    assert await world.images.get(image.id)

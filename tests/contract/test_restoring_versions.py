"""An earlier version takes its key back, and the holder becomes an earlier version."""

from dataclasses import replace

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.key_state import Holds
from common.errors import InvalidParameter, KeyTaken
from tests.contract.keyed_images import KEY, add, end, holder, on_sql, replacing
from tests.contract.trashed_images import OTHER, TRASH, change, replaced, to

TAKE_KEY = to(KEY, overwrites=True)


@pytest.mark.parametrize("number", [0, 1])
async def test_the_other_versions_follow_the_restored_one(images, number):
    versions = [await add(images, "a"), await replaced(images, "b"), await replaced(images, "c")]
    restored = versions.pop(number)

    changed = await images.change(restored.id, "alice", TAKE_KEY)

    assert changed.image.key_state == Holds(KEY)
    assert changed.replaced_id == versions[-1].id
    await change(images, restored, to(OTHER))
    await change(images, restored, TRASH)
    followers = await images.trashed_with(restored.id)
    assert [(each.id, each.key_state.key) for each in followers] == [(each.id, OTHER) for each in versions]


async def test_it_wins_over_a_replacement_that_was_accepted_before(images):
    first = await add(images, "a")
    await replaced(images, "b")
    waiting = await replacing(images, "c")
    with pytest.raises(InvalidParameter, match="waits"):
        await change(images, waiting, TAKE_KEY)

    await change(images, first, TAKE_KEY)
    await end(images, waiting)

    assert await holder(images) == first.id


async def test_a_failed_image_displaces_nothing(images):
    first = await add(images, "a")
    failed = await replacing(images, "b")
    await end(images, failed, well=False)
    await change(images, failed, to(OTHER))

    with pytest.raises(KeyTaken, match="has failed"):
        await change(images, failed, TAKE_KEY)

    assert await holder(images) == first.id


async def test_the_same_file_does_not_come_back_without_its_redact_step(images):
    plain = await add(images, "a", "resize:9")
    redacted = await replacing(images, "a", "redact:4x4+0+0|resize:9")
    await end(images, redacted)

    with pytest.raises(KeyTaken, match="would show"):
        await change(images, plain, replace(TAKE_KEY, trashed=False))

    assert await holder(images) == redacted.id


@on_sql
async def test_both_images_are_invalidated(images):
    async def invalidated():
        query = select(EVENTS.c.image_id).where(EVENTS.c.type == "image.invalidated")
        return list((await images.database.execute(query)).scalars())

    first = await add(images, "a")
    second = await replaced(images, "b")
    before = await invalidated()

    await change(images, first, TAKE_KEY)

    assert sorted(await invalidated()) == sorted([*before, first.id, second.id])

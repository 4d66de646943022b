"""A hold keeps an image and its earlier versions from every deletion."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest
from sqlalchemy import insert, update
from sqlalchemy.exc import IntegrityError

from common.adapters.sql.accounts.tables import ERASURES
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.sources.eviction import drop_copy
from common.domain.images.change import Change
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.original_deletion import Obstacle
from common.errors import AccountErasing, OnHold, PreconditionFailed, Unavailable
from tests.contract.keyed_images import COPY, KEY, add, deleted, end, holder, replacing
from tests.support.rows.image_stores import HOUR, completed

HOLD = Change(hold=True)
RELEASE = Change(hold=False)
TRASH = Change(trashed=True)
TAKE_KEY = Change(key=KEY, sets_key=True, overwrites=True)
LATER = datetime.now(UTC) + timedelta(days=1)


async def versions(images, contents):
    """Returns images of which each has replaced the one before."""
    found = []
    for content in contents:
        image = await replacing(images, content)
        if image.is_waiting:
            await end(images, image)
        found.append(image)
    return found


async def held(images, *each):
    return [(await images.get(image.id)).hold for image in each]


async def test_a_held_image_is_deleted_only_after_its_hold_has_ended(images):
    old, new = await versions(images, "ab")
    assert (await images.change(new.id, None, HOLD)).image.hold

    for image in (old, new):
        with pytest.raises(OnHold):
            await images.mark_deleted(image.id, None, timedelta(0))
    assert not (await images.get(old.id)).is_trashed
    assert await deleted(images) == set()
    assert await images.mark_deleted(new.id, "bob", HOUR) is None

    await images.change(new.id, None, RELEASE)
    for image in (old, new):
        assert await images.mark_deleted(image.id, None, HOUR)


async def test_a_version_stays_held_until_the_last_hold_that_covers_it_has_ended(images):
    first, second = await versions(images, "ab")
    await images.change(second.id, None, HOLD)
    [third] = await versions(images, "c")
    assert await holder(images) == third.id
    assert await held(images, first, second, third) == [True, True, False]

    await images.change(third.id, None, HOLD)
    await images.change(third.id, None, RELEASE)
    assert await held(images, first, second, third) == [True, True, False]

    await images.change(third.id, None, HOLD)
    await images.change(second.id, None, RELEASE)
    assert await held(images, first, second, third) == [True, True, True]
    with pytest.raises(OnHold, match=str(third.id)):
        await images.change(first.id, None, RELEASE)

    await images.change(first.id, None, Change(key="elsewhere", sets_key=True))
    await images.change(third.id, None, RELEASE)
    assert await held(images, first, second, third) == [False, False, False]


async def test_a_hold_covers_the_image_that_a_held_one_moves_over(images):
    [overwritten] = await versions(images, "a")
    moved = await add(images, "b", key=None)
    await images.change(moved.id, None, HOLD)

    changed = await images.change(moved.id, None, TAKE_KEY)

    assert [(each.id, each.hold) for each in changed.affected] == [(overwritten.id, True)]


@pytest.mark.parametrize("wins", [True, False])
async def test_a_hold_covers_the_loser_of_a_replacement(images, wins):
    [first] = await versions(images, "a")
    earlier = await replacing(images, "b")
    later = await replacing(images, "c")
    if not wins:
        await end(images, later)
    await images.change(later.id, None, HOLD)

    await end(images, later if wins else earlier)

    assert await held(images, first, earlier, later) == [True, not wins, True]


async def test_only_the_first_of_two_equal_requests_changes_the_hold(images):
    image = await add(images, "a")

    changes = [await images.change(image.id, None, each) for each in (RELEASE, HOLD, HOLD, RELEASE)]

    assert [each.has_changed_hold for each in changes] == [False, True, False, True]
    assert [each.image.version - image.version for each in changes] == [0, 1, 1, 2]
    with pytest.raises(PreconditionFailed):
        await images.change(image.id, None, Change(hold=True, versions=frozenset({image.version})))


async def test_the_trash_and_retention_skip_and_count_held_images(images):
    kept = [await add(images, "a", key=None), await add(images, "b", "resize:10", key=None)]
    other = await add(images, "c", key=None)
    for image in kept:
        await images.change(image.id, None, HOLD)
    for image in (kept[0], other):
        await images.change(image.id, None, TRASH)

    assert await images.trashed_before(LATER, 10) == [other.id]
    assert [each.id for each in await images.ports["upkeep"].scan(None, 10, with_held=False)] == [other.id]
    assert [await images.count_held(LATER, trashed=each) for each in (True, False)] == [1, 2]
    with pytest.raises(OnHold):
        await images.purge(kept[0].id, LATER)


async def test_a_held_image_keeps_its_original(images):
    image = await completed(images)
    await images.change(image.id, None, HOLD)

    assert (await images.delete_originals([image.id])).skipped == {image.id: Obstacle.HELD}
    await images.change(image.id, None, RELEASE)
    assert (await images.delete_originals([image.id])).skipped == {}


async def test_a_held_copy_outlasts_eviction_withdrawal_and_a_takedown(images):
    copy = await add(images, "a", copy=COPY)
    await images.change(copy.id, None, HOLD)

    assert await drop_copy(images.database, copy.id) is None
    assert not (await images.discard_copy(copy.id)).deleted
    hidden_file = HiddenFile.of(copy, datetime.now(UTC))
    await images.record_takedown(hidden_file, None)
    [ended] = await images.end_taken_down(hidden_file, None)

    assert (ended.is_trashed, ended.hold, await deleted(images)) == (True, True, set())


async def test_an_erasure_and_a_hold_exclude_each_other(images):
    for round_ in range(10):
        owner = f"user {round_}"
        image = await add(images, "a", owner=owner)
        calls = [images.change(image.id, None, HOLD), images.begin_erasure(owner)]

        outcomes = await asyncio.gather(*calls[:: 1 if round_ % 2 else -1], return_exceptions=True)

        [refusal] = [each for each in outcomes if isinstance(each, Exception)]
        is_erasing = owner in await images.erasures()
        assert type(refusal) is (AccountErasing if is_erasing else OnHold)
        assert await held(images, image) == [not is_erasing]


async def test_the_database_refuses_a_program_that_ignores_holds(images):
    image = await add(images, "a")
    await images.change(image.id, None, HOLD)
    erasing = insert(ERASURES).values(account="alice", began_at=LATER)

    for statement in (update(IMAGES).values(deleted=True), erasing):
        with pytest.raises(Unavailable if images.is_postgres else IntegrityError) as refusal:
            await images.execute(statement)
        assert "on hold" in str(refusal.value.__cause__)

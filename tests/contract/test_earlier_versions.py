"""Earlier versions go to the trash with the holder of their key, and come back with it."""

import asyncio

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.image import IdempotencyKey
from common.domain.images.key_state import Superseded
from common.domain.images.list_filter import ListFilter
from common.errors import KeyTaken
from tests.contract.keyed_images import COPY, KEY, TWO, WORK, add, end, holder, new, on_postgres, on_sql, replacing
from tests.contract.trashed_images import OTHER, RESTORE, TRASH, change, replaced, to
from tests.support.rows.image_stores import HOUR
from tests.support.rows.stored_rows import add_twins


async def trash(images, image):
    await change(images, image, TRASH)


async def delete(images, image):
    assert await images.mark_deleted(image.id, "alice", HOUR)


async def in_trash(images, *versions):
    return [(await images.get(each.id)).is_trashed for each in versions]


removals = pytest.mark.parametrize("remove", [trash, delete])


@removals
async def test_versions_go_to_the_trash_with_the_holder(images, remove):
    first = await add(images, "a", *TWO)
    second = await replaced(images, "b")
    third = await replaced(images, "c")
    bobs = await add(images, "a", owner="bob")
    await end(images, await replacing(images, "b", owner="bob"))

    await remove(images, third)

    assert await in_trash(images, first, second, bobs) == [True, True, False]
    assert await images.rendition(first.id, TWO[0]) is None
    assert await images.trashed_with(third.id) == [await images.get(each.id) for each in (first, second)]


@removals
async def test_removing_a_version_or_a_waiting_replacement_leaves_the_others(images, remove):
    first = await add(images, "a")
    second = await replaced(images, "b")
    third = await replaced(images, "c")

    await remove(images, second)
    await remove(images, await replacing(images, "d"))

    assert await in_trash(images, first, third) == [False, False]


async def test_a_restore_brings_back_only_those_that_went_with_it(images):
    before = await add(images, "a")
    along = await replaced(images, "b")
    afterwards = await replaced(images, "c")
    again = await replaced(images, "d")
    last = await replaced(images, "e")
    await trash(images, before)
    await trash(images, last)
    await trash(images, afterwards)
    await change(images, again, RESTORE)
    await trash(images, again)

    restored = await images.change(last.id, "alice", RESTORE)

    assert await in_trash(images, before, along, afterwards, again) == [True, False, True, True]
    assert restored.affected == [await images.get(along.id)]
    assert restored.affected[0].key_state == Superseded(KEY)


async def test_each_holder_of_a_key_gets_its_own_versions_back(images):
    first = await add(images, "a")
    old_holder = await replaced(images, "b")
    await trash(images, old_holder)
    third = await add(images, "c")
    new_holder = await replaced(images, "d")
    with pytest.raises(KeyTaken):
        await change(images, old_holder, RESTORE)
    assert await in_trash(images, first, third) == [True, False]
    await trash(images, new_holder)

    await change(images, old_holder, RESTORE)

    assert await in_trash(images, first, third) == [False, True]


@removals
@pytest.mark.parametrize("keys", [[OTHER], [None], [None, OTHER]])
async def test_a_moved_holder_takes_its_versions(images, remove, keys):
    first = await add(images, "a")
    second = await replaced(images, "b")
    for key in keys:
        await change(images, second, to(key))

    await remove(images, second)

    assert await in_trash(images, first) == [True]


@removals
async def test_an_image_that_gave_up_its_key_leaves_the_versions_to_the_next_holder(images, remove):
    first = await add(images, "a")
    second = await replaced(images, "b")
    await change(images, second, to(None))
    third = await add(images, "c")

    await remove(images, second)
    assert await in_trash(images, first) == [False]
    await remove(images, third)
    assert await in_trash(images, first) == [True]


async def test_a_key_that_is_noted_in_the_trash_keeps_its_own_versions(images):
    others = await add(images, "a")
    await change(images, await replaced(images, "b"), to(OTHER))
    own = await add(images, "c")
    image = await replaced(images, "d")

    await change(images, image, to(OTHER, trashed=True))
    assert await in_trash(images, others, own) == [False, True]
    await change(images, image, to("third.jpg", trashed=False))

    assert await in_trash(images, others, own) == [False, False]
    states = [(await images.get(each.id)).key_state for each in (others, own)]
    assert states == [Superseded(OTHER), Superseded("third.jpg")]


async def test_an_overwritten_image_follows_the_one_that_was_moved_over_it(images):
    overwritten = await add(images, "a")
    await change(images, overwritten, to(OTHER))
    image = await add(images, "b")
    await change(images, image, to(OTHER, overwrites=True))

    await trash(images, image)
    assert await in_trash(images, overwritten) == [True]
    await change(images, image, to("third.jpg", trashed=False))

    assert (await images.get(overwritten.id)).key_state == Superseded("third.jpg")


@removals
async def test_an_overwritten_image_follows_a_second_move(images, remove):
    overwritten = await add(images, "a")
    await change(images, overwritten, to(OTHER))
    image = await add(images, "b")
    await change(images, image, to(OTHER, overwrites=True))
    await change(images, image, to("third.jpg"))

    await remove(images, image)

    assert await in_trash(images, overwritten) == [True]


@removals
async def test_an_overtaken_replacement_follows_a_moved_holder(images, remove):
    await add(images, "a")
    overtaken = await replacing(images, "b")
    current = await replaced(images, "c")
    await change(images, current, to(OTHER))
    await end(images, overtaken)

    await remove(images, current)

    assert (await images.by_key("alice", KEY), await in_trash(images, overtaken)) == (None, [True])


@removals
async def test_a_sources_copy_stays_out_of_the_trash(images, remove):
    copy = await add(images, "a", copy=COPY)
    await WORK["name"](images, copy)
    first = await replaced(images, "b")
    second = await replaced(images, "c")

    await remove(images, second)

    assert await in_trash(images, copy, first) == [False, True]


async def test_deleting_a_copy_trashes_no_upload(images):
    first = await add(images, "a")
    await delete(images, await replaced(images, "b"))
    await change(images, first, RESTORE)

    await delete(images, await add(images, "c", copy=COPY))

    assert await in_trash(images, first) == [False]


@removals
async def test_only_a_replacement_that_would_have_won_goes_on(images, remove):
    await add(images, "a")
    overtaken = await replacing(images, "b")
    current = await replaced(images, "c")
    failed = await replacing(images, "d")
    await end(images, failed, well=False)
    later = await replacing(images, "e")

    await remove(images, current)

    await end(images, overtaken)
    assert await images.by_key("alice", KEY) is None
    await end(images, later)
    assert await holder(images) == later.id
    assert await in_trash(images, overtaken, failed, later) == [True, True, False]


async def test_a_version_in_the_trash_frees_its_idempotency_key(images):
    key = IdempotencyKey(text="once", fingerprint="f")
    first = (await images.add(new("a"), HOUR, key)).image
    await trash(images, await replaced(images, "b"))

    assert (await images.add(new("a"), HOUR, key)).image.id != first.id


async def test_a_deletion_can_spare_a_version(images):
    first = await add(images, "a")
    second = await replaced(images, "b")
    third = await replaced(images, "c")

    await images.mark_deleted(third.id, None, HOUR, spared={first.id})

    assert await in_trash(images, first, second) == [False, True]


@on_sql
async def test_each_version_is_invalidated_when_it_goes_and_returns(images):
    async def invalidations():
        of_first = select(EVENTS).where(EVENTS.c.type == "image.invalidated", EVENTS.c.image_id == first.id)
        return len((await images.database.execute(of_first)).all())

    first = await add(images, "a")
    second = await replaced(images, "b")
    counts = [await invalidations()]
    for step in (trash(images, second), change(images, second, RESTORE), delete(images, second)):
        await step
        counts.append(await invalidations())

    assert counts == [1, 2, 3, 4]


@on_sql
@pytest.mark.parametrize("is_restored", [False, True])
async def test_the_jobs_of_a_trashed_version_wait_behind_later_ones(images, is_restored):
    first = await add(images, "a", "resize:10")
    second = await replaced(images, "b")
    await trash(images, second)
    later = (await images.add(new("c", "resize:10", key=None), HOUR)).image
    if is_restored:
        await change(images, second, RESTORE)

    assert (await images.claim_next(HOUR)).image_id == (first.id if is_restored else later.id)


@on_sql
@removals
async def test_an_interrupted_removal_changes_nothing(images, remove, monkeypatch):
    async def interrupt(*_):
        raise asyncio.CancelledError

    first = await add(images, "a")
    second = await replaced(images, "b")
    monkeypatch.setattr("common.adapters.sql.images.keys.earlier_versions.write_invalidations", interrupt)

    with pytest.raises(asyncio.CancelledError):
        await remove(images, second)

    assert (await holder(images), await in_trash(images, first)) == (second.id, [False])


@on_sql
@pytest.mark.slow
async def test_a_key_with_thousands_of_versions(images):
    first = await add(images, "a")
    last = await replaced(images, "b")
    count = 5000
    await add_twins(images, first.id, count - 1)

    for each in (TRASH, RESTORE, to(OTHER)):
        assert len((await images.change(last.id, "alice", each)).affected) == count
    await delete(images, last)

    assert len(await images.trashed_with(last.id)) == count


@on_postgres
@removals
async def test_a_removal_races_with_a_replacement(images, remove):
    for number in range(10):
        first = await add(images, f"a{number}")
        second = await replaced(images, f"b{number}")
        third = await replacing(images, f"c{number}")

        await asyncio.gather(remove(images, second), end(images, third))

        assert await holder(images) == third.id
        await remove(images, third)
        assert await in_trash(images, first) == [True]


async def test_a_list_by_former_key_has_only_that_keys_versions(images):
    moved = await add(images, "a")
    await change(images, await replaced(images, "c"), to(OTHER))
    old = await add(images, "d")
    await replaced(images, "e")
    found = await images.page(ListFilter(owner="alice", former_key=KEY), before=None, limit=9)
    assert [each.id for each in found] == [old.id]

    # A hash makes the query read another index.
    both = ListFilter(owner="alice", former_key=KEY, sha256=moved.sha256)
    assert list(await images.page(both, before=None, limit=9)) == []

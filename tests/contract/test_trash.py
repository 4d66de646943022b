"""The trash, and moving an image to another key."""

import asyncio
from datetime import UTC, datetime
from unittest.mock import ANY

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.change import Change
from common.domain.images.image import IdempotencyKey
from common.domain.images.key_state import Awaits, Holds, Superseded, Trashed, Unkeyed, key_fields
from common.domain.images.rendition import AskedBy, ImageStatus
from common.errors import InvalidParameter, KeyTaken, PreconditionFailed
from tests.contract.keyed_images import (
    COPY,
    KEY,
    TWO,
    WORK,
    add,
    deleted,
    end,
    holder,
    new,
    on_postgres,
    on_sql,
    replacing,
)
from tests.contract.trashed_images import OTHER, RESTORE, TRASH, change, replaced, to
from tests.support.rows.builders import rendition_of, with_rendition
from tests.support.rows.image_stores import HOUR


async def former_keys(images, *versions):
    return [key_fields((await images.get(each.id)).key_state)["former_key"] for each in versions]


async def test_trash_frees_the_key_and_restoring_brings_all_back(images):
    image = await add(images, "a", *TWO, tags=("red",))
    usage = await images.usage("alice")

    trashed = await change(images, image, TRASH)

    assert (trashed.key, trashed.own_key, trashed.version) == (None, KEY, image.version + 1)
    assert abs(trashed.key_state.at - datetime.now(UTC)) < HOUR
    assert await images.get(image.id) == trashed == await change(images, image, TRASH)
    assert (await images.by_key("alice", KEY), await images.usage("alice")) == (None, usage)
    restored = await change(images, image, RESTORE)
    assert (restored.key_state, restored.tags) == (Holds(KEY), ("red",))
    assert restored == await change(images, image, RESTORE) == await change(images, image, to(KEY))


async def test_a_taken_key_refuses_the_whole_change(images):
    image = await add(images, "a")
    trashed = await change(images, image, TRASH)
    twin = await add(images, "a")

    with pytest.raises(KeyTaken, match=str(twin.id)):
        await change(images, image, Change(trashed=False, labels={"tags": ("red",)}))
    assert await images.get(image.id) == trashed
    assert (await change(images, image, to(OTHER, trashed=False))).key == OTHER
    with pytest.raises(KeyTaken):
        await change(images, image, to(KEY))


async def test_only_the_owner_changes_the_expected_version(images):
    image = await add(images, "a")

    assert await images.change(image.id, "bob", TRASH) is None
    with pytest.raises(PreconditionFailed):
        await change(images, image, Change(trashed=True, versions=frozenset({99})))
    assert (await images.change(image.id, None, TRASH)).image.key_state == Trashed(KEY, ANY)


async def test_a_key_in_the_trash_is_only_noted_and_null_removes_it(images):
    image = await add(images, "a")
    await change(images, image, to(OTHER, trashed=True))
    await add(images, "b")

    noted = await change(images, image, to(KEY))
    assert noted.key_state == Trashed(KEY, ANY)
    restored = await change(images, image, to(None, trashed=False))
    assert restored.key_state == Unkeyed()


async def test_a_copy_stays_where_it_is(images):
    copy = await add(images, "a", copy=COPY)

    for refused in (TRASH, to(OTHER), to(None)):
        with pytest.raises(InvalidParameter, match="copy"):
            await change(images, copy, refused)
    assert (await change(images, copy, to(KEY, trashed=False))).version == copy.version


away_and_back = pytest.mark.parametrize(("away", "back"), [(TRASH, RESTORE), (to(OTHER), to(KEY))])


@away_and_back
async def test_an_image_displaces_a_copy_once_it_has_proved_readable(images, away, back):
    image = await add(images, "a", "resize:10")
    await change(images, image, away)
    copy = await add(images, "b", copy=COPY)
    with pytest.raises(KeyTaken, match="readable"):
        await change(images, image, back)
    await end(images, image)

    changed = await images.change(image.id, "alice", back)

    assert await holder(images) == image.id
    assert {each.id for each in changed.affected} == await deleted(images) == {copy.id}


@away_and_back
async def test_a_copy_with_the_owners_work_holds_its_key(images, away, back):
    image = await add(images, "a", "resize:10")
    await end(images, image)
    before = await change(images, image, away)
    for work in WORK:
        copy = await add(images, "b", copy=COPY)
        await WORK[work](images, copy)

        with pytest.raises(KeyTaken, match=str(copy.id)):
            await change(images, image, back)

        assert (await holder(images), await images.get(image.id)) == (copy.id, before)
        await images.mark_deleted(copy.id, None, HOUR)


async def test_the_caller_may_know_that_a_file_is_readable(images):
    image = await add(images, "a")
    await change(images, image, TRASH)
    await add(images, "b", copy=COPY)

    with pytest.raises(KeyTaken):
        await change(images, image, RESTORE)
    assert (await change(images, image, Change(trashed=False, is_readable=True))).key == KEY


async def test_a_copy_yields_neither_to_a_failed_image_nor_past_a_waiting_upload(images):
    failed = await add(images, "a", "resize:10")
    await end(images, failed, well=False)
    await change(images, failed, to(OTHER))
    good = await add(images, "b")
    await change(images, good, TRASH)
    await add(images, "c", copy=COPY)

    with pytest.raises(KeyTaken):
        await change(images, failed, to(KEY))
    waiting = await add(images, "d")
    with pytest.raises(KeyTaken, match=str(waiting.id)):
        await change(images, good, RESTORE)


async def test_a_move_takes_its_own_earlier_versions_along(images):
    first = await add(images, "a")
    second = await replaced(images, "b")
    await change(images, second, TRASH)
    third = await add(images, "c")
    fourth = await replaced(images, "d")
    fifth = await replaced(images, "e")
    await images.mark_deleted(fourth.id, None, HOUR)

    changed = await images.change(fifth.id, "alice", to(OTHER))

    assert await former_keys(images, first, third) == [KEY, OTHER]
    assert changed.affected == [await images.get(third.id)]
    await change(images, second, to("b.jpg", trashed=False))
    assert await former_keys(images, first, third) == ["b.jpg", OTHER]
    assert (await change(images, first, to(KEY))).key_state == Holds(KEY)


async def test_a_trashed_replacement_is_finished_but_replaces_nothing(images):
    old = await add(images, "a")
    waiting = await replacing(images, "b")
    await change(images, waiting, TRASH)
    await end(images, waiting)

    restored = await change(images, waiting, RESTORE)

    assert (restored.status, restored.key_state) == (ImageStatus.COMPLETED, Superseded(KEY))
    assert await holder(images) == old.id


async def test_a_moved_replacement_replaces_nothing(images):
    old = await add(images, "a")
    waiting = await replacing(images, "b")
    assert (await change(images, waiting, to(KEY))).key_state == Awaits(KEY)
    await change(images, waiting, to(OTHER))
    await end(images, waiting)

    assert (await holder(images), (await images.get(waiting.id)).key) == (old.id, OTHER)


@pytest.mark.parametrize("changes", [[TRASH], [TRASH, RESTORE], [to(OTHER)]])
async def test_a_replacement_under_way_gets_the_key_that_it_asked_for(images, changes):
    old = await add(images, "a")
    waiting = await replacing(images, "b")
    for each in changes:
        await change(images, old, each)
    await end(images, waiting)

    assert await holder(images) == waiting.id


@pytest.mark.parametrize("changes", [[TRASH], [TRASH, RESTORE], [to(OTHER)], [to(None)]])
async def test_a_failed_replacement_gives_up_the_key_with_its_picture(images, changes):
    old = await add(images, "a")
    failed = await replacing(images, "b")
    await end(images, failed, well=False)
    outcomes = [await images.change(old.id, "alice", each) for each in changes]
    assert outcomes[-1].affected[-1:] == [await images.get(failed.id)]
    await images.retry_failed(failed.id)
    await end(images, failed)

    assert (await images.get(failed.id)).key is None


@pytest.mark.parametrize("successor", [None, "copy", "restored"])
@pytest.mark.parametrize("removal", [None, TRASH, to(OTHER)], ids=["deleted", "trashed", "moved"])
async def test_a_retried_replacement_gets_no_key_if_its_picture_has_left(images, removal, successor):
    older = await change(images, await add(images, "c"), TRASH)
    old = await add(images, "a")
    failed = await replacing(images, "b", *TWO)
    # It fails afterwards, so it still waits for the key, as rows of 1.13 do.
    await (change(images, old, removal) if removal else images.mark_deleted(old.id, None, HOUR))
    await end(images, failed.renditions[1], well=False)
    if successor:
        await (add(images, "d", copy=COPY) if successor == "copy" else change(images, older, RESTORE))
    before = await images.by_key("alice", KEY)
    await images.retry_failed(failed.renditions[1].id)
    for each in reversed(failed.renditions):
        await end(images, each)

    after = await images.get(failed.id)
    assert (after.status, after.is_waiting, await images.by_key("alice", KEY)) == (ImageStatus.COMPLETED, False, before)


async def test_a_retried_replacement_still_wins_over_an_earlier_one(images):
    await add(images, "a")
    earlier = await replacing(images, "b")
    failed = await replacing(images, "c")
    await end(images, failed, well=False)
    await end(images, earlier)
    await images.retry_failed(failed.id)
    await end(images, failed)

    assert await holder(images) == failed.id


async def test_a_trashed_image_frees_its_idempotency_key(images):
    key = IdempotencyKey(text="once", fingerprint="f")
    first = (await images.add(new("a"), HOUR, key)).image
    await change(images, first, TRASH)

    assert (await images.add(new("a"), HOUR, key)).image.id != first.id


async def test_a_trashed_image_has_no_renditions_for_links_and_gets_none(images):
    image = await add(images, "a", *TWO)
    named = rendition_of(image, "resize:40", asked_by=AskedBy.NAME)
    await change(images, image, TRASH)

    assert [await images.rendition(image.id, each) for each in TWO] == [None, None]
    assert await images.add_rendition(named, "own", HOUR, 10) is None
    assert await images.add_rendition(with_rendition(named, asked_by=AskedBy.LINK), None, HOUR, 10) is None
    await change(images, image, RESTORE)
    assert [(await images.rendition(image.id, each)).processing for each in TWO] == list(TWO)


async def test_only_old_trash_is_purged_and_a_restore_wins(images):
    old, older, restored = made = [await change(images, await add(images, each, *TWO), TRASH) for each in "abc"]
    await change(images, restored, RESTORE)
    soon = datetime.now(UTC) + HOUR
    earlier = datetime.now(UTC) - HOUR

    assert await images.trashed_before(earlier, 10) == []
    assert await images.trashed_before(soon, 10) == [old.id, older.id]
    assert await images.trashed_before(soon, 1) == [old.id]
    assert await images.purge(old.id, earlier) is None
    purged = [await images.purge(each.id, soon) for each in made]
    assert [each and len(each.deletions) for each in purged] == [2, 2, None]
    assert await images.trashed_before(soon, 10) == []
    assert [await images.get(each.id) is None for each in made] == [True, True, False]


@on_sql
async def test_the_event_comes_with_the_final_deletion(images):
    async def events():
        return (await images.database.execute(select(EVENTS.c.type))).scalars().all()

    image = await change(images, await add(images, "a", *TWO), TRASH)
    assert await events() == ["image.invalidated"]
    await images.purge(image.id, image.key_state.at + HOUR)
    assert sorted(await events()) == ["image.deleted", "image.invalidated", "image.invalidated"]


@on_postgres
async def test_crossing_moves_and_uploads_do_not_deadlock(images):
    first = await add(images, "a")
    await change(images, first, to(OTHER))
    second = await add(images, "b")
    for number in range(5):
        moves = [change(images, image, to(key)) for image in (first, second) for key in (KEY, OTHER, "third.jpg")]
        results = await asyncio.gather(*moves, replacing(images, str(number)), return_exceptions=True)

        assert {type(each) for each in results if isinstance(each, Exception)} <= {KeyTaken}


async def test_a_move_that_overwrites_makes_the_holder_an_earlier_version(images):
    earlier = await add(images, "a")
    await change(images, earlier, to(OTHER))
    image = await add(images, "b")

    changed = await images.change(image.id, None, to(OTHER, overwrites=True))

    assert (await images.by_key("alice", OTHER)).id == image.id
    assert [(each.id, each.key_state) for each in changed.affected] == [(earlier.id, Superseded(OTHER))]


@on_sql
@pytest.mark.parametrize("is_restored", [False, True])
async def test_a_trashed_images_jobs_wait_behind_later_ones(images, is_restored):
    image = await add(images, "a", *TWO)
    await images.add_rendition(rendition_of(image, "resize:30", asked_by=AskedBy.NAME), "own", HOUR, 10)
    await change(images, image, TRASH)
    later = (await images.add(new("b", *TWO, key=None), HOUR)).image
    if is_restored:
        await change(images, image, RESTORE)

    claimed = [(await images.claim_next(HOUR)).image_id for _ in range(3)]

    assert claimed == ([image.id, image.id, later.id] if is_restored else [later.id, image.id, image.id])
    assert (await images.get(image.id)).priority is image.priority

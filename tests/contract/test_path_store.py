"""The PathStore: which findings count, and what they make of a copy."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from common.adapters.sql.sources.findings import record_finding
from common.domain.images.image import Image, OriginCopy, Priority
from common.domain.sources.fetch import Finding
from tests.contract.keyed_images import COPY, KEY, WORK, add, end, holder, new, on_postgres, replacing
from tests.support.rows.builders import job
from tests.support.rows.image_stores import HOUR


async def begin(images):
    return (await images.look_up("alice", KEY)).now


def found(began, content="", known=None, key=KEY):
    sha256 = content and content.ljust(64, "0")
    return Finding(
        owner="alice", key=key, began=began, sha256=sha256, validator=f"v {content}", known_id=known and known.id
    )


def fetched(began):
    return OriginCopy(validator="v", checked_at=began)


async def test_lookup_has_the_holder_the_time_and_the_last_purge(images):
    before = await images.look_up("alice", KEY)
    await images.add_source_copy(copy := new("a", copy=fetched(before.now)))
    assert (before.holder, before.purged_at, (await images.look_up("alice", KEY)).purged_at) == (None, None, None)

    await images.note_purge("alice", KEY)

    after = await images.look_up("alice", KEY)
    assert (after.holder.id, before.now < after.purged_at < after.now) == (copy.id, True)
    assert (await images.look_up("alice", f"{KEY}\\query")).purged_at == after.purged_at
    assert (await images.look_up("bob", KEY))[:3:2] == (None, None)


async def test_earlier_finding_loses_unless_it_agrees(images):
    copy = await add(images, "a", copy=COPY)
    first = await begin(images)
    second = await begin(images)

    assert (await images.commit(found(second, "a"))).holder.copy == OriginCopy(validator="v a", checked_at=second)
    assert await images.commit(found(first, "a"))
    assert (await images.commit(found(first)), await images.commit(found(first, "b"))) == (None, None)
    assert await holder(images) == copy.id
    assert await images.commit(found(first, key=f"{KEY}\\query"))


async def test_gone_file_hides_a_pinned_copy_until_a_later_fetch_finds_it(images):
    copy = await add(images, "a", copy=COPY)
    await WORK["tags"](images, copy)
    first, second, third = [await begin(images) for _ in range(3)]

    assert (await images.commit(found(second))).withdrawn.copy.is_hidden
    await images.mark_purged(copy.id, COPY.purged(second))
    assert await images.commit(found(first, "a")) is None
    assert (await images.by_key("alice", KEY)).copy.is_hidden
    assert not (await images.commit(found(third, "a"))).holder.copy.is_hidden


async def test_purge_voids_the_fetches_that_began_before_it(images):
    before = await begin(images)
    await images.note_purge("alice", KEY)

    assert (await images.commit(found(before)), await images.add_source_copy(new("a", copy=fetched(before)))) == (
        None,
        False,
    )
    assert await images.add_source_copy(new("a", copy=fetched(await begin(images))))


async def test_new_bytes_take_the_key_only_if_their_finding_still_counts(images):
    copy = await add(images, "a", copy=COPY)
    first = await begin(images)
    second = await begin(images)
    later = await replacing(images, "c", copy=fetched(second))
    earlier = await replacing(images, "b", copy=fetched(first))
    assert (await images.commit(found(second, "c", copy))).holder.copy == replace(COPY, checked_at=second)

    await end(images, earlier)
    assert await holder(images) == copy.id
    await end(images, later)
    assert await holder(images) == later.id


async def test_new_bytes_wait_even_for_a_free_key(images):
    before = await begin(images)
    await images.note_purge("alice", KEY)

    await end(images, await replacing(images, "b", copy=fetched(before)))

    assert await images.by_key("alice", KEY) is None


async def test_copy_of_an_earlier_fetch_is_marked_if_a_later_one_found_other_bytes(images):
    first = await begin(images)
    second = await begin(images)
    await images.add_source_copy(new("a", copy=fetched(first)))

    assert (await images.commit(found(second, "b"))).holder.copy.purged_at == second


async def test_time_in_the_future_blocks_nothing_and_old_rows_are_forgotten(images):
    now = await begin(images)
    assert await images.commit(found(now + HOUR, "a"))
    assert await images.commit(found(now, "b"))
    await images.note_purge("alice", "other")

    await images.forget_paths(HOUR, HOUR, 10)
    assert await images.commit(found(now - HOUR, "c")) is None
    assert await images.forget_paths(timedelta(0), timedelta(0), 1) == 1
    assert await images.commit(found(now - HOUR, "c"))
    await images.forget_paths(timedelta(0), timedelta(0), 10)
    assert (await images.look_up("alice", "other")).purged_at is None


@on_postgres
async def test_purge_without_the_keys_lock_waits_for_a_commit(images):
    async with images.database.transaction() as connection:
        assert await record_finding(images.database, connection, found(await begin(images), "a"))
        purging = asyncio.create_task(images.note_purge("alice", KEY))
        assert not (await asyncio.wait([purging], timeout=0.2))[0]
    await purging


async def test_a_withheld_file_hides_its_copy_and_keeps_it(images):
    copy = await add(images, "a", copy=fetched(await begin(images)))

    committed = await images.commit(replace(found(await begin(images)), is_withheld=True))

    assert (committed.holder.id, committed.holder.copy.is_hidden) == (copy.id, True)
    assert await images.sample_copies("alice", "", HOUR, 9) == []


async def add_under(images, key, **changes):
    image = Image.new(job(key=key, **changes).original, {}, Priority.NORMAL, datetime.now(UTC))
    return (await images.add(image, HOUR)).image


async def test_a_sample_has_only_plain_copies_that_were_shown_lately(images):
    now = await begin(images)
    copies = {"s/a": now, "s/b": now, "s/old": now - 2 * HOUR, "s/a\\query": now, "t/a": now, "s/purged": now}
    for key, checked_at in copies.items():
        last = await add_under(images, key, copy=fetched(checked_at))
    await images.mark_purged(last.id, COPY.purged(now))
    await add_under(images, "s/upload")

    assert sorted(each.key for each in await images.sample_copies("alice", "s/", HOUR, 9)) == ["s/a", "s/b"]
    assert len(await images.sample_copies("alice", "s/", HOUR, 1)) == 1
    assert await images.sample_copies("bob", "s/", HOUR, 9) == []

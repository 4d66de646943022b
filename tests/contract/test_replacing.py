"""Who gets a key: uploads, the copies of sources, and images that replace others."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime
from decimal import Decimal
from itertools import permutations

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.adapters.sql.images.keys.image_keys import finish_replacements
from common.adapters.sql.jobs.states import completing, failing
from common.domain.images.change import Change
from common.domain.images.image import IdempotencyKey, Image, OriginCopy, Priority, Usage
from common.domain.images.key_state import Awaits, Holds, Superseded
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import AskedBy, ImageStatus
from common.errors import KeyTaken, QuotaExceeded
from tests.contract.keyed_images import (
    COPY,
    KEY,
    LABELS,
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
    size_of,
)
from tests.support.rows.builders import job, rendition_of
from tests.support.rows.image_stores import FAILURE, HOUR, RESULT


def labels(image):
    return {name: getattr(image, name) for name in LABELS}


async def test_by_key_finds_the_owners_image_with_all_of_its_upload(images):
    focus = (Decimal("0.3"), Decimal(1))
    copy = await add(images, "a", copy=COPY, focus=focus, tags=("red",))
    found = await images.by_key("alice", KEY)
    assert (found.id, found.copy, found.focus, found.tags) == (copy.id, COPY, focus, ("red",))
    assert await images.by_key("bob", KEY) is None
    await images.mark_deleted(copy.id, None, HOUR)
    assert await images.by_key("alice", KEY) is None


async def test_mark_purged_keeps_the_version_and_leaves_uploads_alone(images):
    copy = await add(images, "a", copy=COPY)
    upload = await add(images, "a", owner="bob")
    later = OriginCopy(validator="", checked_at=COPY.checked_at + HOUR).purged(COPY.checked_at + 2 * HOUR)
    for each in (copy, upload):
        await images.mark_purged(each.id, later)
    found = await images.get(copy.id)
    assert (found.copy, found.version) == (later, copy.version)
    assert (await images.get(upload.id)).copy is None


@pytest.mark.parametrize(
    ("held_by", "asks"), [(None, False), (COPY, False), (None, True)], ids=["upload", "copy", "replacing"]
)
async def test_a_copy_yields_to_the_holder(images, held_by, asks):
    first = await add(images, "a", copy=held_by)
    second = new("b", copy=COPY)
    assert (await images.add(second, HOUR, asks_to_replace=asks)).image.id == first.id
    assert await images.get(second.id) is None


@pytest.mark.parametrize(
    ("content", "asks"), [("a", False), ("b", False), ("b", True)], ids=["same", "other", "replacing"]
)
async def test_an_upload_takes_a_copys_key_and_labels_once_it_is_readable(images, content, asks):
    copy = await add(images, "a", copy=COPY, **LABELS)
    await end(images, await add(images, "f", asks_to_replace=asks), well=False)
    upload = await add(images, content, asks_to_replace=asks)
    assert (upload.key, upload.replaces, await holder(images)) == (None, copy.id, copy.id)
    await end(images, upload)
    found = await images.by_key("alice", KEY)
    assert (found.id, labels(found), await deleted(images)) == (upload.id, LABELS, {copy.id})


async def test_an_upload_of_a_decoded_copys_bytes_wins_at_once(images):
    copy = await add(images, "a", copy=COPY, **LABELS)
    await images.lend_placeholders({copy.id: (True, replace(RESULT, color="#ff0000", thumbhash="abcd"))})
    outcome = await images.add(new("a"), HOUR)
    upload = outcome.image
    found = await images.by_key("alice", KEY)
    assert (upload.key, upload.replaces, upload.status) == (KEY, None, ImageStatus.COMPLETED)
    assert (found.id, labels(found)) == (upload.id, LABELS)
    assert [(each.id, each.deleted, each.version > copy.version) for each in outcome.displaced] == [
        (copy.id, True, True)
    ]
    assert await deleted(images) == {copy.id}


async def test_an_upload_that_waits_for_a_copys_key_counts_as_its_holder(images):
    await add(images, "a", copy=COPY)
    upload = await add(images, "b")
    assert (await add(images, "b")).id == upload.id
    with pytest.raises(KeyTaken):
        await add(images, "c")


@pytest.mark.parametrize("work", WORK)
async def test_withdrawing_deletes_only_a_copy_without_the_owners_work(images, work):
    copy = await add(images, "a", copy=COPY)
    await WORK[work](images, copy)
    assert await images.is_pinned(copy.id)
    assert not (await images.discard_copy(copy.id)).deleted
    found = await images.by_key("alice", KEY)
    assert found.copy == COPY.retired()


async def test_a_copy_is_found_while_it_waits_for_its_key(images):
    await add(images, "a", copy=COPY)
    image = await replacing(images, "b", copy=COPY)
    await add(images, "c")
    assert [each.id for each in await images.waiting_copies("alice", KEY)] == [image.id]
    assert await images.waiting_copies("bob", KEY) == []
    await end(images, image)
    assert await images.waiting_copies("alice", KEY) == []


async def test_withdrawing_leaves_an_upload_alone(images):
    upload = await add(images, "a")
    assert (await images.discard_copy(upload.id), await holder(images)) == (None, upload.id)


@pytest.mark.parametrize("work", WORK)
async def test_new_bytes_take_the_labels_and_leave_a_copy_that_is_in_use(images, work):
    old = await add(images, "a", copy=COPY)
    image = await replacing(images, "b", copy=COPY)
    await WORK[work](images, old)
    before = await images.get(old.id)
    await end(images, image)
    found = await images.by_key("alice", KEY)
    left = await images.get(old.id)
    assert (found.id, labels(found)) == (image.id, labels(before))
    assert (left and left.key_state) == (Superseded(KEY) if work in ("name", "issued link", "served link") else None)


async def test_a_copy_stays_if_the_upload_has_other_labels(images):
    copy = await add(images, "a", copy=COPY, **LABELS)
    await end(images, await add(images, "b", tags=("own",)))
    assert labels(await images.get(copy.id)) == LABELS


@on_postgres
@pytest.mark.parametrize("work", ["tags", "issued link", "served link"])
async def test_work_that_races_with_a_withdrawal_is_kept_or_refused(images, work):
    for number in range(6):
        copy = await add(images, "a", copy=COPY)
        racers = [WORK[work](images, copy), images.discard_copy(copy.id)]
        order = -1 if number % 2 else 1
        accepted, _ = (await asyncio.gather(*racers[::order]))[::order]
        assert bool(accepted) == bool(await images.mark_deleted(copy.id, None, HOUR))


async def test_a_refused_upload_leaves_the_copy(images):
    copy = await add(images, "a", copy=COPY)
    with pytest.raises(QuotaExceeded):
        await images.add(new("b"), HOUR, None, 1)
    assert (await holder(images), await deleted(images)) == (copy.id, set())


async def test_replacing_with_a_free_key_or_the_same_bytes_is_an_ordinary_upload(images):
    first = await replacing(images, "a")
    assert (first.key, first.replaces, first.status) == (KEY, None, ImageStatus.COMPLETED)
    assert (await images.get(first.id)).replaces is None
    assert (await replacing(images, "a")).id == first.id


async def test_a_replacement_without_renditions_waits_and_then_gets_the_key(images):
    old = await add(images, "a")
    image = await replacing(images, "b")
    for seen in (image, await images.get(image.id)):
        assert (seen.key, seen.replaces, seen.status) == (None, old.id, ImageStatus.UPLOADED)
        assert (seen.processing, seen.renditions, seen.completed_at) == ("none", (), None)
    held = await images.claim_next(HOUR)
    assert (held.id, await holder(images)) == (image.id, old.id)

    outcome = await images.complete(held.id, held.fence, RESULT)
    done = outcome.job
    affected = outcome.affected

    now = await images.get(image.id)
    before = await images.get(old.id)
    assert (done.original.key, done.rendition.result) == (KEY, None)
    assert done.original.own_version + done.rendition.version == now.version
    assert (now.key, now.replaces, now.status, now.renditions) == (KEY, old.id, ImageStatus.COMPLETED, ())
    assert (before.key, before.version, affected) == (None, old.version + 1, [before])


@pytest.mark.parametrize("last", [0, 1])
async def test_the_key_passes_with_the_last_rendition_of_the_upload(images, last):
    old = await add(images, "a")
    image = await replacing(images, "b", *TWO)
    await images.add_rendition(rendition_of(image, "resize:30", asked_by=AskedBy.LINK), None, HOUR, 10)
    await end(images, image.renditions[1 - last])
    assert await holder(images) == old.id
    await end(images, image.renditions[last])
    assert await holder(images) == image.id


async def test_replaced_images_record_their_former_key(images):
    first = await add(images, "a")
    overtaken = await replacing(images, "b")
    last = await replacing(images, "c")
    for each in (last, overtaken):
        await end(images, each)
    states = [(await images.get(each.id)).key_state for each in (first, overtaken, last)]
    assert states == [Superseded(KEY), Superseded(KEY), Holds(KEY)]


async def test_a_late_worker_passes_no_key_on(images):
    old = await add(images, "a")
    image = await replacing(images, "b")
    held = await images.claim(image.id, HOUR)
    assert await images.complete(held.id, held.fence - 1, RESULT) is None
    await images.mark_deleted(image.id, None, HOUR)
    assert await images.complete(held.id, held.fence, RESULT) is None
    assert await holder(images) == old.id


@pytest.mark.parametrize("own", [{}, {"tags": ("new",)}, {"metadata": {"b": 2}}], ids=["nothing", "tags", "metadata"])
async def test_a_replacement_inherits_the_labels_that_it_lacks(images, own):
    old = await add(images, "a", metadata={"a": 1})
    image = await replacing(images, "b", **own)
    await images.change(old.id, None, Change(labels={"tags": ("old",)}))
    await end(images, image)
    found = await images.get(image.id)
    assert {"tags": found.tags, "metadata": found.metadata} == {"tags": ("old",), "metadata": {"a": 1}} | own
    assert image.id in [
        each.id for each in await images.page(ListFilter(owner="alice", tags=found.tags), before=None, limit=9)
    ]


@pytest.mark.parametrize("is_overtaken", [False, True])
async def test_a_failed_replacement_changes_nothing_until_it_is_retried(images, is_overtaken):
    old = await add(images, "a")
    image = await replacing(images, "b")
    assert (await end(images, image, well=False))[1] == []
    failed = await images.get(image.id)
    assert (failed.status, failed.failure, await holder(images)) == (ImageStatus.FAILED, FAILURE, old.id)
    winner = image
    if is_overtaken:
        await end(images, winner := await replacing(images, "c"))
    await images.retry_failed(image.id)
    await end(images, image)
    assert await holder(images) == winner.id


@pytest.mark.parametrize("copy", [None, COPY], ids=["uploads", "copies"])
async def test_the_one_accepted_or_fetched_last_ends_with_the_key(images, copy):
    await add(images, "f", copy=copy)
    for number, order in enumerate(permutations(range(3))):
        # The gateways' clocks disagree.
        fetches = [
            copy and replace(copy, checked_at=copy.checked_at + (3 * number + each) * HOUR) for each in (3, 2, 1)
        ]
        made = [new(f"{number}{letter}", copy=each) for letter, each in zip("abc", fetches, strict=True)][::-1]
        for each in made:
            await images.add(each, HOUR, asks_to_replace=True)
        for place in order:
            await end(images, made[place])
        assert await holder(images) == made[-1].id
        left = [each.id for each in made if await images.get(each.id)]
        assert left == [each.id for each in (made[-1:] if copy else made)]


async def test_sending_the_holders_bytes_again_overtakes_a_replacement(images):
    old = await add(images, "a")
    image = await replacing(images, "b")
    await replacing(images, "a")
    await end(images, image)
    assert await holder(images) == old.id


@pytest.mark.parametrize(
    ("mine", "meanwhile", "gets_key"),
    [(None, None, True), (None, {}, False), (None, {"copy": COPY}, True), (COPY, None, True), (COPY, {}, False)],
    ids=["free", "later upload", "later copy", "copy, free", "copy, upload"],
)
async def test_after_the_holder_was_deleted(images, mine, meanwhile, gets_key):
    old = await add(images, "a", copy=mine)
    image = await replacing(images, "b", copy=mine)
    await images.mark_deleted(old.id, None, HOUR)
    other = None if meanwhile is None else await add(images, "c", **meanwhile)
    await end(images, image)
    winner, loser = (image, other) if gets_key else (other, image)
    assert await holder(images) == winner.id
    assert await deleted(images) == ({loser.id} if loser and loser.copy else set())


@pytest.mark.parametrize("well", [True, False])
async def test_of_a_copy_and_its_replacement_one_stays(images, well):
    old = await add(images, "a", copy=COPY)
    image = await replacing(images, "b", copy=COPY)
    ended, affected = await end(images, image, well=well)
    await images.finish(ended.id, ended.fence)
    stays, goes = (image, old) if well else (old, image)
    assert (await holder(images), await deleted(images)) == (stays.id, {goes.id})
    assert [(each.id, each.deleted) for each in affected] == [(goes.id, True)]


async def test_a_second_copy_of_the_same_bytes_keeps_the_first(images):
    await add(images, "a", copy=COPY)
    fetches = [replace(COPY, checked_at=COPY.checked_at + each * HOUR) for each in (1, 2, 3)]
    first, between, second = [
        await replacing(images, content, copy=each) for content, each in zip("bcb", fetches, strict=True)
    ]
    for each in (first, second, between):
        await end(images, each)
    assert await holder(images) == first.id


async def test_idempotency_keys_find_their_images_after_the_key_has_passed(images):
    first, second = (IdempotencyKey(text=text, fingerprint=text) for text in "12")
    old = (await images.add(new("a"), HOUR, first)).image
    image = (await images.add(new("b"), HOUR, second, asks_to_replace=True)).image
    assert (await images.add(new("b"), HOUR, second, asks_to_replace=True)).image.id == image.id
    await end(images, image)
    assert (await images.add(new("a"), HOUR, first)).image.id == old.id


async def test_a_copy_has_no_quota_and_takes_none(images):
    copy = (await images.add(new("a", *TWO, copy=COPY), HOUR, None, 1)).image
    await end(images, copy)
    assert await images.usage("alice") == Usage(images=1, stored_bytes=0)
    await images.add_rendition(
        rendition_of(copy, "resize:30", asked_by=AskedBy.NAME, expected_bytes=7), "own", HOUR, 10
    )
    assert (await images.usage("alice")).stored_bytes == 7


@on_sql
async def test_a_replacement_has_the_usual_events(images):
    old = await add(images, "a", copy=COPY)
    good = await replacing(images, "b", copy=COPY)
    bad = await replacing(images, "c", copy=COPY)
    await end(images, good)
    await end(images, bad, well=False)
    rows = await images.execute(select(EVENTS.c.image_id, EVENTS.c.type))
    types = {
        old.id: ("completed", "deleted", "invalidated"),
        good.id: ("completed",),
        bad.id: ("failed", "deleted", "invalidated"),
    }
    assert sorted(map(tuple, rows)) == sorted(
        (each, f"image.{kind}") for each, kinds in types.items() for kind in kinds
    )


@on_sql
async def test_replacements_that_an_earlier_release_has_ended_are_finished(images):
    old = await add(images, "a")
    good, _, bad = [await replacing(images, content, "resize:10") for content in "bcd"]
    await add(images, "a", owner="bob", copy=COPY)
    bad_copy = await replacing(images, "b", owner="bob", copy=COPY)
    # Its workers run these statements and nothing else.
    columns = {"result_key": "a/1", "result_size_bytes": 1}
    await images.execute(completing(images.database), {"job_id": good.id, "of_fence": 0} | columns)
    for each in (bad, bad_copy):
        await images.execute(failing(images.database, each.id, 0, FAILURE, HOUR, None))

    await finish_replacements(images.database)

    assert (await holder(images), await deleted(images)) == (good.id, {bad_copy.id})
    states = [(await images.upload(each.id)).key_state for each in (old, good, bad)]
    assert states == [Superseded(KEY), Holds(KEY), Awaits(KEY)]


@on_postgres
async def test_concurrent_first_requests_and_an_upload_leave_the_upload(images):
    for number in range(5):
        made = [new(f"{each}", copy=None if each == number else COPY, key=f"{number}") for each in range(8)]
        await asyncio.gather(*(images.add(each, HOUR) for each in made))
        if (await images.get(made[number].id)).is_waiting:
            await end(images, made[number])
        assert (await images.by_key("alice", f"{number}")).id == made[number].id
    assert (await images.usage("alice")).images == 5


@on_postgres
@pytest.mark.parametrize("copy", [None, COPY], ids=["uploads", "copies"])
async def test_concurrent_completions_leave_the_last_and_the_key_is_never_free(images, copy):
    await add(images, "f", copy=copy)
    fetches = [copy and replace(copy, checked_at=copy.checked_at + number * HOUR) for number in range(6)]
    made = [await replacing(images, f"{number}", *TWO, copy=each) for number, each in enumerate(fetches)]
    ending = asyncio.gather(*(end(images, each) for image in reversed(made) for each in image.renditions))
    while not ending.done():
        assert await images.by_key("alice", KEY) is not None
    await ending
    assert await holder(images) == made[-1].id
    assert (await images.usage("alice")).images == (1 if copy else 7)


@on_postgres
async def test_a_completion_races_with_deletion_uploads_and_new_sizes(images):
    for number in range(8):
        old = await add(images, "a", *TWO, copy=COPY)
        image = await replacing(images, "b", copy=COPY)
        upload = new("c")
        racers = [
            end(images, image),
            images.add(upload, HOUR, None, 10**9),
            images.mark_deleted(old.id, None, HOUR),
            images.add_rendition(size_of(old), None, HOUR, 10, 10**9),
        ]
        await asyncio.gather(*racers[number % 4 :], *racers[: number % 4])
        if (await images.get(upload.id)).is_waiting:
            await end(images, upload)
        assert (await holder(images), (await images.usage("alice")).images) == (upload.id, 1)
        await images.mark_deleted(upload.id, None, HOUR)


async def test_versions_of_a_key(images):
    trashed = await add(images, "a")
    await images.change(trashed.id, None, Change(trashed=True))
    earlier = await add(images, "b")
    await end(images, await replacing(images, "c"))
    waiting = await replacing(images, "d")
    await add(images, "e", owner="bob")
    await replacing(images, "f", owner="bob")

    async def versions(limit=10, **how):
        return [each.id for each in await images.versions("alice", KEY, limit, **how)]

    assert await versions(trashed=False) == [waiting.id, earlier.id]
    await images.change(earlier.id, None, Change(trashed=True))
    assert await versions(trashed=False) == [waiting.id]
    assert await versions(trashed=True) == [waiting.id, earlier.id, trashed.id]
    await images.mark_deleted(waiting.id, None, HOUR)
    assert await versions(1, trashed=True) == [earlier.id]


async def test_bytes_under_a_prefix(images):
    for owner, key, size_bytes in (
        ("alice", "a/1", 5),
        ("alice", "a/b/2", 100),
        ("alice", "ab", 1000),
        ("bob", "a/1", 1000),
    ):
        upload = job(owner=owner, key=key, size_bytes=size_bytes).original
        await images.add(Image.new(upload, {}, Priority.NORMAL, datetime.now(UTC)), HOUR)
    assert (await images.bytes_under("alice", "a/", 10), await images.bytes_under("alice", "b/", 10)) == (110, 0)

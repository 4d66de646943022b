"""Embedded facts in the database: recording them, the files that wait, and the lists that go by them."""

import random
from dataclasses import replace
from datetime import date, timedelta
from uuid import UUID

import pytest

from common.adapters.sql.images.listing import rare_images, search_index, taken
from common.domain.images.change import Change
from common.domain.images.embedded import NOTHING_EMBEDDED, Embedded, Position, Thoroughness
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.due_work import DueWork
from tests.contract.keyed_images import COPY, add
from tests.contract.labelled_images import IMAGES, listed
from tests.support.api.gateway import ALICE
from tests.support.files.credited_files import exif, saved
from tests.support.rows.image_stores import HOUR, RESULT
from tests.support.worlds.fakes import FakeRenderer
from worker.renders.render_slots import RenderSlots
from worker.upkeep.read_embedded import EmbeddedReader

FACTS = Embedded(
    title="Harbour",
    headline="Fleet returns",
    caption='Boats & "nets"\nin Łódź',
    keywords=("sea", "night sky"),
    creator="Zoë 山田",
    credit="Agency",
    copyright="© 100%",
    place="Bergen, Norway",
    camera="Nikon Z 9",
    position=Position(-60.3971, 0.0),
    taken_at="2024-05-01T06:03:22+02:00",
    thoroughness=Thoroughness.FULL,
)
WITHOUT_POSITION = FACTS.as_read(with_position=False)


async def with_facts(images, embedded, **fields):
    image = await add(images, "1", "resize:10", **{"key": None} | fields)
    await images.record_embedded({image.id: embedded})
    return image.id


@pytest.mark.parametrize(
    "embedded",
    [FACTS, NOTHING_EMBEDDED, Embedded(keywords=("a",)), Embedded(place="Oslo"), Embedded(taken_at="1969-07-20")],
)
async def test_facts_are_recorded_once_with_a_new_version(images, embedded):
    first, second = [await add(images, "1", "resize:10", key=None) for _ in range(2)]
    claimed = await images.claim(first.id, HOUR)
    assert claimed.reads_embedded

    assert await images.record_embedded({first.id: embedded}) == [first.id]
    assert await images.record_embedded({first.id: Embedded(title="other"), second.id: embedded}) == [second.id]

    ended = await images.complete(claimed.id, claimed.fence, RESULT)
    assert ended.job.image.embedded == embedded
    assert not ended.job.reads_embedded
    stored = await images.get(second.id)
    assert (stored.embedded, stored.version) == (embedded, second.version + 1)


async def test_only_a_file_that_nothing_renders_waits_to_be_read(images):
    await add(images, "1", "resize:10", key=None)
    await add(images, "2", key=None, embedded=NOTHING_EMBEDDED)
    await add(images, "3", copy=COPY)
    assert DueWork.FILES not in await images.due_work()
    waiting = await add(images, "4", key=None)

    assert DueWork.FILES in await images.due_work()
    assert [each.raw_object for each in await images.take_due_readings(10, timedelta(0))] == [waiting.raw_object]
    assert [each.raw_object for each in await images.take_due_readings(10, HOUR)] == [waiting.raw_object]
    assert await images.take_due_readings(10, HOUR) == []
    assert DueWork.FILES not in await images.due_work()
    assert await images.awaiting_reading([waiting.id]) == {waiting.id}


async def test_a_request_ends_with_its_facts_its_image_or_giving_up(images):
    ids = [(await add(images, "1", "resize:10", key=None)).id for _ in range(4)]
    await images.request_readings(ids, Thoroughness.FULL)

    await images.record_embedded({ids[0]: FACTS})
    await images.mark_deleted(ids[1], None, HOUR)
    await images.give_up_reading(ids[2])

    assert await images.awaiting_reading(ids) == {ids[3]}
    assert [each.id for each in await images.take_due_readings(10, HOUR)] == [ids[3]]
    await images.request_readings(ids, Thoroughness.FULL)
    assert [each.id for each in await images.take_due_readings(10, HOUR)] == [ids[2]]


async def test_only_a_more_thorough_reading_is_requested_and_replaces_the_facts(images):
    readings = [Embedded(caption="OLYMPUS DIGITAL CAMERA"), WITHOUT_POSITION, FACTS]
    outdated, without_position, full = ids = [await with_facts(images, each) for each in readings]
    before = await images.get(outdated)

    await images.request_readings(ids, Thoroughness.WITHOUT_POSITION)
    assert await images.awaiting_reading(ids) == {outdated}
    assert await images.record_embedded(dict.fromkeys(ids, WITHOUT_POSITION)) == [outdated]
    after = await images.get(outdated)
    assert (after.embedded, after.version) == (WITHOUT_POSITION, before.version + 1)
    assert (await images.get(full)).embedded == FACTS

    await images.request_readings(ids, Thoroughness.FULL)
    assert await images.awaiting_reading(ids) == {outdated, without_position}


async def test_a_second_reading_changes_what_a_search_finds(world):
    image_id = await with_facts(world.images, Embedded(caption="OLYMPUS DIGITAL CAMERA"))
    assert await listed(world, q="olympus") == [image_id]

    await world.images.record_embedded({image_id: FACTS})

    assert (await listed(world, q="olympus"), await listed(world, q="harbour")) == ([], [image_id])


async def test_a_request_ends_if_the_workers_read_no_position(world):
    image = (await world.upload(content=saved("JPEG", exif=exif()))).json()
    image_id = UUID(image["id"])
    await world.images.record_embedded({image_id: WITHOUT_POSITION})
    await world.images.request_readings([image_id], Thoroughness.FULL)

    await EmbeddedReader(world.ports, FakeRenderer(), RenderSlots(1)).read_due_files()

    assert not await world.images.awaiting_reading([image_id])
    assert (await world.images.get(image_id)).embedded == WITHOUT_POSITION


async def test_a_position_goes_with_the_original_also_if_it_is_being_read(images):
    read, being_read = ids = [await with_facts(images, each) for each in (FACTS, Embedded())]
    for image_id in ids:
        claimed = await images.claim(image_id, HOUR)
        await images.complete(claimed.id, claimed.fence, RESULT)

    deleted = await images.delete_originals(ids)
    await images.record_embedded({being_read: FACTS})

    for image_id in ids:
        assert (await images.get(image_id)).embedded == replace(FACTS, position=None)
    for deletion in deleted.deletions:
        await images.remove(deletion.id)
    await images.restore_original(read, None)
    await images.request_readings(ids, Thoroughness.FULL)
    assert await images.awaiting_reading(ids) == {read}


async def test_a_search_finds_each_text_and_nothing_across_two(world):
    one = await with_facts(world.images, FACTS)
    await with_facts(world.images, FACTS, owner="bob")
    await with_facts(world.images, NOTHING_EMBEDDED)

    for q in ("harbour", '"nets"', "lodz", "night sky", "zoe", "山田", "agency", "100%", "sea boats"):
        assert await listed(world, q=q) == [one], q
    for q in ("harbourboats", "seanight", "caption", "2024", "sea lake"):
        assert await listed(world, q=q) == [], q


async def test_days_and_the_order_go_by_the_local_time(world):
    times = ["2024-05-31T23:59:59-11:00", "", "2024-05-01", "2024-06-01T00:00:00+14:00", "2024-04-30T23:00:00", ""]
    may_end, undated, may_start, june, april, newer_undated = [
        await with_facts(world.images, Embedded(taken_at=each)) for each in times
    ]

    for limit in (1, 4, 5):
        assert await listed(world, order="taken", limit=limit) == [
            june,
            may_end,
            may_start,
            april,
            newer_undated,
            undated,
        ]
    may = {"taken_from": "2024-05-01", "taken_until": "2024-05-31", "limit": 1}
    assert await listed(world, order="taken", **may) == [may_end, may_start]
    assert await listed(world, **may) == [may_start, may_end]
    assert await listed(world, taken_until="2024-04-30") == [april]


async def test_wrong_days_and_cursors_of_another_order_are_refused(world):
    for _ in range(2):
        await with_facts(world.images, FACTS)
    cursor = (await world.http.get(IMAGES, params={"limit": 1}, headers=ALICE)).json()["next_cursor"]

    for query in (
        {"taken_from": "2024-05"},
        {"taken_until": "0"},
        {"taken_from": "2024-05-02", "taken_until": "2024-05-01"},
        {"order": "taken", "cursor": cursor},
        {"taken_from": "2024-05-01", "cursor": cursor},
    ):
        assert (await world.http.get(IMAGES, params=query, headers=ALICE)).status_code == 422, query


def matches(image, wanted):
    day = image.embedded.taken_at[:10]
    return (
        wanted.owner in (None, image.owner)
        and wanted.trashed == image.is_trashed
        and wanted.status in (None, image.status)
        and set(wanted.tags) <= set(image.tags)
        and image.own_key.startswith(wanted.key_prefix or "")
        and wanted.key in (None, image.own_key)
        and set(wanted.words) <= set(image.embedded.keywords)
        and (not wanted.taken_from or str(wanted.taken_from) <= day)
        and (not wanted.taken_until or "" < day <= str(wanted.taken_until))
    )


def random_filter(chance):
    choices = {
        "owner": ["alice", "bob"],
        "trashed": [True, False, False],
        "status": [ImageStatus.UPLOADED, ImageStatus.PROCESSING],
        "tags": [("red",), ("red", "big")],
        "key_prefix": ["a/", "a/1", "b"],
        "key": ["a/3", None, None],
        "words": [("boat",), ("boat", "lake"), ("early",), ("early",)],
        "taken_from": [date(2024, 5, 2), date(2024, 5, 4)],
        "taken_until": [date(2024, 5, 4)],
    }
    chosen = {name: chance.choice(values) for name, values in choices.items() if chance.random() < 0.25}
    return ListFilter(**chosen, by_taken=chance.random() < 0.8)


@pytest.mark.slow
@pytest.mark.parametrize("few", [3, 5000])
async def test_every_index_gives_the_same_pages(images, monkeypatch, few):
    monkeypatch.setattr(rare_images, "MAX_RARE_ROWS", few)
    monkeypatch.setattr(taken, "NEXT_IMAGES", few)
    monkeypatch.setattr(search_index, "SAMPLE", few)
    monkeypatch.setattr(search_index, "LONGER", 2)
    monkeypatch.setattr(search_index, "MAX_CANDIDATES", few)
    chance = random.Random(few)
    library = []
    for number in range(50):
        day = f"2024-05-0{chance.randint(1, 5)}"
        facts = Embedded(
            keywords=(*chance.sample(["boat", "lake", "hill"], 2), "early" if number < 20 else "late"),
            taken_at=chance.choice(["", day, f"{day}T10:00:00", f"{day}T23:00:00-05:00"]),
        )
        labels = {"key": f"{chance.choice('ab')}/{number}", "tags": tuple(chance.sample(["red", "big", "old"], 2))}
        image_id = await with_facts(images, facts, owner=chance.choice(["alice", "bob"]), **labels)
        if chance.random() < 0.3:
            await images.claim(image_id, HOUR)
        if chance.random() < 0.2:
            await images.change(image_id, None, Change(trashed=True))
        library.append(await images.get(image_id))

    for _ in range(80):
        wanted = random_filter(chance)
        expected = sorted(
            (image for image in library if matches(image, wanted)),
            key=lambda image, wanted=wanted: (image.embedded.taken_at if wanted.by_taken else "", image.id),
            reverse=True,
        )
        found = []
        position = {"before": None}
        while page := await images.page(wanted, limit=7, **position):
            found += page
            position = {"before": page[-1].id, "before_taken": page[-1].embedded.taken_at if wanted.by_taken else ""}
        assert [each.id for each in found] == [each.id for each in expected], wanted


async def test_a_tiff_that_was_read_before_is_requested_for_its_pages(images):
    tiff_id = await with_facts(images, FACTS, content_type="image/tiff")
    other_id = await with_facts(images, FACTS)
    before = await images.get(tiff_id)

    await images.request_readings([tiff_id, other_id], Thoroughness.FULL)
    assert await images.awaiting_reading([tiff_id, other_id]) == {tiff_id}
    await images.record_pages(tiff_id, 3)
    await images.record_pages(tiff_id, 4)
    await images.give_up_reading(tiff_id)
    await images.request_readings([tiff_id], Thoroughness.FULL)

    after = await images.get(tiff_id)
    assert (after.pages, after.embedded, after.version) == (3, FACTS, before.version + 1)
    assert not await images.awaiting_reading([tiff_id])

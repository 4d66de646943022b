"""What the stores promise of uploads with several renditions, of every adapter and the fake."""

import asyncio
from dataclasses import fields, replace
from decimal import Decimal

import pytest

from common.domain.ids import uuid7
from common.domain.images.image import Image, Original, Priority, Usage
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import AskedBy, ImageStatus, Rendition
from common.domain.jobs.job import Job, jobs_of
from common.errors import QuotaExceeded, TooManyRenditions
from tests.support.rows.builders import cause, image, image_of, rendition_of, several, with_rendition
from tests.support.rows.image_stores import FAILURE, HOUR, PAST, RESULT, added, completed, due, due_deletions
from tests.support.rows.stores import AllStores

UPLOADED, QUEUED, PROCESSING, COMPLETED, FAILED = ImageStatus


async def whole(images: AllStores, upload: Image | Job) -> Image:
    found = await images.get(upload.id)
    assert found is not None
    return found


async def claimed(images: AllStores, row: Image | Rendition) -> Job:
    held = await images.claim(row.id, HOUR)
    assert held is not None
    return held


async def test_an_upload_is_read_as_it_was_stored(images: AllStores) -> None:
    upload = several("resize:800", "resize:400", "resize:200")

    assert (await images.add(upload, HOUR)).image == upload

    assert await images.get(upload.id) == upload
    assert list(upload.named()) == ["a", "b", "c"]
    assert [row.processing for row in upload.renditions] == ["resize:800", "resize:400", "resize:200"]
    assert await images.page(ListFilter(owner="alice"), before=None, limit=10) == [upload]
    # a rendition is no upload
    further = jobs_of(upload)[1]
    assert await images.get(further.id) is None
    found = await images.job(further.id)
    assert (found.rendition, found.original.raw_object) == (further.rendition, upload.raw_object)
    assert await images.rendition(upload.id, "resize:200") == upload.renditions[2]
    assert await images.rendition(upload.id, "resize:800") == upload.renditions[0]
    assert await images.rendition(upload.id, "resize:1") is None


async def test_claiming_one_rendition_claims_all_waiting_ones(images: AllStores) -> None:
    upload = (await images.add(several("resize:1", "resize:2", "resize:3", "resize:4"), HOUR)).image
    final = await claimed(images, upload.renditions[3])
    await images.complete(final.id, final.fence, RESULT)
    first = await claimed(images, upload)

    others = await images.claim_others(first, HOUR)

    assert [row.id for row in others] == [upload.renditions[1].id, upload.renditions[2].id]
    assert {(row.rendition.status, row.fence, row.rendition.attempts) for row in others} == {(PROCESSING, 1, 1)}
    assert await images.claim_others(first, HOUR) == []
    assert await images.claim(others[0].id, HOUR) is None


async def test_the_message_of_one_counts_for_all_that_wait(images: AllStores) -> None:
    upload = (await images.add(several("resize:1", "resize:2", "resize:3"), PAST)).image
    held = await claimed(images, upload.renditions[2])
    retried = await images.requeue(held.id, held.fence, HOUR, cause("away"), outage=True)

    assert await images.mark_queued(upload.id, 0, HOUR) is not None

    assert [row.status for row in (await whole(images, upload)).renditions] == [QUEUED] * 3
    assert await due(images) == []
    # The third one has to wait for its next attempt.
    first = await images.claim_next(HOUR)
    assert first is not None
    assert first.id == upload.id
    assert [row.id for row in await images.claim_others(first, HOUR)] == [upload.renditions[1].id]
    assert retried == await images.job(held.id)


async def test_a_worker_that_is_faster_than_the_gateway_gets_all_as_well(images: AllStores) -> None:
    async def work(upload: Image) -> list[Job]:
        return await images.claim_others(await claimed(images, upload), HOUR)

    # The message arrives before the gateway has noted that it was sent.
    for _ in range(50):
        upload = (await images.add(several("resize:1", "resize:2", "resize:3"), HOUR)).image
        _, others = await asyncio.gather(images.mark_queued(upload.id, 0, HOUR), work(upload))
        assert [row.id for row in others] == [row.id for row in upload.renditions[1:]]


async def test_a_claim_that_was_not_used_costs_no_attempt(images: AllStores) -> None:
    upload = (await images.add(several("resize:1", "resize:2"), HOUR)).image
    [other] = await images.claim_others(await claimed(images, upload), HOUR)
    assert await images.release([replace(other, fence=other.fence + 1)]) == []

    (released,) = await images.release([with_rendition(other, id=uuid7()), other])

    assert (released.rendition.status, released.rendition.attempts, released.outages) == (QUEUED, 0, 0)
    assert [row.id for row in await due(images)] == [other.id]
    assert await images.release([other]) == []


async def test_others_are_claimed_by_one_worker(images: AllStores) -> None:
    upload = (await images.add(several("resize:1", "resize:2", "resize:3"), HOUR)).image
    rows = jobs_of(upload)

    taken = await asyncio.gather(*(images.claim_others(row, HOUR) for row in rows))

    ids = [row.id for some in taken for row in some]
    assert len(ids) == len(set(ids))
    assert {row.id for row in rows} >= set(ids)


@pytest.mark.parametrize(
    ("first", "second", "together"),
    [
        (UPLOADED, UPLOADED, UPLOADED),
        (PROCESSING, UPLOADED, PROCESSING),
        (COMPLETED, UPLOADED, PROCESSING),
        (FAILED, PROCESSING, PROCESSING),
        (COMPLETED, COMPLETED, COMPLETED),
        (COMPLETED, FAILED, FAILED),
        (FAILED, COMPLETED, FAILED),
    ],
)
async def test_the_status_is_that_of_all_together(
    images: AllStores, first: ImageStatus, second: ImageStatus, together: ImageStatus
) -> None:
    upload = (await images.add(several("resize:1", "resize:2"), HOUR)).image
    for row, status in zip(upload.renditions, (first, second), strict=True):
        if status is not UPLOADED:
            held = await claimed(images, row)
            if status is COMPLETED:
                await images.complete(held.id, held.fence, RESULT)
            elif status is FAILED:
                await images.fail(held.id, held.fence, FAILURE, HOUR)

    found = await whole(images, upload)

    assert found.status is together
    assert [row.status for row in found.renditions] == [first, second]
    assert found.failure == (FAILURE if together is FAILED else None)
    assert (found.completed_at is not None) == (together is COMPLETED)
    assert found.version > upload.version or together is UPLOADED
    for status in ImageStatus:
        assert await images.page(ListFilter(status=status), before=None, limit=5) == (
            [found] if status is together else []
        )
    failures = await images.failures(owner="alice", before=None, limit=5)
    assert len(failures) == (first, second).count(FAILED)


async def test_pages_by_status_have_no_gaps(images: AllStores) -> None:
    requested = [await completed(images, names={"a": "resize:800|grayscale"})]
    for _ in range(3):
        await images.add(several("resize:1", "resize:2"), HOUR)
        requested.insert(0, await completed(images))

    found = list[Image]()
    while some := await images.page(ListFilter(status=COMPLETED), before=found[-1].id if found else None, limit=2):
        found += some

    assert found == [image_of([job]) for job in requested]


@pytest.mark.parametrize("are_alike", [False, True])
async def test_a_page_of_very_many_renditions_ends_early(
    images: AllStores, are_alike: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("common.adapters.sql.images.listing.catalog.PAGE_ROWS", 10)
    names = dict.fromkeys("abc", "flip")
    uploads = [
        image(processing="flip", names=names) if are_alike else several("flip", "mirror", "resize:1") for _ in range(8)
    ]
    stored = [(await images.add(upload, HOUR)).image for upload in uploads][::-1]

    found = list[Image]()
    while some := await images.page(ListFilter(status=UPLOADED), before=found[-1].id if found else None, limit=8):
        assert len(some) <= 5
        found += some

    assert found == stored


async def test_a_rendition_is_added_once(images: AllStores) -> None:
    upload = await completed(images)
    requested = [rendition_of(upload, "resize:7", asked_by=AskedBy.NAME) for _ in range(8)]

    rows = await asyncio.gather(*(images.add_rendition(each, "thumb", HOUR, 10) for each in requested))

    assert len({row.id for row in rows if row}) == 1
    found = await whole(images, upload)
    assert found.named()["thumb"] == rows[0].rendition
    assert list(found.named()) == ["default", "thumb"]
    # the upload's own status stays
    assert (found.status, found.result) == (COMPLETED, RESULT)
    assert found.version > upload.rendition.version


async def test_a_name_may_get_another_meaning_and_the_earlier_rendition_stays(images: AllStores) -> None:
    upload = await added(images)
    first = await images.add_rendition(rendition_of(upload, "resize:7", asked_by=AskedBy.NAME), "thumb", HOUR, 10)
    second = await images.add_rendition(rendition_of(upload, "resize:8", asked_by=AskedBy.NAME), "thumb", HOUR, 10)

    assert (await whole(images, upload)).named()["thumb"] == second.rendition
    assert await images.rendition(upload.id, "resize:7") == first.rendition
    # The upload's own picture can have another name, too.
    own = await images.add_rendition(rendition_of(upload, upload.rendition.processing), "small", HOUR, 10)
    assert own is not None
    assert own.id == upload.id
    assert (await whole(images, upload)).named().keys() == {"default", "thumb", "small"}


async def test_a_links_rendition_has_no_name_until_it_gets_one(images: AllStores) -> None:
    upload = await added(images)
    linked = await images.add_rendition(rendition_of(upload, "resize:7", asked_by=AskedBy.LINK), None, HOUR, 10)
    assert linked is not None

    assert await images.rendition(upload.id, "resize:7") == linked.rendition
    before = await whole(images, upload)
    assert list(before.named()) == ["default"]

    await images.add_rendition(rendition_of(upload, "resize:7"), "thumb", HOUR, 10)
    assert (await whole(images, upload)).named()["thumb"].id == linked.id


async def test_an_image_has_as_many_names_as_it_may_have_renditions(images: AllStores) -> None:
    upload = await added(images)
    for name in ("b", "c", "default"):
        await images.add_rendition(rendition_of(upload, "resize:7", asked_by=AskedBy.NAME), name, HOUR, 3)

    with pytest.raises(TooManyRenditions):
        await images.add_rendition(rendition_of(upload, "resize:7"), "d", HOUR, 3)

    assert list((await whole(images, upload)).named()) == ["default", "b", "c"]


async def test_there_are_limits(images: AllStores) -> None:
    upload = (await images.add(several("resize:1", "resize:2", size_bytes=100), HOUR)).image

    with pytest.raises(TooManyRenditions):
        await images.add_rendition(rendition_of(upload, "resize:3"), None, HOUR, 2)
    with pytest.raises(QuotaExceeded):
        await images.add_rendition(rendition_of(upload, "resize:3", expected_bytes=51), None, HOUR, 9, 150)
    assert await images.add_rendition(rendition_of(upload, "resize:2"), None, HOUR, 2, 1) is not None
    assert (
        await images.add_rendition(rendition_of(upload, "resize:3", expected_bytes=50), None, HOUR, 9, 150) is not None
    )
    assert await images.usage("alice") == Usage(images=1, stored_bytes=150)
    with pytest.raises(QuotaExceeded):
        await images.add(image(size_bytes=1), HOUR, None, 150)


async def test_nothing_is_added_to_what_is_gone(images: AllStores) -> None:
    upload = (await images.add(several("resize:1", "resize:2"), HOUR)).image
    await images.mark_deleted(upload.id, "alice", HOUR)

    assert await images.add_rendition(rendition_of(upload, "resize:3"), "thumb", HOUR, 10) is None


async def test_all_is_deleted_together(images: AllStores) -> None:
    upload = (await images.add(several("resize:1", "resize:2"), HOUR)).image
    held = await claimed(images, upload.renditions[1])
    assert await images.mark_deleted(upload.renditions[1].id, "alice", HOUR) is None
    assert await images.mark_deleted(upload.id, "bob", HOUR) is None

    deleted = await images.mark_deleted(upload.id, "alice", PAST)

    assert deleted.image.deleted
    assert [each.is_image for each in deleted.deletions] == [True, False]
    assert [row.id for row in deleted.deletions] == [row.id for row in upload.renditions]
    assert await images.get(upload.id) is None
    assert await images.job(held.id) is None
    assert await images.rendition(upload.id, "resize:2") is None
    assert await images.complete(held.id, held.fence, RESULT) is None
    assert await images.usage("alice") == Usage(images=0, stored_bytes=0)
    assert {row.id for row in await due_deletions(images)} == {row.id for row in upload.renditions}


async def test_a_failed_rendition_is_retried_alone(images: AllStores) -> None:
    upload = (await images.add(several("resize:1", "resize:2", priority=Priority.LOW), HOUR)).image
    held = await claimed(images, upload.renditions[1])
    await images.fail(held.id, held.fence, FAILURE, HOUR)

    [retried] = await images.retry_failed(held.id)

    assert retried is not None
    assert [row.status for row in (await whole(images, upload)).renditions] == [UPLOADED, QUEUED]


async def test_a_rendition_may_come_from_a_gateway_whose_clock_is_behind(images: AllStores) -> None:
    earlier = image().id
    upload = (await images.add(image(), HOUR)).image

    await images.add_rendition(rendition_of(upload, "flip", id=earlier, asked_by=AskedBy.NAME), "flipped", HOUR, 10)

    assert [row.id for row in (await whole(images, upload)).renditions] == [upload.id, earlier]
    deleted = await images.mark_deleted(upload.id, None, HOUR)
    assert deleted.deletions[0].id == upload.id


async def test_failed_renditions_that_are_tried_again_at_once_do_not_get_past_a_quota(images: AllStores) -> None:
    upload = (await images.add(several("resize:1", "resize:2", "resize:3", size_bytes=100), HOUR)).image
    for row in upload.renditions:
        await images.fail(row.id, (await claimed(images, row)).fence, FAILURE, HOUR)
    requested = {name: rendition_of(upload, steps, expected_bytes=50) for name, steps in upload.names.items()}

    responses = await asyncio.gather(
        *(images.add_rendition(row, name, HOUR, 9, 150) for name, row in requested.items()), return_exceptions=True
    )

    assert sum(isinstance(response, QuotaExceeded) for response in responses) == 2
    assert [response.rendition.status for response in responses if isinstance(response, Job)] == [QUEUED]
    assert await images.usage("alice") == Usage(images=1, stored_bytes=150)


async def test_a_link_does_not_take_its_owners_rendition_out_of_its_queue(images: AllStores) -> None:
    upload = await added(images)
    own = rendition_of(upload, "flip")
    linked = rendition_of(upload, "mirror", asked_by=AskedBy.LINK, priority=Priority.HIGH)
    await images.complete(upload.id, (await claimed(images, upload)).fence, RESULT)
    for row in (own, linked):
        await images.add_rendition(row, None, HOUR, 10)
        await images.mark_queued(row.id, row.fence, HOUR)

    found = await images.claim_next(HOUR, own.lane)

    assert found is not None
    assert found.id == own.id
    assert [row.id for row in await images.claim_others(found, HOUR)] == [linked.id]


async def test_of_renditions_that_are_queued_at_the_same_moment_one_waits_for_its_owners_turn(
    images: AllStores,
) -> None:
    for _ in range(20):
        upload = (await images.add(several("resize:800", "resize:400", "resize:200"), HOUR)).image

        await asyncio.gather(*(images.mark_queued(row.id, row.fence, HOUR) for row in jobs_of(upload)))

        first = await images.claim_next(HOUR)
        assert first is not None
        assert len(await images.claim_others(first, HOUR)) == 2


@pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
async def test_only_the_first_job_carries_the_long_labels(images: AllStores) -> None:
    focus = (Decimal("0.25"), Decimal("0.5"))
    stored = (await images.add(several("flip", "mirror", tags=("a",), metadata={"b": "c"}, focus=focus), HOUR)).image

    first = await images.claim(stored.id, HOUR)
    [further] = await images.claim_others(first, HOUR)

    assert (first.original.tags, first.original.metadata, first.original.focus) == (("a",), {"b": "c"}, focus)
    assert further.original == Original(**{each.name: getattr(stored, each.name) for each in fields(Original)})

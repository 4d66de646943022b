"""What the stores promise of deletion, of every adapter and the fake.

From the mark on, nobody finds the row or writes to it.
"""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from common.domain.ids import uuid7
from common.domain.images.deletion import DeletedImage
from common.domain.images.image import Image
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.due_work import DueWork
from common.domain.jobs.job import Job
from tests.support.rows.builders import image_of
from tests.support.rows.image_stores import (
    EVERY_STATE,
    FENCED,
    HOUR,
    PAST,
    RESULT,
    Make,
    Write,
    added,
    completed,
    due,
    due_deletions,
    failed,
    in_every_state,
)
from tests.support.rows.stores import AllStores

ROUNDS = 12


async def marked(images: AllStores, row: Job) -> DeletedImage:
    return await images.mark_deleted(row.id, row.owner, PAST)


async def listed(images: AllStores) -> list[Image]:
    return list(await images.page(ListFilter(), before=None, limit=100))


@in_every_state
async def test_no_reader_finds_a_deleted_image(images: AllStores, make: Make) -> None:
    row = await make(images)
    other = await make(images)
    deleted = (await marked(images, row)).image
    # what is told of it is as it was, and a change that a reader sees
    assert (deleted.id, deleted.status, deleted.attempts, deleted.result) == (
        row.id,
        row.rendition.status,
        row.rendition.attempts,
        row.rendition.result,
    )
    assert (deleted.deleted, deleted.version) == (True, row.rendition.version + 1)
    assert deleted.updated_at >= row.rendition.updated_at
    assert await images.get(row.id) is None
    assert await listed(images) == [image_of([other])]


@in_every_state
async def test_a_deleted_row_is_due_as_such_and_no_longer_as_a_job(images: AllStores, make: Make) -> None:
    row = await make(images)
    await images.make_all_due()
    await images.mark_deleted(row.id, None, HOUR)
    assert await due_deletions(images) == []
    assert await images.make_all_due() == 1
    assert await due(images) == []
    [found] = await images.take_due_deletions(10, HOUR)
    assert (found.id, found.is_image) == (row.id, True)
    # and after the hold again, until it is removed
    assert await due_deletions(images) == []
    await images.make_all_due()
    assert [row.id for row in await due_deletions(images)] == [row.id]


async def test_jobs_are_not_taken_with_deletions(images: AllStores) -> None:
    job = await added(images, PAST)
    deleted = await marked(images, await added(images, PAST))
    assert await due(images) == [job]
    assert await due_deletions(images) == deleted.deletions


async def test_due_deletions_come_oldest_due_first_and_as_many_as_asked_for(images: AllStores) -> None:
    rows = [await added(images) for _ in range(3)]
    for hours, row in zip((1, 3, 2), rows, strict=True):
        await images.mark_deleted(row.id, None, PAST * hours)
    assert [row.id for row in await images.take_due_deletions(2, HOUR)] == [rows[1].id, rows[2].id]
    assert [row.id for row in await images.take_due_deletions(2, HOUR)] == [rows[0].id]


@in_every_state
async def test_nothing_is_written_to_a_deleted_row(images: AllStores, make: Make) -> None:
    row = await make(images)
    deleted = await marked(images, row)
    for name, write in FENCED.items():
        assert not await write(images, row, row.fence), name
    # a claim would succeed: the lease has ended
    assert await images.claim(row.id, HOUR) is None
    await images.finish(row.id, row.fence)
    assert await due_deletions(images) == deleted.deletions


async def test_a_deletion_lists_objects_only_if_an_attempt_may_have_left_one(images: AllStores) -> None:
    new = await added(images)
    done = await completed(images)
    lost = await failed(images)
    retried = await failed(images)
    await images.retry_failed(retried.id)
    await images.complete(retried.id, (await images.claim(retried.id, HOUR)).fence, RESULT)
    for row in (new, done, lost, retried):
        await marked(images, row)

    assert {each.id: (each.must_list, each.result_key) for each in await due_deletions(images)} == {
        new.id: (False, None),
        done.id: (False, RESULT.key),
        lost.id: (True, None),
        retried.id: (True, RESULT.key),
    }


async def test_a_due_deletion_is_due_work(images: AllStores) -> None:
    row = await completed(images)
    await images.mark_deleted(row.id, None, HOUR)
    assert await images.due_work() == set()
    await images.make_all_due()
    assert await images.due_work() == {DueWork.JOBS}


@in_every_state
async def test_nobody_deletes_what_is_anothers_or_unknown_or_deleted(images: AllStores, make: Make) -> None:
    row = await make(images, owner="alice")
    assert await images.mark_deleted(row.id, "bob", PAST) is None
    assert await images.mark_deleted(uuid7(), "alice", PAST) is None
    assert await images.mark_deleted(uuid7(), None, PAST) is None
    assert await images.job(row.id) == row
    assert await due_deletions(images) == []

    deleted = await marked(images, row)
    assert await images.mark_deleted(row.id, "alice", HOUR) is None
    assert await images.mark_deleted(row.id, None, HOUR) is None
    assert [found.id for found in await due_deletions(images)] == [deleted.image.id]


async def test_without_an_owner_anybodys_is_deleted(images: AllStores) -> None:
    row = await added(images, owner="alice")
    assert await images.mark_deleted(row.id, None, PAST)
    assert await images.get(row.id) is None


@in_every_state
async def test_only_what_is_marked_is_removed(images: AllStores, make: Make) -> None:
    row = await make(images)
    other = await make(images)
    await images.remove(row.id)
    await images.remove(uuid7())
    assert await images.job(row.id) == row

    await marked(images, row)
    await marked(images, other)
    for _ in range(2):
        await images.remove(row.id)
    assert [found.id for found in await due_deletions(images)] == [other.id]
    assert await images.mark_deleted(row.id, row.owner, PAST) is None


async def test_of_concurrent_deletions_one_succeeds(images: AllStores) -> None:
    row = await added(images)
    responses = await asyncio.gather(*(images.mark_deleted(row.id, "alice", PAST) for _ in range(20)))
    [deleted] = [response for response in responses if response]
    assert await due_deletions(images) == deleted.deletions


RACES: dict[str, tuple[ImageStatus, Write]] = {
    "claim": (ImageStatus.QUEUED, lambda images, row, _: images.claim(row.id, HOUR)),
    "mark_queued": (ImageStatus.UPLOADED, FENCED["mark_queued"]),
    **{name: (ImageStatus.PROCESSING, FENCED[name]) for name in ("renew", "complete", "requeue", "fail")},
}


@pytest.mark.slow
@pytest.mark.parametrize(("status", "write"), RACES.values(), ids=RACES.keys())
async def test_a_write_that_races_a_deletion_comes_before_it_or_not_at_all(
    images: AllStores, status: ImageStatus, write: Write
) -> None:
    rows = [await EVERY_STATE[status](images) for _ in range(ROUNDS)]

    async def race(row: Job, number: int) -> None:
        calls: list[Callable[[], Awaitable[object]]] = [
            lambda: write(images, row, row.fence),
            lambda: images.mark_deleted(row.id, row.owner, HOUR),
        ]
        order = (0, 1) if number % 2 else (1, 0)
        responses = dict(zip(order, await asyncio.gather(*(calls[place]() for place in order)), strict=True))
        deleted = responses[1].image
        assert await images.get(row.id) is None
        if isinstance(responses[0], Job):
            assert deleted.version == responses[0].rendition.version + 1
            assert (deleted.status, deleted.attempts) == (
                responses[0].rendition.status,
                responses[0].rendition.attempts,
            )
        elif not responses[0]:
            assert (deleted.status, deleted.attempts, deleted.version) == (
                row.rendition.status,
                row.rendition.attempts,
                row.rendition.version + 1,
            )

    await asyncio.gather(*(race(row, number) for number, row in enumerate(rows)))
    # then all are left to be removed
    await images.make_all_due()
    assert {row.id for row in await due_deletions(images)} == {row.id for row in rows}
    assert await due(images) == []


@pytest.mark.parametrize("make", [completed, failed])
async def test_finishing_during_a_deletion_keeps_the_deletion_due(images: AllStores, make: Make) -> None:
    rows = [await make(images) for _ in range(ROUNDS)]
    await asyncio.gather(
        *(images.finish(row.id, row.fence) for row in rows), *(images.mark_deleted(row.id, None, PAST) for row in rows)
    )
    assert {row.id for row in await due_deletions(images)} == {row.id for row in rows}


async def test_a_row_taken_for_dispatch_while_it_is_deleted_is_not_lost(images: AllStores) -> None:
    rows = [await added(images, PAST) for _ in range(ROUNDS)]
    await asyncio.gather(
        *(call for row in rows for call in (images.take_due(1, HOUR), images.mark_deleted(row.id, None, PAST)))
    )
    assert {row.id for row in await due_deletions(images)} == {row.id for row in rows}

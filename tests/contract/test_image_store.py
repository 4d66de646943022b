"""What the stores promise of an image's life, of every adapter and the fake."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import pytest

from common.domain.ids import uuid7
from common.domain.images.image import Priority
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import Job
from tests.support.rows.builders import cause, image
from tests.support.rows.image_stores import (
    ERROR,
    FAILURE,
    FENCED,
    HOUR,
    PAST,
    RESULT,
    added,
    claimed,
    completed,
    due,
    failed,
)
from tests.support.rows.stores import AllStores


async def test_what_was_added_is_read_back(images: AllStores) -> None:
    new = image(
        filename='Käse 🧀 "日本".jpg',
        owner="o'brien",
        priority=Priority.HIGH,
        traceparent="00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
        size_bytes=5_000_000_000,
        created_at=datetime(2026, 1, 2, 3, 4, 5, 678_901, tzinfo=UTC),
        updated_at=datetime(2026, 1, 2, 5, 4, 5, 100_000, tzinfo=timezone(timedelta(hours=2))),
    )
    await images.add(new, HOUR)
    read = await images.get(new.id)
    assert read == new
    assert read.created_at.tzinfo is not None


async def test_an_unknown_image_is_none(images: AllStores) -> None:
    await added(images)
    assert await images.get(uuid7()) is None


async def test_a_confirmed_upload_is_queued(images: AllStores) -> None:
    new = await added(images, PAST)
    queued = await images.mark_queued(new.id, 0, HOUR)
    assert queued is not None
    assert (queued.rendition.status, queued.rendition.version, queued.rendition.attempts) == (ImageStatus.QUEUED, 2, 0)
    assert await images.job(new.id) == queued
    assert await due(images) == []


async def test_a_message_sent_again_changes_nothing_that_a_reader_sees(images: AllStores) -> None:
    new = await added(images)
    queued = await images.mark_queued(new.id, 0, HOUR)
    assert await images.mark_queued(new.id, 0, PAST) == queued
    assert await due(images) == [queued]


async def test_queueing_is_too_late_once_a_worker_has_claimed(images: AllStores) -> None:
    held = await claimed(images)
    # what the gateway and the dispatcher know is from before the claim
    assert await images.mark_queued(held.id, 0, PAST) is None
    # and even the right number cannot take the row from the worker
    assert await images.mark_queued(held.id, held.fence, PAST) is None
    assert await images.job(held.id) == held
    assert await due(images) == []


@pytest.mark.parametrize("queued", [False, True])
async def test_a_claim_begins_an_attempt(images: AllStores, *, queued: bool) -> None:
    new = await added(images, PAST)
    if queued:
        await images.mark_queued(new.id, 0, PAST)
    held = await images.claim(new.id, HOUR)
    assert held is not None
    assert (held.rendition.status, held.fence, held.rendition.attempts, held.rendition.version) == (
        ImageStatus.PROCESSING,
        1,
        1,
        3 if queued else 2,
    )
    assert held.rendition.updated_at >= new.rendition.updated_at
    assert await images.job(new.id) == held
    assert await due(images) == []


async def test_a_lease_that_runs_cannot_be_claimed(images: AllStores) -> None:
    held = await claimed(images, HOUR)
    assert await images.claim(held.id, HOUR) is None
    assert await images.job(held.id) == held


@pytest.mark.parametrize("lease", [timedelta(0), PAST])
async def test_a_lease_that_has_ended_can_be_claimed(images: AllStores, lease: timedelta) -> None:
    held = await claimed(images, lease)
    again = await images.claim(held.id, HOUR)
    assert again is not None
    assert (again.rendition.attempts, again.rendition.version) == (
        held.rendition.attempts + 1,
        held.rendition.version + 1,
    )


async def test_what_is_gone_or_final_cannot_be_claimed(images: AllStores) -> None:
    assert await images.claim(uuid7(), HOUR) is None
    for final in (await completed(images), await failed(images, PAST)):
        assert await images.claim(final.id, HOUR) is None
        assert await images.job(final.id) == final


@pytest.mark.parametrize("lease_ended", [False, True])
async def test_of_concurrent_claims_one_wins(images: AllStores, *, lease_ended: bool) -> None:
    start = await claimed(images, PAST) if lease_ended else await added(images)
    responses = await asyncio.gather(*(images.claim(start.id, HOUR) for _ in range(24)))
    winners = [response for response in responses if response is not None]
    assert [winner.fence for winner in winners] == [start.fence + 1]
    assert await images.job(start.id) == winners[0]


async def test_a_renewed_lease_ends_later_and_no_reader_sees_it(images: AllStores) -> None:
    held = await claimed(images, PAST)
    assert await images.renew(held.id, held.fence, HOUR) is True
    assert await images.claim(held.id, HOUR) is None
    assert await images.job(held.id) == held


async def test_completion_is_final_and_leaves_nothing_due(images: AllStores) -> None:
    held = await claimed(images, PAST)
    done = (await images.complete(held.id, held.fence, RESULT)).job
    assert done is not None
    assert (done.rendition.status, done.rendition.result, done.rendition.failure, done.rendition.version) == (
        ImageStatus.COMPLETED,
        RESULT,
        None,
        held.rendition.version + 1,
    )
    assert done.rendition.completed_at is not None
    assert done.rendition.completed_at >= held.rendition.updated_at
    assert await images.job(held.id) == done
    assert await images.make_all_due() == 0


@pytest.mark.parametrize("outage", [False, True])
async def test_a_retry_waits_for_its_delay(images: AllStores, *, outage: bool) -> None:
    held = await claimed(images, PAST)
    queued = await images.requeue(held.id, held.fence, HOUR, cause(ERROR), outage=outage)
    assert queued is not None
    assert (queued.rendition.status, queued.rendition.attempts, queued.outages) == (ImageStatus.QUEUED, 1, int(outage))
    assert queued.rendition.version == held.rendition.version + 1
    assert await images.job(held.id) == queued
    assert await due(images) == []
    # a second message does not make it come earlier
    assert await images.claim(held.id, HOUR) is None


async def test_a_retry_can_be_claimed_from_when_the_dispatcher_has_taken_it(images: AllStores) -> None:
    held = await claimed(images, PAST)
    assert await images.requeue(held.id, held.fence, PAST, cause(ERROR), outage=False) is not None
    assert [row.id for row in await images.take_due(1, HOUR)] == [held.id]
    # its message may be there before the row says so
    again = await images.claim(held.id, HOUR)
    assert again is not None
    assert again.rendition.attempts == 2


async def test_outages_are_counted_beside_attempts(images: AllStores) -> None:
    new = await added(images)
    counted = []
    for outage in (True, False, True):
        held = await images.claim(new.id, HOUR)
        assert held is not None
        queued = await images.requeue(new.id, held.fence, PAST, cause(ERROR), outage=outage)
        assert queued is not None
        counted.append((queued.rendition.attempts, queued.outages))
    assert counted == [(1, 1), (2, 1), (3, 2)]


async def test_worker_crashes_are_counted_until_a_worker_reports_an_outcome(images: AllStores) -> None:
    # given leases that end: the dispatcher notices one of them, and the next worker another
    new = await added(images)
    assert await images.claim(new.id, PAST) is not None
    [queued] = await images.take_due(1, HOUR)
    assert await images.claim(new.id, PAST) is not None
    held = await images.claim(new.id, HOUR)
    assert held is not None

    told = await images.requeue(new.id, held.fence, PAST, cause(ERROR), outage=False)

    assert told is not None
    counted = [(each.rendition.attempts, each.outages, each.crashes) for each in (queued, held, told)]
    assert counted == [(1, 1, 1), (3, 2, 2), (3, 2, 0)]


async def test_a_failure_stays_due_until_it_is_finished(images: AllStores) -> None:
    lost = await failed(images, PAST)
    assert (lost.rendition.status, lost.rendition.failure, lost.rendition.result, lost.rendition.completed_at) == (
        ImageStatus.FAILED,
        FAILURE,
        None,
        None,
    )
    assert lost.rendition.version == 3
    assert await images.job(lost.id) == lost
    assert await due(images) == [lost]
    await images.finish(lost.id, lost.fence)
    assert await due(images) == []
    assert await images.make_all_due() == 0
    assert await images.job(lost.id) == lost


async def test_a_failure_is_not_due_before_its_grace(images: AllStores) -> None:
    lost = await failed(images, HOUR)
    assert await due(images) == []
    assert await images.make_all_due() == 1
    assert await due(images) == [lost]


async def test_finish_affects_only_final_rows(images: AllStores) -> None:
    new = await added(images, PAST)
    held = await claimed(images, PAST)
    for unfinished in (new, held):
        await images.finish(unfinished.id, unfinished.fence)
    await images.finish(uuid7(), 1)
    assert {row.id for row in await due(images)} == {new.id, held.id}


async def test_a_write_with_another_fence_changes_nothing(images: AllStores) -> None:
    first = await claimed(images, PAST)
    held = await images.claim(first.id, HOUR)
    assert held is not None
    for name, write in FENCED.items():
        for off_by in (-1, 1):
            assert not await write(images, held, held.fence + off_by), name
            assert await images.job(held.id) == held, name
            assert await due(images) == [], name


@pytest.mark.parametrize("make", [completed, failed])
async def test_a_final_row_is_not_written(images: AllStores, make: Callable[[AllStores], Awaitable[Job]]) -> None:
    final = await make(images)
    for name, write in FENCED.items():
        assert not await write(images, final, final.fence), name
        assert await images.job(final.id) == final, name
        assert await due(images) == [], name


async def test_a_row_that_is_gone_is_not_written(images: AllStores) -> None:
    for name, write in FENCED.items():
        assert not await write(images, image(), 0), name
        assert await images.make_all_due() == 0, name


@pytest.mark.parametrize("name", ["renew", "complete", "requeue", "fail"])
async def test_a_worker_presumed_dead_may_write_until_another_claims(images: AllStores, name: str) -> None:
    held = await claimed(images, PAST)
    [queued] = await images.take_due(1, HOUR)
    assert (queued.rendition.status, queued.rendition.attempts) == (ImageStatus.QUEUED, held.rendition.attempts)
    assert await FENCED[name](images, held, held.fence)


async def test_a_retry_of_what_is_queued_already_changes_nothing_that_a_reader_sees(images: AllStores) -> None:
    held = await claimed(images, PAST)
    [queued] = await images.take_due(1, HOUR)
    again = await images.requeue(held.id, held.fence, PAST, cause(ERROR), outage=True)
    assert again is not None
    assert (again.rendition.version, again.rendition.updated_at, again.outages) == (
        queued.rendition.version,
        queued.rendition.updated_at,
        1,
    )


async def test_the_most_overdue_jobs_are_taken_first_up_to_the_limit(images: AllStores) -> None:
    await added(images, HOUR)
    # given that neither the order of adding nor that of the ids is the order of what is due
    third, second, first = [await added(images, -timedelta(minutes=minutes)) for minutes in (1, 2, 3)]
    assert await images.take_due(2, HOUR) == [second, first]
    assert await images.take_due(2, HOUR) == [third]
    assert await images.take_due(2, HOUR) == []


async def test_what_is_due_can_be_taken_owner_by_owner(images: AllStores) -> None:
    await added(images, HOUR, owner="bob")
    of_dave, first, _, of_carol = [
        await added(images, PAST, owner=owner) for owner in ("dave", "alice", "alice", "carol")
    ]
    assert await images.take_due(1, HOUR, after_owner="") == [first]
    assert await images.take_due(5, HOUR, after_owner="alice") == [of_carol]
    assert await images.take_due(5, HOUR, after_owner="carol") == [of_dave]
    assert await images.take_due(5, HOUR, after_owner="dave") == []


async def test_a_row_taken_is_due_again_after_the_hold(images: AllStores) -> None:
    new = await added(images, PAST)
    assert await images.take_due(1, -timedelta(minutes=1)) == [new]
    assert await images.take_due(1, HOUR) == [new]
    assert await images.take_due(1, HOUR) == []


async def test_taking_makes_only_ended_leases_queued(images: AllStores) -> None:
    uploaded = await added(images, PAST)
    queued = await images.mark_queued((await added(images)).id, 0, PAST)
    lost = await failed(images, PAST)
    held = await claimed(images, PAST)
    taken = {row.id: row for row in await images.take_due(10, HOUR)}
    requeued = taken.pop(held.id)
    assert list(taken.values()) == [uploaded, queued, lost]
    assert (requeued.rendition.status, requeued.rendition.attempts, requeued.rendition.version) == (
        ImageStatus.QUEUED,
        1,
        held.rendition.version + 1,
    )
    assert requeued.rendition.updated_at >= held.rendition.updated_at
    assert await images.job(held.id) == requeued


async def test_concurrent_callers_never_take_the_same_row(images: AllStores) -> None:
    everything = [(await added(images, PAST)).id for _ in range(60)]
    taken: list[Any] = []
    async with asyncio.timeout(60):
        while len(taken) < len(everything):
            for batch in await asyncio.gather(*(images.take_due(7, HOUR) for _ in range(6))):
                assert len(batch) <= 7
                taken += [row.id for row in batch]
    assert sorted(taken) == everything


async def test_every_unfinished_job_can_be_made_due(images: AllStores) -> None:
    done = await completed(images)
    new = await added(images)
    held = await claimed(images)
    lost = await failed(images)
    assert await due(images) == []
    assert await images.make_all_due() == 3
    assert {row.id for row in await due(images)} == {new.id, held.id, lost.id}
    assert await images.job(done.id) == done


async def test_every_visible_change_has_the_next_version_and_its_time(images: AllStores) -> None:
    new = await added(images)
    seen = [
        new,
        await images.mark_queued(new.id, 0, HOUR),
        await images.claim(new.id, PAST),
        *await images.take_due(1, HOUR),
    ]
    seen += [await images.claim(new.id, HOUR), await images.requeue(new.id, 2, PAST, cause(ERROR), outage=False)]
    seen += [await images.claim(new.id, HOUR), (await images.complete(new.id, 3, RESULT)).job]
    assert [(row.rendition.status.value, row.rendition.version) for row in seen if row] == [
        ("uploaded", 1),
        ("queued", 2),
        ("processing", 3),
        ("queued", 4),
        ("processing", 5),
        ("queued", 6),
        ("processing", 7),
        ("completed", 8),
    ]
    updates = [row.rendition.updated_at for row in seen if row]
    assert updates == sorted(set(updates))


async def test_many_at_once_do_not_hinder_each_other(images: AllStores) -> None:
    async def life() -> Job | None:
        held = await claimed(images)
        await images.renew(held.id, held.fence, HOUR)
        await images.get(held.id)
        return (await images.complete(held.id, held.fence, RESULT)).job

    lives = await asyncio.gather(*(life() for _ in range(40)))
    assert all(done is not None and done.rendition.status is ImageStatus.COMPLETED for done in lives)


async def test_a_migrated_store_is_ready(images: AllStores) -> None:
    await images.check()


async def test_an_image_without_a_message_is_claimed_for_its_own_alone(images: AllStores) -> None:
    # given: the dispatcher has taken it, and is about to send its message
    taken = await added(images, PAST, priority=Priority.LOW)
    assert await images.take_due(1, HOUR) == [await images.job(taken.id)]
    # when
    assert await images.requeue(taken.id, 0, PAST, cause(ERROR), outage=True) is not None
    assert len(await images.take_due(1, HOUR)) == 1
    # then
    assert await images.claim_next(HOUR) is None
    claimed = await images.claim(taken.id, HOUR)
    assert claimed is not None
    assert claimed.id == taken.id

"""What the stores promise of attempts' errors and of images that are sent again, of every adapter and the fake."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from common.domain.ids import uuid7
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import LEASE_ENDED, AttemptError, Job
from tests.support.rows.builders import cause
from tests.support.rows.image_stores import (
    ERROR,
    EVERY_STATE,
    FAILURE,
    FENCED,
    HOUR,
    PAST,
    RESULT,
    Make,
    Write,
    added,
    claimed,
    completed,
    due,
    due_deletions,
    failed,
)
from tests.support.rows.stores import AllStores

AT_ONCE = 20
# Between this process's clock and a database's on the same machine.
ABOUT = timedelta(minutes=1)


def errors(row: Job | None) -> tuple[str | None, str | None]:
    assert row is not None
    first, last = (error.detail if error is not None else None for error in (row.first_error, row.last_error))
    return first, last


async def again(images: AllStores, row: Job) -> Job:
    held = await images.claim(row.id, HOUR)
    assert held is not None
    return held


async def failed_after_outages(images: AllStores) -> Job:
    """Two outages, and then a picture that cannot be read."""
    held = await claimed(images)
    for error in ("The first.", "The second."):
        queued = await images.requeue(held.id, held.fence, PAST, cause(error), outage=True)
        assert queued is not None
        held = await again(images, queued)
    lost = (await images.fail(held.id, held.fence, FAILURE, HOUR, "The third.")).job
    assert lost is not None
    return lost


# ---- errors


async def test_a_new_image_has_no_errors(images: AllStores) -> None:
    new = await added(images)
    assert errors(await again(images, new)) == (None, None)
    assert errors(await completed(images)) == (None, None)


@pytest.mark.parametrize("outage", [False, True])
async def test_a_retry_remembers_the_first_error_and_the_last(images: AllStores, *, outage: bool) -> None:
    held = await claimed(images)
    seen: list[AttemptError] = []
    for number, error in enumerate(("The first.", "The second.", "The third."), 1):
        queued = await images.requeue(held.id, number, PAST, cause(error), outage=outage)
        assert queued is not None
        assert await images.job(held.id) == queued
        assert errors(queued) == ("The first.", error)
        assert queued.last_error is not None
        seen.append(queued.last_error)
        assert queued.first_error == seen[0]
        held = await again(images, held)
    assert [error.at for error in seen] == sorted({error.at for error in seen})
    assert all(abs(error.at - datetime.now(UTC)) < ABOUT for error in seen)
    # and a good end forgets nothing
    assert errors((await images.complete(held.id, held.fence, RESULT)).job) == ("The first.", "The third.")


async def test_a_failure_remembers_how_its_attempt_ended(images: AllStores) -> None:
    held = await claimed(images)
    only = (await images.fail(held.id, held.fence, FAILURE, HOUR, ERROR)).job
    assert errors(only) == (ERROR, ERROR)
    assert only is not None
    assert only.first_error == only.last_error
    assert await images.job(held.id) == only

    held = await claimed(images)
    await images.requeue(held.id, held.fence, PAST, cause("The first."), outage=False)
    held = await again(images, held)
    assert errors((await images.fail(held.id, held.fence, FAILURE, HOUR, "The second.")).job) == (
        "The first.",
        "The second.",
    )


async def test_a_failure_without_an_attempt_leaves_what_is_remembered(images: AllStores) -> None:
    new = await added(images)
    assert errors((await images.fail(new.id, 0, FAILURE, HOUR)).job) == (None, None)

    held = await claimed(images)
    await images.requeue(held.id, held.fence, PAST, cause(ERROR), outage=False)
    assert errors((await images.fail(held.id, held.fence, FAILURE, HOUR)).job) == (ERROR, ERROR)


async def test_a_claim_after_a_lease_remembers_that_it_ended(images: AllStores) -> None:
    held = await claimed(images, PAST)
    assert errors(await again(images, held)) == (LEASE_ENDED.detail, LEASE_ENDED.detail)


async def test_taking_after_a_lease_remembers_that_it_ended(images: AllStores) -> None:
    held = await claimed(images, HOUR)
    await images.requeue(held.id, held.fence, PAST, cause(ERROR), outage=False)
    held = await images.claim(held.id, PAST) or held
    [taken] = await images.take_due(10, PAST)
    assert errors(taken) == (ERROR, LEASE_ENDED.detail)
    assert await images.job(held.id) == taken
    # once: it is queued now
    assert await images.take_due(10, PAST) == [taken]


async def test_a_refused_write_records_no_error(images: AllStores) -> None:
    held = await claimed(images)
    assert await images.requeue(held.id, held.fence + 1, PAST, cause(ERROR), outage=False) is None
    assert await images.fail(held.id, held.fence - 1, FAILURE, PAST, ERROR) is None
    assert await images.claim(held.id, HOUR) is None
    assert await images.job(held.id) == held
    done = await completed(images)
    assert await images.requeue(done.id, done.fence, PAST, cause(ERROR), outage=False) is None
    assert await images.job(done.id) == done


# ---- redrive


async def test_a_failed_image_is_sent_again_as_if_it_had_not_been_tried(images: AllStores) -> None:
    lost = await failed_after_outages(images)
    assert (lost.rendition.attempts, lost.outages, errors(lost)) == (3, 2, ("The first.", "The third."))
    await images.finish(lost.id, lost.fence)

    [sent] = await images.retry_failed(lost.id)

    assert sent is not None
    assert (sent.rendition.status, sent.rendition.failure, sent.rendition.version) == (
        ImageStatus.QUEUED,
        None,
        lost.rendition.version + 1,
    )
    # the fence goes on
    assert (sent.fence, sent.rendition.attempts, sent.outages, errors(sent)) == (4, 0, 0, (None, None))
    assert sent.rendition.updated_at >= lost.rendition.updated_at
    assert await images.job(lost.id) == sent
    assert await due(images) == [sent]
    held = await again(images, sent)
    assert (held.fence, held.rendition.attempts) == (5, 1)
    assert (lost.is_retried, sent.is_retried, held.is_retried) == (False, True, True)


@pytest.mark.parametrize("status", [status for status in ImageStatus if status is not ImageStatus.FAILED])
async def test_only_a_failed_image_is_sent_again(images: AllStores, status: ImageStatus) -> None:
    row = await EVERY_STATE[status](images)
    assert await images.retry_failed(row.id) == []
    assert await images.job(row.id) == row


async def test_what_is_gone_or_deleted_is_not_sent_again(images: AllStores) -> None:
    assert await images.retry_failed(uuid7()) == []
    lost = await failed(images)
    deleted = await images.mark_deleted(lost.id, None, PAST)
    assert await images.retry_failed(lost.id) == []
    assert await due(images) == []
    assert await due_deletions(images) == deleted.deletions


@pytest.mark.parametrize("write", [FENCED[name] for name in ("renew", "complete", "requeue", "fail")])
async def test_a_worker_of_an_attempt_before_it_writes_nothing(images: AllStores, write: Write) -> None:
    lost = await failed_after_outages(images)
    await images.retry_failed(lost.id)
    # at once, as it may have stood still since before the image failed
    sent = await images.job(lost.id)
    assert sent is not None
    assert not await write(images, sent, lost.fence)
    assert await images.job(lost.id) == sent
    # nor when somebody else has the image
    held = await again(images, sent)
    assert not await write(images, held, lost.fence)
    assert await images.job(lost.id) == held


async def test_a_late_dead_letter_confirmation_does_not_finish_a_retried_job(images: AllStores) -> None:
    lost = await failed(images, PAST)
    [sent] = await images.retry_failed(lost.id)
    await images.finish(lost.id, lost.fence)
    assert await due(images) == [sent]


async def test_of_concurrent_redrives_one_succeeds(images: AllStores) -> None:
    lost = await failed(images)
    responses = await asyncio.gather(*(images.retry_failed(lost.id) for _ in range(AT_ONCE)))
    [[sent]] = [response for response in responses if response]
    assert sent.rendition.version == lost.rendition.version + 1
    assert await images.job(lost.id) == sent


async def test_it_may_fail_and_be_sent_again_any_number_of_times(images: AllStores) -> None:
    row = await failed(images)
    for fence in range(2, 10, 2):
        [sent] = await images.retry_failed(row.id)
        assert sent is not None
        assert (sent.fence, sent.rendition.attempts) == (fence, 0)
        held = await again(images, sent)
        lost = (await images.fail(held.id, held.fence, FAILURE, HOUR, str(fence))).job
        assert errors(lost) == (str(fence), str(fence))
    # until it does not
    await images.retry_failed(row.id)
    held = await again(images, row)
    done = (await images.complete(held.id, held.fence, RESULT)).job
    assert done is not None
    assert (done.rendition.status, done.rendition.failure) == (ImageStatus.COMPLETED, None)


@pytest.mark.parametrize("make", [failed])
async def test_an_image_deleted_during_a_retry_stays_deleted(images: AllStores, make: Make) -> None:
    rows = [await make(images) for _ in range(AT_ONCE)]
    both = ((images.retry_failed(row.id), images.mark_deleted(row.id, row.owner, PAST)) for row in rows)
    await asyncio.gather(*(call for calls in both for call in calls))
    assert {row.id for row in await due_deletions(images)} == {row.id for row in rows}
    assert await due(images) == []


async def test_a_late_dead_letter_confirmation_does_not_finish_a_later_failure(images: AllStores) -> None:
    # given an image that failed, was sent again, and failed again
    first = await failed(images)
    await images.retry_failed(first.id)
    again = await images.claim(first.id, HOUR)
    assert again is not None
    await images.fail(again.id, again.fence, FAILURE, PAST)

    await images.finish(first.id, first.fence)

    # whose own dead letter is still to be sent
    assert [row.id for row in await due(images)] == [first.id]

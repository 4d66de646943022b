"""A row's causes and its time of failure."""

from dataclasses import replace
from datetime import timedelta

import pytest

from common.domain.images.rendition import Cause, DelayCode, Failure, FailureCode, ImageStatus
from common.domain.jobs.job_selection import JobSelection
from common.errors import Unreadable
from tests.contract.keyed_images import on_sql
from tests.support.rows.image_stores import HOUR, added, claimed, completed
from tests.support.rows.stored_rows import job_columns, set_job_columns

pytestmark = on_sql
MINUTE = timedelta(minutes=1)


async def write(images, job, **columns):
    await set_job_columns(images, job.id, **columns)
    return await images.job(job.id)


async def cancelled_between(images, since=None, until=None):
    selection = JobSelection(state="failed", code=FailureCode.CANCELLED, failed_since=since, failed_until=until)
    return (await images.job_ids(selection, before=None, limit=10))[0]


async def test_the_code_counts_and_not_the_sentence(images):
    job = await claimed(images)
    job = await images.requeue(
        job.id, job.fence, HOUR, Cause(DelayCode.PASSED_ON, "It was full.", "kind-1"), outage=True
    )
    assert (job.cause_code, job.tried_by, job.last_error.detail) == ("passed-on", "kind-1", "It was full.")
    assert await job_columns(images, job.id, "last_error") == ("It was full.",)
    assert await images.end_outage_pauses(MINUTE, 10) == 0

    job = await write(images, job, cause_code="of-a-later-version")
    assert job.rendition.delay.code == "attempt-failed"

    await write(images, job, cause_code="outage", last_error="Other words.")
    assert await images.end_outage_pauses(MINUTE, 10) == 1


@pytest.mark.parametrize("is_remake", [False, True])
async def test_a_job_that_starts_afresh_keeps_no_cause_and_no_time_of_failure(images, is_remake):
    job = await claimed(images)
    await images.requeue(job.id, job.fence, HOUR, Cause(DelayCode.OUTAGE, "It was full.", "kind-1"), outage=True)
    [job] = await images.cancel(job.id)

    if is_remake:
        await images.edit(job.id, lambda edit: edit.queue(replace(edit.first, status=ImageStatus.QUEUED, failure=None)))
    else:
        await images.retry_failed(job.id)

    assert await job_columns(images, job.id, "cause_code", "tried_by", "failed_at") == (None, None, None)


async def test_a_cause_that_goes_on_keeps_its_time(images):
    job = await claimed(images)
    since = job.rendition.updated_at - MINUTE

    [job] = await images.release([job], HOUR, Cause(DelayCode.UNFIT_WORKER, "It waits.", since=since))

    assert job.delayed_since(DelayCode.UNFIT_WORKER) == since


async def test_a_new_cause_gets_the_present_time_after_one_that_kept_its_own(images):
    images._engine.sync_engine.clear_compiled_cache()  # the first form of the statement is the one that stays
    job = await claimed(images)
    await images.release(
        [job], HOUR, Cause(DelayCode.MISSING_FILE, "It waits.", since=job.rendition.updated_at - MINUTE)
    )

    await images.release([job := await claimed(images)], HOUR, Cause(DelayCode.MISSING_FILE, "It waits."))

    [stored] = await job_columns(images, job.id, "last_error_at")
    assert stored is not None
    assert job.rendition.updated_at <= stored


async def test_a_later_change_does_not_move_the_time_of_a_failure(images):
    [job] = await images.cancel((await added(images)).id)
    failed_at = job.rendition.updated_at
    later = job.rendition.updated_at + MINUTE

    await write(images, job, updated_at=later)
    assert (
        await cancelled_between(images, since=later) == await cancelled_between(images, until=failed_at - MINUTE) == []
    )
    assert await cancelled_between(images, failed_at, failed_at) == [job.id]


@pytest.mark.parametrize("is_unreadable", [True, False])
async def test_a_remake_keeps_whether_its_file_was_unreadable(images, is_unreadable):
    job = await completed(images)
    misleading = "Other words." if is_unreadable else Unreadable("").detail
    failure = Failure(code=FailureCode.SOURCE_MISSING, detail=misleading, is_unreadable=is_unreadable)

    await images.edit(job.id, lambda edit: edit.change(replace(edit.first, remake_failure=failure)))

    assert (await images.job(job.id)).rendition.remake_failure == failure
    assert (await write(images, job, fence=job.fence + 1)).rendition.remake_failure == failure

"""The worker's two pure decisions, by example: what to claim, and what an error means for a job."""

import asyncio
from dataclasses import replace
from uuid import uuid4

import pytest

from common.domain.images.image import Priority
from common.domain.images.rendition import DelayCode, FailureCode
from common.domain.jobs.message import JobMessage
from common.errors import BlobNotFound, Full, InvalidProcessing, PictureRefused, RenderInterrupted, Unavailable
from worker.jobs.next_claim import MAX_JOBLESS_MESSAGES, NextClaim, WorkerState, next_claim
from worker.jobs.outcomes import Blame, Fail, Postpone, Release, outcome_of

USUAL = JobMessage(job_id=uuid4(), request_id="", queue=Priority.NORMAL)
QUARANTINED = replace(USUAL, is_quarantined=True)
BUSY = WorkerState(takes_work=True, needs_job=False, may_fill_spare=False, jobless_messages=0)
SURPLUS = MAX_JOBLESS_MESSAGES + 1


@pytest.mark.parametrize(
    ("message", "state", "expected"),
    [
        (USUAL, {"needs_job": True}, NextClaim.NEXT_JOBS),
        (None, {"needs_job": True}, NextClaim.NEXT_JOBS),
        (USUAL, {}, NextClaim.WAIT),
        (USUAL, {"needs_job": True, "takes_work": False}, NextClaim.REFUSE),
        (QUARANTINED, {"takes_work": False}, NextClaim.REFUSE),
        (QUARANTINED, {}, NextClaim.NAMED_JOB),
        (QUARANTINED, {"needs_job": True}, NextClaim.NAMED_JOB),
        (replace(USUAL, queue=None), {}, NextClaim.NAMED_JOB),
        (USUAL, {"jobless_messages": SURPLUS}, NextClaim.DROP_MESSAGE),
        (USUAL, {"jobless_messages": MAX_JOBLESS_MESSAGES}, NextClaim.WAIT),
        (USUAL, {"jobless_messages": SURPLUS, "needs_job": True}, NextClaim.NEXT_JOBS),
        (USUAL, {"jobless_messages": SURPLUS, "may_fill_spare": True}, NextClaim.DROP_MESSAGE),
        (None, {"jobless_messages": SURPLUS}, NextClaim.WAIT),
        (USUAL, {"may_fill_spare": True}, NextClaim.JOB_FOR_SPARE),
        (USUAL, {"may_fill_spare": True, "needs_job": True}, NextClaim.NEXT_JOBS),
    ],
)
def test_what_a_worker_claims_next(message, state, expected):
    assert next_claim(message, replace(BUSY, **state)) is expected


@pytest.mark.parametrize(
    ("error", "blame", "last_failure"),
    [
        (Unavailable("database", "refused"), Blame.SERVICE, "The database was unavailable on every attempt."),
        (Full("disk", "no space"), Blame.SERVICE, "The disk was full on every attempt."),
        (RenderInterrupted(FailureCode.MEMORY_LIMIT, "It took too much."), Blame.PICTURE, "It took too much."),
        (ZeroDivisionError(), Blame.PROGRAM, "The picture is not to blame."),
    ],
)
def test_whose_fault_a_retry_is(error, blame, last_failure):
    retry = outcome_of(error)

    assert retry.blame is blame
    assert last_failure in retry.failure.detail


def test_only_a_missing_file_may_delay_a_failure():
    damaged = outcome_of(PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged."))
    missing = outcome_of(BlobNotFound("raw"))

    assert (type(damaged), damaged.failure.code, damaged.lacks_file) == (Fail, FailureCode.CORRUPT_IMAGE, False)
    assert (type(missing), missing.failure.code, missing.lacks_file) == (Fail, FailureCode.SOURCE_MISSING, True)


def test_an_unknown_step_postpones_and_a_stop_releases():
    unknown = outcome_of(InvalidProcessing("is unknown", step="sparkle"))

    assert (type(unknown), unknown.cause.code) == (Postpone, DelayCode.MISSING_ABILITY)
    assert outcome_of(asyncio.CancelledError()) == Release()

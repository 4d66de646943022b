"""Postpone a job that has to wait for a file, for a worker that can run it, or for another job.

A postponed attempt doesn't count towards the job's limit of attempts.
"""

import math
from dataclasses import replace
from datetime import timedelta

from common.domain.images.remake import changes_steps, has_to_wait
from common.domain.images.rendition import AskedBy, Cause, DelayCode, Failure, FailureCode, Remake
from common.domain.jobs.job import FILE_DENIED, Job, RetryPolicy
from common.domain.jobs.report import Tally
from common.errors import Archived, PassedOn, Unreadable
from common.observability.telemetry import PROCESSED, log
from common.ports import Ports
from common.usecases.announce import announce
from common.usecases.resume_remakes import resume_remakes
from worker.jobs.end_remake import fail_remake, read_renditions

# How long a job waits for a file that seems missing, or for an unfit worker that has the font or package it needs.
MAX_WAIT = timedelta(minutes=15)
ASK_FOR_FILE_EVERY = timedelta(seconds=15)


async def postpone(ports: Ports, job: Job, retry: RetryPolicy, cause: Cause) -> None:
    """Queues the job again, after a pause of at most as long as it has been delayed already."""
    await _release(ports, job, retry.delay_up_to(max(retry.first_delay, _delayed_for(job))), cause)

    if cause.code is DelayCode.OTHER_RENDITION:
        # The other job ends this pause, unless it has ended before the pause was stored.
        edit = await read_renditions(ports, job)
        if edit and not has_to_wait(edit, job):
            await resume_remakes(ports, job.image_id)


async def pass_on(ports: Ports, job: Job, retry: RetryPolicy, error: PassedOn) -> None:
    """Leaves the job to other workers.

    Any worker may claim it next, so it may take many claims to reach the right one. The pauses therefore grow slowly:
    with the root of the delay so far, which adds about the same time to each.
    """
    seconds = math.sqrt(retry.first_delay.total_seconds() * _delayed_for(job).total_seconds())
    longest = max(retry.first_delay / 4, timedelta(seconds=seconds))
    cause = Cause(DelayCode.PASSED_ON, error.reason, error.tried_by)
    if error.is_for_unfit:
        cause = replace(cause, code=DelayCode.UNFIT_WORKER, since=job.delayed_since(DelayCode.UNFIT_WORKER))
        time_left = MAX_WAIT - _waited(job, DelayCode.UNFIT_WORKER)
        longest = min(longest, max(retry.first_delay, time_left))

    await _release(ports, job, retry.delay_up_to(longest), cause)


def may_wait_for_unfit(job: Job) -> bool:
    """Whether the job may still wait for an unfit worker to recover."""
    return _waited(job, DelayCode.UNFIT_WORKER) < MAX_WAIT


async def wait_for_file(ports: Ports, job: Job, retry: RetryPolicy) -> bool:
    """Postpones a job whose file seems missing, because a degraded object store may deny a file that it has.

    Returns False if the job should fail instead.
    """
    if not await _may_wait_for_file(ports, job, retry):
        return False

    cause = Cause(DelayCode.MISSING_FILE, FILE_DENIED, since=job.denied_since)
    await _release(ports, job, ASK_FOR_FILE_EVERY, cause)
    return True


async def wait_for_readable(
    ports: Ports, tally: Tally, job: Job, retry: RetryPolicy, error: Unreadable | Archived
) -> None:
    """Postpones a job whose file is unreadable or archived.

    No image fails for this, because a degraded object store looks the same. A remake ends instead, and keeps its old
    picture, unless it brings new steps and the file is only unreadable.
    """
    is_unreadable = isinstance(error, Unreadable)
    edit = await read_renditions(ports, job) if isinstance(job.task, Remake) else None
    should_wait = edit is None or (is_unreadable and changes_steps(edit, job.rendition))

    if should_wait:
        code = DelayCode.UNREADABLE_FILE if is_unreadable else DelayCode.ARCHIVED_FILE
        await postpone(ports, job, retry, Cause(code, error.detail))
    else:
        failure = Failure(code=FailureCode.SOURCE_MISSING, detail=error.detail, is_unreadable=is_unreadable)
        await fail_remake(ports, tally, job, failure)


async def _may_wait_for_file(ports: Ports, job: Job, retry: RetryPolicy) -> bool:
    """Repairs and the jobs of links don't wait, because a later request starts them again."""
    if not retry.waits_for_files or _waited(job, DelayCode.MISSING_FILE) >= MAX_WAIT:
        return False

    edit = await read_renditions(ports, job) if isinstance(job.task, Remake) else None
    if edit:
        return changes_steps(edit, job.rendition)
    return job.rendition.asked_by is not AskedBy.LINK


def _delayed_for(claimed: Job) -> timedelta:
    """Returns the time from the job's first error to its claim. A retry or a remake begins without errors."""
    if claimed.first_error is None:
        return timedelta(0)
    return max(timedelta(0), claimed.rendition.updated_at - claimed.first_error.at)


def _waited(claimed: Job, code: DelayCode) -> timedelta:
    """Returns for how long this cause has delayed the job before its claim, by the database's clock."""
    return claimed.rendition.updated_at - (claimed.delayed_since(code) or claimed.rendition.updated_at)


async def _release(ports: Ports, job: Job, delay: timedelta, cause: Cause) -> None:
    queued = await ports.jobs.release([job], delay, cause)
    PROCESSED.labels("retried" if queued else "fenced").inc()
    if queued:
        await announce(ports, queued[0])
        log.warning("rendition postponed", after_seconds=round(delay.total_seconds(), 3), reason=cause.detail)

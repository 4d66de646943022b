"""Postpone a job that waits for a file, an ability or another job.

Such an attempt doesn't count.
"""

from dataclasses import replace
from datetime import timedelta

from common.domain.job import FILE_DENIED, Job, RetryPolicy
from common.domain.remake import changes_steps
from common.domain.rendition import AskedBy, Cause, DelayCode, Failure, FailureCode
from common.domain.report import Tally
from common.errors import Archived, PassedOn, Unreadable
from common.observability.telemetry import PROCESSED, log
from common.ports import Ports
from common.usecases.announce import announce
from worker.jobs.end_remake import fail_remake

# For a file that the store denies, and for an unfit worker's font or extra.
MAX_WAIT = timedelta(minutes=15)
ASK_FOR_FILE_EVERY = timedelta(seconds=15)


async def postpone(ports: Ports, job: Job, retry: RetryPolicy, cause: Cause) -> None:
    """Pauses the job for longer each time.

    It never fails for this.
    """
    delay = retry.delay(replace(job, attempts=job.fence))  # these attempts aren't counted, but their claims are
    await _release(ports, job, delay, cause)


async def pass_on(ports: Ports, job: Job, retry: RetryPolicy, error: PassedOn) -> None:
    """Leaves the job to other workers.

    Any may claim it next, so it may need many turns, and their pauses grow slowly.
    """
    longest = min(retry.longest_delay, retry.first_delay * job.fence / 4)
    cause = Cause(DelayCode.PASSED_ON, error.reason, error.tried_by)
    if error.is_for_unfit:
        cause = replace(cause, code=DelayCode.UNFIT_WORKER, since=job.delayed_since(DelayCode.UNFIT_WORKER))
        longest = min(longest, max(retry.first_delay, MAX_WAIT - _waited(job, DelayCode.UNFIT_WORKER)))
    await postpone(ports, job, replace(retry, longest_delay=longest), cause)


def may_wait_for_unfit(job: Job) -> bool:
    return _waited(job, DelayCode.UNFIT_WORKER) < MAX_WAIT


async def wait_for_file(ports: Ports, job: Job, retry: RetryPolicy) -> bool:
    """Postpones a job whose file a degraded cluster may only be denying.

    Returns False if the job should fail instead.

    Links and repairs don't wait, because a later request starts them again.
    """
    if not retry.waits_for_files or _waited(job, DelayCode.MISSING_FILE) >= MAX_WAIT:
        return False
    edit = await ports.remakes.edit(job.image_id, lambda _: None) if job.remake else None
    if waits := changes_steps(edit, job) if edit else job.asked_by is not AskedBy.LINK:
        await _release(
            ports, job, ASK_FOR_FILE_EVERY, Cause(DelayCode.MISSING_FILE, FILE_DENIED, since=job.denied_since)
        )
    return waits


async def wait_for_readable(
    ports: Ports, tally: Tally, job: Job, retry: RetryPolicy, error: Unreadable | Archived
) -> None:
    """Postpones the job, or ends a remake that needn't wait.

    A degraded cluster looks the same, so no image fails for this.
    """
    is_unreadable = isinstance(error, Unreadable)
    edit = await ports.remakes.edit(job.image_id, lambda _: None) if job.remake else None
    if edit and not (is_unreadable and changes_steps(edit, job)):
        await fail_remake(
            ports,
            tally,
            job,
            Failure(code=FailureCode.SOURCE_MISSING, detail=error.detail, is_unreadable=is_unreadable),
        )
    else:
        code = DelayCode.UNREADABLE_FILE if is_unreadable else DelayCode.ARCHIVED_FILE
        await postpone(ports, job, retry, Cause(code, error.detail))


def _waited(claimed: Job, code: DelayCode) -> timedelta:
    """Returns for how long this cause has delayed the job before its claim, by the database's clock."""
    return claimed.updated_at - (claimed.delayed_since(code) or claimed.updated_at)


async def _release(ports: Ports, job: Job, delay: timedelta, cause: Cause) -> None:
    queued = await ports.jobs.release([job], delay, cause)
    PROCESSED.labels("retried" if queued else "fenced").inc()
    if queued:
        await announce(ports, *queued)
        log.warning("rendition postponed", after_seconds=round(delay.total_seconds(), 3), reason=cause.detail)

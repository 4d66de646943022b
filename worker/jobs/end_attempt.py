"""End an attempt: the job completes, fails, or waits for its next attempt.

Another worker may have claimed the job meanwhile. Then the fence refuses all of this, and nothing changes.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from datetime import timedelta

from common.domain.job import Job, RetryPolicy
from common.domain.rendition import Cause, DelayCode, Failure, FailureCode, Result
from common.domain.report import Tally
from common.domain.sentinels import empty_result_key, placeholder_mark
from common.errors import (
    Archived,
    BlobNotFound,
    Full,
    InvalidProcessing,
    PassedOn,
    PictureRefused,
    RemakePending,
    RenderInterrupted,
    Unavailable,
    Unreadable,
)
from common.formats import Limits
from common.observability.telemetry import (
    ATTEMPTS,
    DEAD_LETTERS,
    PROCESSED,
    PROGRAM_ERROR,
    RETRIES,
    TURNAROUND_SECONDS,
    log,
    stage,
)
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.job_store import EndedJob
from common.usecases.announce import announce, announce_images
from common.usecases.finish_deletion import is_deleted
from worker.jobs.claim import NotBegun
from worker.jobs.completions import Completions
from worker.jobs.end_remake import fail_remake
from worker.jobs.postpone_job import pass_on, postpone, wait_for_file, wait_for_readable
from worker.jobs.resume_jobs import Recovery

# The worker sends a failed image's dead letter at once. If the broker hasn't confirmed it after this time, the
# dispatcher sends it.
DEAD_LETTER_GRACE = timedelta(seconds=10)
# How long to wait before trying again to store how an attempt ended, while the database is unavailable.
STORE_AGAIN_SECONDS = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessPolicy:
    """The times and limits for processing a job.

    `database_timeout`: how long a worker waits for an unavailable database, to record that an outage ended its attempt.

    Otherwise the image would wait until the lease ends, and the attempt would count as a crash.
    `stale_after`: how long an image waits in the queue before its message may be lost.
    `limits` and `render_seconds`: the renderer's. A remake frees no picture that they would refuse.
    """

    lease: timedelta
    retry: RetryPolicy
    stale_after: timedelta
    database_timeout: timedelta = timedelta(0)
    limits: Limits = field(default_factory=Limits)
    render_seconds: float = 30


async def complete_job(ports: Ports, tally: Tally, job: Job, result: Result, completions: Completions) -> None:
    if job.is_original_only:
        # Its picture isn't stored. Only the placeholder is worth keeping.
        result = replace(result, key=empty_result_key(job.id), size_bytes=0, sha256=placeholder_mark(is_final=True))
    with stage("complete"):
        ended = await completions.complete(job, result)
    PROCESSED.labels("completed" if ended else "fenced").inc()
    if ended is None:
        log.warning("result dropped: the image is gone or was taken over", attempt=job.attempts)
        await ports.blobs.delete(Bucket.PROCESSED, job.result_key)
        return
    tally.completed += 1
    await _announce_end(ports, job, ended)
    log.info(
        "image completed", attempt=job.attempts, width=result.width, height=result.height, size_bytes=result.size_bytes
    )


@asynccontextmanager
async def ending_errors(
    ports: Ports, tally: Tally, recovery: Recovery, policy: ProcessPolicy, job: Job, on_outage: Callable[[], None]
) -> AsyncIterator[None]:
    """Decides whose fault an error in the block is, and stores what follows for the job."""
    try:
        yield
    except NotBegun:
        raise
    except PictureRefused as error:
        if not (isinstance(error.__cause__, BlobNotFound) and await wait_for_file(ports, job, policy.retry)):
            await _fail(ports, tally, job, Failure(code=error.failure_code, detail=error.detail), error.detail)
    except BlobNotFound:
        missing = Failure(
            code=FailureCode.SOURCE_MISSING, detail="The uploaded file is gone from the store. Upload it again."
        )
        if not await wait_for_file(ports, job, policy.retry):
            await _fail(ports, tally, job, missing, missing.detail)
    except RenderInterrupted as error:
        if not await give_up(
            ports, tally, policy.retry, job, Failure(code=error.failure_code, detail=error.detail), error.detail
        ):
            cause = Cause(DelayCode.ATTEMPT_FAILED, error.detail)
            await _retry(ports, job, policy.retry.delay(job), cause, error.failure_code, outage=False)
    except PassedOn as error:
        await pass_on(ports, job, policy.retry, error)
    except InvalidProcessing as error:
        detail = f"A worker lacks a plugin, or is too old for {error.step_with_arguments or 'a step'}."
        await postpone(ports, job, policy.retry, Cause(DelayCode.MISSING_ABILITY, detail))
    except (Unreadable, Archived) as error:
        await wait_for_readable(ports, tally, job, policy.retry, error)
    except RemakePending as error:
        await postpone(ports, job, policy.retry, Cause(DelayCode.OTHER_RENDITION, error.reason))
    except Unavailable as error:
        if error.lacking:
            await postpone(ports, job, policy.retry, Cause(DelayCode.MISSING_ABILITY, error.reason))
            return
        log.warning("attempt ended by an outage", service=error.service, reason=error.reason)
        on_outage()
        what = f"The {error.service} was {'full' if isinstance(error, Full) else 'unavailable'}"
        cause = Cause(DelayCode.OUTAGE, f"{what}.")
        await _retry_after_outage(
            ports, tally, recovery, policy, job, f"{what} on every attempt. Try again later.", cause, error.service
        )
    except asyncio.CancelledError:
        await asyncio.shield(_requeue_at_once(ports, job))
        raise
    # any other error is a mistake in this program, and not the picture's fault
    except Exception as error:  # noqa: BLE001
        log.error("attempt ended by an error in the program", exc_info=error)
        detail = (
            "An error in the service keeps it from processing this picture. The picture is not to blame. "
            "Tell the operator."
        )
        cause = Cause(DelayCode.PROGRAM_ERROR, f"An error in the program: {type(error).__name__}.")
        await _retry_after_outage(ports, tally, recovery, policy, job, detail, cause, PROGRAM_ERROR)


async def give_up(
    ports: Ports,
    tally: Tally,
    retry: RetryPolicy,
    job: Job,
    failure: Failure,
    error: str | None,
    *,
    outage: bool = False,
) -> bool:
    """Fails the job if its attempts are used up, and returns whether they are.

    `error`: how the last one ended, if known.
    """
    if is_last := retry.gives_up(job, outage=outage):
        await _fail(ports, tally, job, failure, error)
    return is_last


async def _fail(ports: Ports, tally: Tally, job: Job, failure: Failure, error: str | None) -> None:
    """Marks the job as failed, and sends its dead letter.

    The row stays due until the broker has confirmed that.
    """
    if job.remake:
        await fail_remake(ports, tally, job, failure)
        return
    ended = await ports.jobs.fail(job.id, job.fence, failure, DEAD_LETTER_GRACE, error)
    PROCESSED.labels(failure.code if ended else "fenced").inc()
    if ended is None:
        await _drop_result_of_deleted(ports, job)
        return
    tally.failed += 1
    await _announce_end(ports, job, ended)
    log.warning("image failed", code=failure.code, detail=failure.detail, attempt=job.attempts)
    try:
        await send_dead_letter(ports, ended.job)
    except Unavailable as outage:
        log.warning("dead letter left to the dispatcher", service=outage.service, reason=outage.reason)


async def _announce_end(ports: Ports, claimed: Job, ended: EndedJob) -> None:
    ATTEMPTS.labels(ended.job.status).observe(ended.job.attempts)
    if not claimed.is_retried:  # its turnaround was measured when it first failed
        TURNAROUND_SECONDS.labels(ended.job.status).observe(ended.job.age_seconds)
    await announce_images(ports, ended.affected)
    await announce(ports, ended.job)


async def send_dead_letter(ports: Ports, job: Job) -> None:
    """For a failed image.

    Raises Unavailable if the queue or the database is unavailable; then the image stays due.
    """
    if ports.dead_letters is not None:
        await ports.dead_letters.publish_dead(job)
    await ports.jobs.finish(job.id, job.fence)
    if job.failure is not None:
        DEAD_LETTERS.labels(job.failure.code).inc()


async def _retry(ports: Ports, job: Job, delay: timedelta, cause: Cause, reason: str, *, outage: bool) -> None:
    """Queues the job for its next attempt.

    `reason`: the cause's label in the metrics.
    """
    queued = await ports.jobs.requeue(job.id, job.fence, delay, cause, outage=outage)
    PROCESSED.labels("retried" if queued else "fenced").inc()
    if queued is None:
        await _drop_result_of_deleted(ports, job)
        return
    RETRIES.labels(reason).inc()
    await announce(ports, queued)
    log.warning(
        "image will be retried",
        after_seconds=round(delay.total_seconds(), 3),
        detail=cause.detail,
        attempt=job.attempts,
    )


async def _retry_after_outage(
    ports: Ports,
    tally: Tally,
    recovery: Recovery,
    policy: ProcessPolicy,
    job: Job,
    detail: str,
    cause: Cause,
    reason: str,
) -> None:
    """Doesn't use up the picture's own attempts, so this goes on for hours.

    `detail`: of the failure, if the job is given up.
    """
    now = asyncio.get_running_loop().time
    failure = Failure(code=FailureCode.ATTEMPTS_EXHAUSTED, detail=detail)
    deadline = now() + policy.database_timeout.total_seconds()
    while True:
        try:
            if not await give_up(ports, tally, policy.retry, job, failure, cause.detail, outage=True):
                await _retry(ports, job, policy.retry.delay(job), cause, reason, outage=True)
            return
        except Unavailable:
            recovery.record_outage()  # the check of fitness doesn't see the database's outages
            if now() + STORE_AGAIN_SECONDS > deadline:
                raise
        await asyncio.sleep(STORE_AGAIN_SECONDS)


async def _requeue_at_once(ports: Ports, job: Job) -> None:
    """For a worker that is stopping.

    The next one may claim the image at once.
    """
    try:
        cause = Cause(DelayCode.WORKER_LOST, "The worker was stopped while it processed the image.")
        queued = await ports.jobs.requeue(job.id, job.fence, timedelta(0), cause, outage=True)
        if queued is None:
            await _drop_result_of_deleted(ports, job)
        else:
            await announce(ports, queued)
    except Unavailable as outage:
        log.warning("lease left to end by itself", service=outage.service, reason=outage.reason)


async def _drop_result_of_deleted(ports: Ports, job: Job) -> None:
    """Removes the result of an attempt that ended before the row named it, if the image is deleted.

    If the row is still there, it may name the result after all, because only the response to `complete` was lost.
    Deleting the image removes the results of all attempts.
    """
    try:
        if await is_deleted(ports, job.id):
            await ports.blobs.delete(Bucket.PROCESSED, job.result_key)
    except Unavailable as error:
        log.warning("result left for the sweeper", service=error.service, reason=error.reason)

"""Records how an attempt has ended: the job completes, fails, or waits for its next attempt.

Another worker may have claimed the job meanwhile. Every write names the fence, which is the number of this worker's
claim. The database refuses an old fence, so nothing changes then.
"""

import asyncio
from datetime import timedelta

from common.domain.images.image import Upload
from common.domain.images.rendition import Cause, DelayCode, Failure, Remake, Result
from common.domain.jobs.completion import EndedJob
from common.domain.jobs.job import Check, Job, RetryPolicy
from common.domain.jobs.report import Tally
from common.errors import Unavailable
from common.observability.telemetry import ATTEMPTS, DEAD_LETTERS, PROCESSED, RETRIES, TURNAROUND_SECONDS, log, stage
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.announce import announce, announce_images
from common.usecases.finish_deletion import is_job_deleted
from common.usecases.resume_remakes import has_waiting_remake, resume_remakes
from worker.jobs.completions import Completions
from worker.jobs.end_remake import fail_remake
from worker.jobs.fitness import Fitness
from worker.jobs.outcomes import (
    Blame,
    Fail,
    Postpone,
    PostponeForPeer,
    PostponeUntilReadable,
    Release,
    Retry,
    outcome_of,
)
from worker.jobs.policy import ProcessPolicy
from worker.jobs.postpone_job import pass_on, postpone, wait_for_file, wait_for_readable
from worker.jobs.resume_jobs import Recovery

# The worker sends a failed image's dead letter at once. If the broker hasn't confirmed it after this time, the
# dispatcher sends it.
DEAD_LETTER_GRACE = timedelta(seconds=10)
# How long to wait before trying again to store how an attempt ended, while the database is unavailable.
STORE_AGAIN_SECONDS = 1.0


async def complete_job(ports: Ports, tally: Tally, job: Job, result: Result, completions: Completions) -> None:
    """Completes the job with its stored result, and announces that.

    Deletes the result instead if the image is gone or another worker has taken the job over.
    """
    with stage("complete"):
        ended = await completions.complete(job, result)

    if ended is None:
        PROCESSED.labels("fenced").inc()
        log.warning("result dropped: the image is gone or was taken over", attempt=job.rendition.attempts)
        await ports.blobs.delete(Bucket.PROCESSED, job.result_key)
        return

    PROCESSED.labels("completed").inc()
    tally.completed += 1
    await _announce_end(ports, job, ended)
    log.info(
        "image completed",
        attempt=job.rendition.attempts,
        width=result.width,
        height=result.height,
        size_bytes=0 if isinstance(job.task, Check) else result.size_bytes,
    )


async def _announce_end(ports: Ports, claimed: Job, ended: EndedJob) -> None:
    """Updates the cached status, and wakes the readers who wait for it, and the remakes. Also measures the job."""
    rendition = ended.job.rendition
    ATTEMPTS.labels(rendition.status).observe(rendition.attempts)
    if not claimed.is_retried:  # its turnaround was measured when it first failed
        TURNAROUND_SECONDS.labels(rendition.status).observe(ended.job.age_seconds)

    await announce_images(ports, ended.affected)
    image = await announce(ports, ended.job)
    # A document's last pages return the image, so the others needn't search it for remakes.
    is_page = ended.job.is_of_document and not ended.job.lane.is_linked
    may_have_waiting_remake = has_waiting_remake(image) if image else not is_page
    if ended.job.has_others and may_have_waiting_remake:
        await resume_remakes(ports, ended.job.image_id)


class ErrorRecorder:
    """Records what the error of an attempt means for its job."""

    def __init__(self, ports: Ports, policy: ProcessPolicy, tally: Tally, recovery: Recovery, fitness: Fitness) -> None:
        self._ports = ports
        self._policy = policy
        self._tally = tally
        self._recovery = recovery
        self._fitness = fitness

    async def record(self, job: Job, error: BaseException, seconds_per_job: float) -> None:
        """Fails, retries, postpones or releases the job.

        Args:
            seconds_per_job: The worker's pace with such jobs. After an outage, it delays its next claim by that.

        Raises:
            Unavailable: The outcome couldn't be stored, so the job waits until its lease ends.
        """
        ports = self._ports
        match outcome_of(error):
            case Fail(failure, lacks_file):
                is_waiting = lacks_file and await wait_for_file(ports, job, self._policy.retry)
                if not is_waiting:
                    await _fail(ports, self._tally, job, failure, failure.detail)

            case Retry(blame=Blame.PICTURE) as retry:
                await self._retry_or_give_up(job, retry)
            case Retry(blame=Blame.SERVICE) as retry:
                log.warning("attempt ended by an outage", service=retry.label, reason=retry.reason)
                self._fitness.pause_after_outage(seconds_per_job)
                await self._retry_when_database_responds(job, retry)
            case Retry(blame=Blame.PROGRAM) as retry:
                log.error("attempt ended by an error in the program", exc_info=error)
                await self._retry_when_database_responds(job, retry)

            case Postpone(cause):
                await postpone(ports, job, self._policy.retry, cause)
            case PostponeForPeer(passed_on):
                await pass_on(ports, job, self._policy.retry, passed_on)
            case PostponeUntilReadable(unreadable):
                await wait_for_readable(ports, self._tally, job, self._policy.retry, unreadable)

            case Release():
                # A second cancellation must not leave the job to its lease.
                await asyncio.shield(self._release(job))

    async def _retry_or_give_up(self, job: Job, retry: Retry) -> None:
        """Queues the job for its next attempt, or fails it if this one was the last."""
        ports = self._ports
        policy = self._policy.retry
        # The store counts every error that isn't the picture's fault as an outage. Their allowance lasts for hours.
        is_outage = retry.blame is not Blame.PICTURE
        if await give_up(ports, self._tally, policy, job, retry.failure, retry.cause.detail, outage=is_outage):
            return

        delay = policy.delay(job)
        queued = await ports.jobs.requeue(job.id, job.fence, delay, retry.cause, outage=is_outage)
        if queued is None:
            PROCESSED.labels("fenced").inc()
            await _drop_result_of_deleted(ports, job)
            return

        PROCESSED.labels("retried").inc()
        RETRIES.labels(retry.label).inc()
        await announce(ports, queued)
        after_seconds = round(delay.total_seconds(), 3)
        log.warning(
            "image will be retried",
            after_seconds=after_seconds,
            detail=retry.cause.detail,
            attempt=job.rendition.attempts,
        )

    async def _retry_when_database_responds(self, job: Job, retry: Retry) -> None:
        """Repeats `_retry_or_give_up` for a while, because the outage may be the database's own."""
        now = asyncio.get_running_loop().time
        deadline = now() + self._policy.database_timeout.total_seconds()
        while True:
            try:
                await self._retry_or_give_up(job, retry)
                return
            except Unavailable:
                self._recovery.record_outage()  # the check of fitness doesn't see the database's outages
                if now() + STORE_AGAIN_SECONDS > deadline:
                    raise
            await asyncio.sleep(STORE_AGAIN_SECONDS)

    async def _release(self, job: Job) -> None:
        """Queues a stopping worker's job without a pause."""
        ports = self._ports
        cause = Cause(DelayCode.WORKER_LOST, "The worker was stopped while it processed the image.")
        try:
            queued = await ports.jobs.requeue(job.id, job.fence, timedelta(0), cause, outage=True)
            if queued is None:
                await _drop_result_of_deleted(ports, job)
            else:
                await announce(ports, queued)
        except Unavailable as outage:
            log.warning("lease left to end by itself", service=outage.service, reason=outage.reason)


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

    Args:
        error: A sentence on how the last attempt ended, if that is known.
        outage: The last attempt wasn't the picture's fault.
    """
    if not retry.gives_up(job, outage=outage):
        return False
    await _fail(ports, tally, job, failure, error)
    return True


async def _fail(ports: Ports, tally: Tally, job: Job, failure: Failure, error: str | None) -> None:
    """Marks the job as failed, and sends its dead letter."""
    if isinstance(job.task, Remake):
        await fail_remake(ports, tally, job, failure)
        return

    ended = await ports.jobs.fail(job.id, job.fence, failure, DEAD_LETTER_GRACE, error)
    if ended is None:
        PROCESSED.labels("fenced").inc()
        await _drop_result_of_deleted(ports, job)
        return

    PROCESSED.labels(failure.code).inc()
    tally.failed += 1
    await _announce_end(ports, job, ended)
    log.warning("image failed", code=failure.code, detail=failure.detail, attempt=job.rendition.attempts)

    try:
        await send_dead_letter(ports, ended.job)
    except Unavailable as outage:
        log.warning("dead letter left to the dispatcher", service=outage.service, reason=outage.reason)


async def send_dead_letter(ports: Ports, job: Job) -> None:
    """Publishes a failed job to the dead-letter exchange, and then marks its row as finished.

    Raises:
        Unavailable: The row stays due, so the dispatcher sends the dead letter later.
    """
    if ports.dead_letters is not None:
        await ports.dead_letters.publish_dead(await _with_upload(ports, job))
    await ports.jobs.finish(job.id, job.fence)
    if job.rendition.failure is not None:
        DEAD_LETTERS.labels(job.rendition.failure.code).inc()


async def _with_upload(ports: Ports, job: Job) -> Job:
    """Reads the upload, which has the rendition's name and the image key. A deleted image's job stays without it."""
    if isinstance(job.original, Upload):
        return job
    upload = await ports.images.upload(job.image_id)
    return job if upload is None else job.with_upload(upload)


async def _drop_result_of_deleted(ports: Ports, job: Job) -> None:
    """Removes a result that the attempt may have stored, if the image has been deleted.

    While the row exists, the result stays. The row may name it after all, if only the response to `complete` was lost.
    Deleting the image later removes the results of all its attempts.
    """
    try:
        if await is_job_deleted(ports, job.id):
            await ports.blobs.delete(Bucket.PROCESSED, job.result_key)
    except Unavailable as error:
        log.warning("result left for the sweeper", service=error.service, reason=error.reason)

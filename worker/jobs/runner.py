"""Claims jobs, and makes one attempt at each. attempt.py has the steps of an attempt.

If the worker dies, its claims' leases end, and dispatch_due.py sends the jobs again. If it only seemed dead, the
database refuses its writes. So a job that is done twice does no harm.
"""

import asyncio
from collections.abc import AsyncIterator, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import replace

from common.domain.jobs.job import Job
from common.domain.jobs.message import JobMessage
from common.domain.jobs.report import Tally
from common.errors import Unavailable
from common.observability.telemetry import about
from common.observability.tracing import span
from common.ports import Ports
from common.ports.renderer import Renderer
from common.runtime.stop_signals import mark_working
from common.usecases.fetch_file import MarkFiles
from worker.jobs.attempt import Attempt, WorkerParts
from worker.jobs.claim import Claim
from worker.jobs.claimed_image import ClaimedImage
from worker.jobs.claimer import Claimer
from worker.jobs.completions import Completions
from worker.jobs.document_files import DocumentFiles
from worker.jobs.end_attempt import ErrorRecorder
from worker.jobs.policy import ProcessPolicy
from worker.jobs.resume_jobs import Recovery
from worker.jobs.source_files import SourceFiles


class JobRunner:
    """Runs all of a worker's jobs.

    Usage:
        async with runner.claim(message) as claims:
            await runner.process(claims, message)

    The message is None while the broker is unavailable.
    """

    def __init__(
        self,
        ports: Ports,
        renderer: Renderer,
        policy: ProcessPolicy,
        claimer: Claimer,
        *,
        marks: MarkFiles,
        documents: DocumentFiles,
        tally: Tally,
        recovery: Recovery,
    ) -> None:
        self._ports = ports
        self._policy = policy
        self._claimer = claimer
        self._marks = marks
        self._documents = documents
        errors = ErrorRecorder(ports, policy, tally, recovery, claimer.fitness)
        self._parts = WorkerParts(
            ports=ports, renderer=renderer, policy=policy, held=claimer.held, tally=tally, errors=errors
        )

    @asynccontextmanager
    async def claim(self, message: JobMessage | None) -> AsyncIterator[list[Claim]]:
        """Waits until the worker needs a job, and holds the next ones during the block. There may be none.

        Raises:
            NotClaiming: The worker takes no more work.
            Unavailable: The database doesn't respond.
        """
        mark_working()
        async with self._claimer.claiming(self._ports.jobs, message, self._policy.lease) as claims:
            yield claims
        if message:
            await self._replace_message(message, claims)

    async def process(self, claims: list[Claim], message: JobMessage | None) -> None:
        """Makes one attempt at each claimed job, and at the other waiting jobs of its image.

        Raises:
            Unavailable: A job's next state couldn't be stored.
        """
        completions = Completions(self._ports.jobs, (claim.job for claim in claims))
        await _run_all([self._process_image(claim, message, completions) for claim in claims])

    async def _process_image(self, claim: Claim, message: JobMessage | None, completions: Completions) -> None:
        try:
            with _logging_about(claim.job, message):
                original = claim.job.original
                is_shared = claim.job.is_of_document and original.has_original
                shared = self._documents.using(original.raw_object) if is_shared else None
                files = SourceFiles(self._ports, self._marks, shared)
                image = ClaimedImage(self._ports, self._policy, self._claimer.held, claim, files)
                async with image.holding():
                    while job := await image.next_job():
                        await Attempt(self._parts, image, job, completions).run_until_rendered()
        finally:
            completions.leave(claim.job)

    async def _replace_message(self, message: JobMessage, claims: list[Claim]) -> None:
        """Publishes a message if a process is idle while jobs wait.

        A message that names job A may have claimed job B. If B had no message of its own, none is left to wake a worker
        for A.
        """
        other_jobs = [claim.job for claim in claims if claim.job.id != message.job_id]
        if not (other_jobs and message.queue and self._claimer.is_idle):
            return
        with suppress(Unavailable):  # the dispatcher sends messages again, too
            are_jobs_waiting = bool(await self._ports.jobs.next_lanes())
            if are_jobs_waiting and self._claimer.is_idle:
                # The new message names a job that no longer waits, so its receiver runs this check too.
                await self._ports.queue.publish(replace(message, job_id=other_jobs[0].id), message.queue)


async def _run_all(coroutines: list[Coroutine[None, None, None]]) -> None:
    """Runs all to their ends, and then raises the first error."""
    if len(coroutines) == 1:
        await coroutines[0]  # needs no task
        return
    for error in await asyncio.gather(*coroutines, return_exceptions=True):
        if error:
            raise error


@contextmanager
def _logging_about(job: Job, message: JobMessage | None) -> Iterator[None]:
    """Gives the block the job's own log context and trace, unless those of the message are already the right ones."""
    if message and message.job_id == job.image_id:
        yield
        return
    image_id = str(job.image_id)
    with (
        about(job),
        span("process", "consumer", job.original.traceparent, image_id=image_id, request_id=job.request_id),
    ):
        yield

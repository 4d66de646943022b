"""A job's way through a worker: claim, fetch, render, store, complete.

A claim has a lease and a fence. If the worker dies, the lease ends and dispatch_due.py sends the job again. If it only
seemed dead, the fence refuses its writes. So a job that is done twice does no harm. end_attempt.py says what an error
in an attempt leads to. A remake goes the same way until its result is stored. In `_store_and_complete`, it branches off
to end_remake.py.
"""

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from contextlib import AsyncExitStack, contextmanager, nullcontext, suppress
from dataclasses import fields, replace
from functools import partial
from pathlib import Path

from common.domain.job import Job
from common.domain.message import JobMessage
from common.domain.rendition import Result
from common.domain.report import Tally
from common.errors import Unavailable
from common.observability.telemetry import about, stage
from common.observability.tracing import span
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.renderer import Renderer, ResultBuffer
from common.usecases.fetch_file import MarkFiles, NewPath
from worker.jobs.claim import Claim
from worker.jobs.claimed_image import ClaimedImage
from worker.jobs.claimer import NO_MESSAGE, Claimer
from worker.jobs.completions import Completions
from worker.jobs.end_attempt import ProcessPolicy, complete_job, ending_errors
from worker.jobs.end_remake import complete_remake
from worker.jobs.postpone_job import may_wait_for_unfit
from worker.jobs.resume_jobs import Recovery
from worker.jobs.source_files import SourceFiles
from worker.renders.pass_on import passing_on
from worker.renders.serve_call import parse_cached


class JobRunner:
    """Runs all of a worker's jobs.

    `marks` is the worker's cache of watermarks.
    """

    def __init__(
        self,
        ports: Ports,
        renderer: Renderer,
        policy: ProcessPolicy,
        claimer: Claimer,
        *,
        marks: MarkFiles,
        tally: Tally,
        recovery: Recovery,
    ) -> None:
        self._ports = ports
        self._renderer = renderer
        self._policy = policy
        self._claimer = claimer
        self._held = claimer.held
        self._marks = marks
        self._tally = tally
        self._recovery = recovery

    async def run(self, message: JobMessage, on_claim: Callable[[], None] = lambda: None) -> None:
        """Claims the next jobs with their images' other waiting jobs, and makes one attempt at each.

        Raises Unavailable if a job's next status can't be stored, and NotBegun at a stop.
        """

        async def process(claim: Claim) -> None:
            try:
                # The message's log and trace fit only if the job is of the image that it names.
                with nullcontext() if claim.job.image_id == message.job_id else _own_log_and_trace(claim.job):
                    await self._process_image(claim, completions)
            finally:
                completions.leave(claim.job)

        async with self._claimer.claiming(self._ports.jobs, message, self._policy.lease) as claims:
            if not claims:
                return
            on_claim()
            completions = Completions(self._ports.jobs, (each.job for each in claims))
            await _run_all([process(each) for each in claims])
        await self._replace_message(message, claims)

    async def _process_image(self, claim: Claim, completions: Completions) -> None:
        def pause_claims() -> None:
            self._claimer.fitness.pause_after_outage(claim.expected_seconds / self._held.processes)

        async with ClaimedImage(self._ports, self._policy, self._held, claim, self._marks).holding() as image:
            while job := await image.next_job():
                # An error in this block fails or requeues the job, and the loop goes on with the next.
                async with AsyncExitStack() as attempt:
                    ending = ending_errors(self._ports, self._tally, self._recovery, self._policy, job, pause_claims)
                    new_path = await attempt.enter_async_context(image.attempt(job, ending))
                    await attempt.enter_async_context(
                        passing_on(self._ports, self._renderer, job.tried_by, can_wait=may_wait_for_unfit(job))
                    )
                    inputs = await _fetch(image.files, job, new_path)
                    with stage("render"):
                        async with self._held.process(claim, job):
                            result, content = await self._render(image.files, job, inputs, new_path)
                    # The process is free for the next job while this one waits for the store.
                    attempt.enter_context(self._held.storing(result.size_bytes))
                    last_steps = partial(self._store_and_complete, completions, image, job, result, content)
                    await image.finish_in_background(attempt, last_steps)
                    del inputs, content, last_steps  # or they would stay in memory until all results are stored

    async def _render(
        self, files: SourceFiles, job: Job, inputs: list[Path | bytes], new_path: NewPath
    ) -> tuple[Result, Path | bytes]:
        source, *marks = inputs
        # A large file often has a large result, which then needn't pass through memory.
        target = new_path() if isinstance(source, Path) else ResultBuffer(new_path)
        await files.share(self._renderer, job)  # decodes once for all of the image's jobs
        rendered = await self._renderer.render(source, target, parse_cached(job.work), job.owner, marks, files.shared)
        result = Result(key=job.result_key, **{each.name: getattr(rendered, each.name) for each in fields(rendered)})
        return result, target.content if isinstance(target, ResultBuffer) else target

    async def _store_and_complete(
        self, completions: Completions, image: ClaimedImage, job: Job, result: Result, content: Path | bytes
    ) -> None:
        if not job.is_original_only:
            with stage("put"):
                await self._ports.blobs.put(Bucket.PROCESSED, result.key, content, result.content_type)
        async with image.completing:
            if job.remake:
                await complete_remake(self._ports, self._tally, job, result, self._policy)
            else:
                await complete_job(self._ports, self._tally, job, result, completions)

    async def _replace_message(self, message: JobMessage, claims: list[Claim]) -> None:
        """Publishes a message if a process is idle while jobs wait.

        A message that names job A may have claimed job B. If B had no message of its own, none is left to wake a worker
        for A.
        """
        other_job = next((each.job for each in claims if each.job.id != message.job_id), None)
        if message is not NO_MESSAGE and other_job and message.queue and self._claimer.lacks_messages:
            with suppress(Unavailable):  # the dispatcher sends messages again, too
                if await self._ports.jobs.next_accounts() and self._claimer.lacks_messages:
                    # The message names a job that no longer waits, so its receiver runs this check too.
                    await self._ports.queue.publish(replace(message, job_id=other_job.id), message.queue)


async def _run_all(works: list[Coroutine[None, None, None]]) -> None:
    """Runs all to their ends, and then raises the first error.

    A single one needs no task.
    """
    if len(works) == 1:
        await works[0]
    elif errors := [error for error in await asyncio.gather(*works, return_exceptions=True) if error]:
        raise errors[0]


async def _fetch(files: SourceFiles, job: Job, new_path: NewPath) -> list[Path | bytes]:
    """Returns the original, and then the job's watermarks."""
    return [
        await files.source(job),
        *[await files.mark(job, mark_id, new_path) for mark_id in parse_cached(job.work).marks],
    ]


@contextmanager
def _own_log_and_trace(job: Job) -> Iterator[None]:
    with (
        about(job),
        span("process", "consumer", job.upload.traceparent, image_id=str(job.image_id), request_id=job.request_id),
    ):
        yield

"""One attempt at a claimed job: fetch, render, store, complete, and update the cache.

An attempt runs in a task of its own, and owns the job's lease and its temporary files until it ends. However it ends,
the job's row says what comes next. If even that can't be stored, the lease ends, and another worker gets the job.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass, fields
from pathlib import Path

from common.domain.images.rendition import Remake, Result
from common.domain.jobs.job import Check, Job
from common.domain.jobs.report import Tally
from common.observability.telemetry import IN_PROGRESS, QUEUE_SECONDS, log, stage
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.job_store import EndedJob
from common.ports.renderer import Renderer, ResultBuffer
from common.usecases.fetch_file import NewPath, full_disk_is_an_outage, temporary_paths
from worker.jobs.claim import NotBegun
from worker.jobs.claimed_image import ClaimedImage
from worker.jobs.completions import Completions
from worker.jobs.end_attempt import ErrorRecorder, announce_end, complete_job
from worker.jobs.end_remake import complete_remake
from worker.jobs.held_jobs import HeldJobs
from worker.jobs.leases import renewing_leases
from worker.jobs.policy import ProcessPolicy
from worker.jobs.postpone_job import may_wait_for_unfit
from worker.renders.pass_on import passing_on
from worker.renders.serve_call import parse_cached


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerParts:
    """What all attempts of one worker share."""

    ports: Ports
    renderer: Renderer
    policy: ProcessPolicy
    held: HeldJobs
    tally: Tally
    errors: ErrorRecorder


@dataclass(frozen=True, slots=True)
class _Inputs:
    """The files that a render reads. Small ones are in memory."""

    original: Path | bytes
    watermarks: list[Path | bytes]


@dataclass(frozen=True, slots=True)
class _Picture:
    """A rendered picture: what its row will say about it, and its file."""

    result: Result
    content: Path | bytes


class Attempt:
    """Tries once to make the rendition of one of an image's jobs."""

    def __init__(self, worker: WorkerParts, image: ClaimedImage, job: Job, completions: Completions) -> None:
        self._worker = worker
        self._image = image
        self._job = job
        self._completions = completions
        self._has_rendered = asyncio.get_running_loop().create_future()

    async def run_until_rendered(self) -> None:
        """Starts the attempt, and returns when it has rendered the picture or has ended.

        Storing goes on in the background, so that the render process needn't wait for the network.

        Raises:
            Unavailable: The attempt has ended before that, and its outcome couldn't be stored.
        """
        # The loop starts the task before it can deliver a cancellation here, so the attempt always gets an outcome.
        task = asyncio.create_task(self._run())
        self._image.add_attempt(task)
        try:
            await asyncio.wait([task, self._has_rendered], return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            # After the render, the image cancels the task. Before it, this job is released ahead of the waiting ones.
            if not self._has_rendered.done():
                task.cancel()
                await task
            raise

        if not self._has_rendered.done():
            task.result()  # raises the attempt's error

    async def _run(self) -> None:
        """Takes the claimed job through its steps."""
        _measure_wait(self._job)

        async with self._recording_errors(), self._holding_job() as new_path, self._passing_on():
            inputs = await self._fetch(new_path)
            picture = await self._render(inputs, new_path)
            del inputs  # or the original would stay in memory while the store is slow

            with self._worker.held.storing(picture.result.size_bytes):
                self._has_rendered.set_result(None)
                await self._store(picture)

                async with self._image.completing:
                    ended = await self._complete(picture)
                    if ended:
                        await self._update_cache(ended, picture)

    async def _fetch(self, new_path: NewPath) -> _Inputs:
        files = self._image.files
        original = await files.source(self._job)
        mark_ids = parse_cached(self._job.task.processing).marks
        watermarks = [await files.mark(self._job, mark_id, new_path) for mark_id in mark_ids]
        return _Inputs(original, watermarks)

    async def _render(self, inputs: _Inputs, new_path: NewPath) -> _Picture:
        """Waits for a render process, and has it make the picture. Raises NotBegun if the job gets none."""
        job = self._job
        renderer = self._worker.renderer
        files = self._image.files

        with stage("render"):
            async with self._worker.held.process(self._image.claim, job):
                # A large file often has a large result, which then needn't pass through memory.
                target = new_path() if isinstance(inputs.original, Path) else ResultBuffer(new_path)
                await files.share(renderer, job)  # decodes once for all of the image's jobs
                rendered = await renderer.render(
                    inputs.original,
                    target,
                    parse_cached(job.task.processing),
                    job.owner,
                    inputs.watermarks,
                    files.shared,
                )

        facts = {field.name: getattr(rendered, field.name) for field in fields(rendered)}
        content = target.content if isinstance(target, ResultBuffer) else target
        return _Picture(Result(key=job.result_key, **facts), content)

    async def _store(self, picture: _Picture) -> None:
        if isinstance(self._job.task, Check):
            return  # the upload asked for no rendition, so the render has only checked its file
        with stage("put"):
            result = picture.result
            await self._worker.ports.blobs.put(Bucket.PROCESSED, result.key, picture.content, result.content_type)

    async def _complete(self, picture: _Picture) -> EndedJob | None:
        """Completes the job's row. Returns None if nothing is left to announce."""
        job = self._job
        worker = self._worker
        if isinstance(job.task, Remake):
            await complete_remake(worker.ports, worker.tally, job, picture.result, worker.policy)  # announces itself
            return None
        return await complete_job(worker.ports, worker.tally, job, picture.result, self._completions)

    async def _update_cache(self, ended: EndedJob, picture: _Picture) -> None:
        """Writes the new status to the cache, and tells waiting readers and the log that the job is completed."""
        await announce_end(self._worker.ports, self._job, ended)
        _log_completion(self._job, picture.result)

    def _passing_on(self) -> AbstractAsyncContextManager[None]:
        """Leaves the job to another worker, if that has a font, extra or plugin which this one lacks."""
        job = self._job
        return passing_on(self._worker.ports, self._worker.renderer, job.tried_by, can_wait=may_wait_for_unfit(job))

    @asynccontextmanager
    async def _holding_job(self) -> AsyncIterator[NewPath]:
        """Renews the job's lease during the block. Yields a function that names a new temporary file."""
        job = self._job
        worker = self._worker
        async with renewing_leases(worker.ports.jobs, [job], worker.policy.lease):
            with IN_PROGRESS.track_inprogress(), full_disk_is_an_outage(), temporary_paths() as new_path:
                yield new_path

    @asynccontextmanager
    async def _recording_errors(self) -> AsyncIterator[None]:
        """Turns an error in the block into the job's next state. A cancellation then goes on."""
        errors = self._worker.errors
        seconds_per_job = self._image.claim.expected_seconds / self._worker.held.processes
        try:
            yield
        except NotBegun:
            self._image.give_up_remaining(self._job)
        except asyncio.CancelledError as cancellation:
            await errors.record(self._job, cancellation, seconds_per_job)
            raise
        except Exception as error:  # noqa: BLE001 - every attempt needs an outcome
            await errors.record(self._job, error, seconds_per_job)


def _measure_wait(job: Job) -> None:
    """Records how long a new job has waited in the queue."""
    is_first_attempt = job.rendition.attempts == 1 and not (job.is_retried or job.last_error)
    if is_first_attempt and not isinstance(job.task, Remake):
        QUEUE_SECONDS.labels(job.priority).observe(job.age_seconds)


def _log_completion(job: Job, result: Result) -> None:
    size_bytes = 0 if isinstance(job.task, Check) else result.size_bytes
    log.info(
        "image completed",
        attempt=job.rendition.attempts,
        width=result.width,
        height=result.height,
        size_bytes=size_bytes,
    )

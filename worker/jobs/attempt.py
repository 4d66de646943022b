"""One attempt at a claimed job: fetch the files, render, store the picture, and complete the job.

An attempt runs in an asyncio task of its own, and owns the job's lease and temporary files. However it ends,
the job's row says what comes next. If even that can't be stored, the lease ends, and another worker gets the job.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from common.domain.images.embedded import Embedded
from common.domain.images.rendition import Remake, Result
from common.domain.jobs.job import Check, Job
from common.domain.jobs.report import Tally
from common.domain.processings.processing import parse
from common.domain.processings.render_options import RenderOptions
from common.observability.telemetry import IN_PROGRESS, QUEUE_SECONDS, stage
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.renderer import Renderer, ResultBuffer
from common.usecases.fetch_file import NewPath, full_disk_is_an_outage, temporary_paths
from worker.jobs.claim import NotBegun
from worker.jobs.claimed_image import ClaimedImage
from worker.jobs.completions import Completions
from worker.jobs.end_attempt import ErrorRecorder, complete_job
from worker.jobs.end_remake import complete_remake
from worker.jobs.held_jobs import HeldJobs
from worker.jobs.leases import renewing_leases
from worker.jobs.policy import ProcessPolicy
from worker.jobs.postpone_job import may_wait_for_unfit
from worker.renders.pass_on import passing_on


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
class _Picture:
    """A rendered picture: what its row will say about it, its file, and what was read in its original."""

    result: Result
    content: Path | bytes
    embedded: Embedded | None


class Attempt:
    """Tries once to carry out the task of one of an image's jobs."""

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
        running = asyncio.create_task(self._run())
        self._image.add_attempt(running)
        try:
            await asyncio.wait([running, self._has_rendered], return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            # An unrendered job is released at once, ahead of the waiting ones. The image cancels a rendered one later.
            if not self._has_rendered.done():
                running.cancel()
                await running
            raise

        if not self._has_rendered.done():
            running.result()  # raises the attempt's error

    async def _run(self) -> None:
        _measure_wait(self._job)

        async with self._recording_errors(), self._holding_job() as new_path:
            picture = await self._render(new_path)
            with self._worker.held.storing(picture.result.size_bytes):
                self._has_rendered.set_result(None)
                await self._store(picture)
                await self._complete(picture)

    async def _render(self, new_path: NewPath) -> _Picture:
        """Fetches the files, and has a render process make the picture. Raises NotBegun if the job gets no process."""
        job = self._job
        files = self._image.files
        renderer = self._worker.renderer

        original = await files.source(job)
        steps = parse(job.task.processing)
        watermarks = [await files.mark(job, mark_id, new_path) for mark_id in steps.marks]
        document_sha256 = job.original.sha256 if job.is_of_document else ""
        options = RenderOptions(
            reads_embedded=job.reads_embedded, original_size=job.original.size_to_keep, document_sha256=document_sha256
        )

        with stage("render"):
            async with self._worker.held.process(self._image.claim, job):
                # A large file often has a large result, which then needn't pass through memory.
                is_large = isinstance(original, Path) and not job.is_of_document
                target = new_path() if is_large else ResultBuffer(new_path)
                await files.share(renderer, job)  # decodes once for all of the image's jobs
                rendered = await renderer.render(
                    original, target, steps, job.owner, watermarks, files.shared, options=options
                )

        content = target.content if isinstance(target, ResultBuffer) else target
        return _Picture(rendered.stored_as(job.result_key), content, rendered.embedded)

    async def _store(self, picture: _Picture) -> None:
        if isinstance(self._job.task, Check):
            return  # nobody has asked for this picture

        result = picture.result
        with stage("put"):
            await self._worker.ports.blobs.put(Bucket.PROCESSED, result.key, picture.content, result.content_type)

    async def _complete(self, picture: _Picture) -> None:
        worker = self._worker
        result = picture.result
        async with self._image.completing:
            if picture.embedded is not None:
                # This comes first, so that a completed image has its facts. The completion announces both.
                await worker.ports.embedded.record_embedded({self._job.image_id: picture.embedded})
            if isinstance(self._job.task, Remake):
                await complete_remake(worker.ports, worker.tally, self._job, result, worker.policy)
            else:
                await complete_job(worker.ports, worker.tally, self._job, result, self._completions)

    @asynccontextmanager
    async def _holding_job(self) -> AsyncIterator[NewPath]:
        """Renews the job's lease during the block. Yields a function that names a new temporary file.

        If the block lacks a font, extra or plugin that another worker has, the job is passed on.
        """
        job = self._job
        worker = self._worker
        async with renewing_leases(worker.ports.jobs, [job], worker.policy.lease):
            with IN_PROGRESS.track_inprogress(), full_disk_is_an_outage(), temporary_paths() as new_path:
                async with passing_on(worker.ports, worker.renderer, job.tried_by, can_wait=may_wait_for_unfit(job)):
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
    is_repeated = job.is_retried or job.last_error or isinstance(job.task, Remake)
    if job.rendition.attempts == 1 and not is_repeated:
        QUEUE_SECONDS.labels(job.priority).observe(job.age_seconds)

"""One attempt at a claimed job: fetch the image's file, render the picture, store the result and complete the row."""

import asyncio
from contextlib import ExitStack
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import BinaryIO, Self
from uuid import UUID

from common.domain.cost import TURN_SECONDS
from common.domain.job import Job
from common.domain.processing import Processing
from common.domain.rendition import Result
from common.domain.sentinels import empty_result_key, placeholder_mark
from common.observability.telemetry import (
    PROCESSED,
    log,
    stage,
)
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.renderer import Renderer, ResultBuffer
from common.usecases.announce import announce, announce_images
from common.usecases.fetch_file import (
    MarkFiles,
    NewPath,
    fetch_file,
    find_mark,
    full_disk_is_an_outage,
    mark_is_gone,
    temporary_paths,
)
from worker.jobs.end_attempt import record_final
from worker.jobs.held_jobs import Claim, HeldJobs
from worker.renders.serve_call import parse_cached

# Releasing an image's other renditions discards the decoded picture.
# So they keep their turn for this multiple of the time that decoding took.
DECODING_FACTOR = 3
# The limit of that, as a multiple of TURN_SECONDS.
LONGEST_FACTOR = 10


class SourceFiles:
    """The files that all renditions of an image use. Small ones stay in memory. The first large one makes a temporary folder."""

    def __init__(self, ports: Ports, marks: MarkFiles) -> None:
        self._ports = ports
        self._marks = marks
        self._closing = ExitStack()
        self._path = self._closing.enter_context(temporary_paths())
        self._source: Path | bytes | None = None
        self.shared: BinaryIO | None = None
        """The pixels that the renderer has decoded once for all renditions."""
        self.unshared: list[Processing] = []
        """The processings that will share one decoded picture. Empty once the renderer has been asked to decode it."""
        self.kept_until = 0.0
        """Until then, by the event loop's clock, the decoded picture is worth keeping."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._closing.close()
        self._source = None

    async def source(self, job: Job) -> Path | bytes:
        """Fetches the image's file the first time.

        Raises BlobNotFound, Unavailable, and RenderInterrupted if the store returns other bytes than were uploaded."""
        if self._source is None:
            with stage("fetch"):
                self._source = await fetch_file(self._ports, job.upload.raw_object, self._path)
        return self._source

    async def mark(self, job: Job, mark_id: UUID, new_path: NewPath) -> Path | bytes:
        """Returns the file of a watermark. Checks in the database each time that the job may use it. Raises as `MarkFiles` does."""
        if (mark := await find_mark(self._ports, job.owner, mark_id)) is None:
            self._marks.forget(str(mark_id))
            raise mark_is_gone(mark_id)
        return await self._marks.fetch(self._ports, mark.raw_object, new_path)

    async def share(self, renderer: Renderer, job: Job) -> None:
        """Decodes a still picture once for all renditions. Later calls do nothing. Raises PictureRefused."""
        if self.unshared and job.upload.frames == 1:
            now = asyncio.get_running_loop().time
            began, processings, self.unshared = now(), self.unshared, []
            self.shared = await renderer.share(
                await self.source(job), (job.upload.width, job.upload.height), processings, job.owner
            )
            if self.shared is not None:
                self._closing.enter_context(self.shared)
            self.kept_until = now() + min(DECODING_FACTOR * (now() - began), LONGEST_FACTOR * TURN_SECONDS)


@dataclass(frozen=True, slots=True)
class ImageWork:
    """What the attempts at one image's renditions share. They complete one by one, because each locks the image's first row."""

    renderer: Renderer
    held: HeldJobs
    claim: Claim
    files: SourceFiles
    completing: asyncio.Lock = field(default_factory=asyncio.Lock)


async def attempt_job(ports: Ports, work: ImageWork, job: Job, is_rendered: asyncio.Event) -> None:
    """Makes the job's picture, and completes its row. Sets `is_rendered` once it needs neither a process nor the image's files."""
    with full_disk_is_an_outage(), temporary_paths() as new_path:
        result, content = await _render(work, job, new_path)
        is_rendered.set()
        with work.held.storing(result.size_bytes):
            if not job.is_original_only:
                with stage("put"):
                    await ports.blobs.put(Bucket.PROCESSED, result.key, content, result.content_type)
            async with work.completing:
                await _complete(ports, job, result)


async def _complete(ports: Ports, job: Job, result: Result) -> None:
    if job.is_original_only:
        # Its picture isn't stored. Only the placeholder is worth keeping.
        result = replace(result, key=empty_result_key(job.id), size_bytes=0, sha256=placeholder_mark(is_final=True))
    with stage("complete"):
        completed = await ports.jobs.complete(job.id, job.fence, result)
    if completed is None:
        PROCESSED.labels("fenced").inc()
        log.warning("result dropped: the image is gone or was taken over", attempt=job.attempts)
        await ports.blobs.delete(Bucket.PROCESSED, job.result_key)
        return
    PROCESSED.labels("completed").inc()
    ports.tally.completed += 1
    record_final(completed.job, is_retried=job.is_retried)
    await announce_images(ports, completed.affected)
    await announce(ports, completed.job)
    log.info("image completed", attempt=job.attempts, width=result.width, height=result.height, size_bytes=result.size_bytes)


async def _render(work: ImageWork, job: Job, new_path: NewPath) -> tuple[Result, Path | bytes]:
    files = work.files
    source = await files.source(job)
    steps = parse_cached(job.work)
    marks = [await files.mark(job, mark_id, new_path) for mark_id in steps.marks]
    # A large file often has a large result, which then needn't pass through memory.
    target = new_path() if isinstance(source, Path) else ResultBuffer(new_path)
    with stage("render"):
        async with work.held.process(work.claim, job):
            await files.share(work.renderer, job)
            rendered = await work.renderer.render(source, target, steps, job.owner, marks, files.shared)
    result = Result(key=job.result_key, **{each.name: getattr(rendered, each.name) for each in fields(rendered)})
    return result, target.content if isinstance(target, ResultBuffer) else target

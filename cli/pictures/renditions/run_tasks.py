"""Runs the tasks of a command for many images, and waits for their pictures.

A task is the work on one picture. Starting it usually queues a job for the workers. The task is then pending, and the
runner polls the database until the job has an outcome.

A remake is a job that replaces an existing picture. A job is denied if the object store refuses access to its file.
"""

import asyncio
import time
from collections import defaultdict, deque
from collections.abc import AsyncIterator, Coroutine, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Any
from uuid import UUID

from cli.pictures.renditions.add_to_all import ORIGIN_UNREACHABLE
from cli.pictures.renditions.report import ORIGINAL_DELETED, Report
from cli.pictures.renditions.task import ImageChanged, Task, job_of, watermarks_of
from common.domain.images.image import Upload
from common.domain.images.rendition import Remake
from common.domain.jobs.job import FILE_DENIED, AttemptError, Job
from common.errors import (
    Archived,
    FileLost,
    ImageNotFound,
    ImageProcessorError,
    NotMigrated,
    OriginalDeleted,
    OriginFailed,
    RemakePending,
    SourceUnknown,
    Unreadable,
    WrongConfiguration,
)
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap
from common.usecases.fetch_file import stored_sha256
from common.usecases.read_object import read_object
from gateway.overview.summarize import running_workers

CONCURRENT_CALLS = 16
IDS_IN_QUERY = 200
QUERIES_AT_ONCE = 2
POLL_SECONDS = 0.5
PROGRESS_SECONDS = 5.0
# The queue should hold about this many seconds of work. So the runner keeps as many jobs queued as have ended in that
# time, within the next three bounds.
QUEUED_WORK_SECONDS = 5
MIN_QUEUED = 100
QUEUED_PER_PROCESS = 4
MAX_QUEUED = 5000
# The command stops if this many pictures fail before any succeeds.
MAX_FIRST_FAILURES = 100
CHANGED_MEANWHILE = "it was changed or deleted meanwhile"


async def jobs_by_image(ports: Ports, image_ids: Sequence[UUID], report: Report) -> dict[UUID, list[Job[Upload]]]:
    """Returns all jobs of the images, by image. An image that is gone has an empty list."""
    batches = [image_ids[start : start + IDS_IN_QUERY] for start in range(0, len(image_ids), IDS_IN_QUERY)]
    queries = [partial(ports.catalog.all_jobs, batch) for batch in batches]
    found = defaultdict(list)
    for jobs in await overlap(report.retry, queries, QUERIES_AT_ONCE):
        for job in jobs:
            found[job.image_id].append(job)
    return found


async def count_processes(ports: Ports, report: Report) -> int:
    """Returns how many render processes the workers have, and tells the user if no worker runs."""
    workers = running_workers(await report.retry(ports.reports.figures))
    if not workers:
        report.print_progress("No worker is running. Start `serve` or a worker, and this command goes on.")
    return sum(worker.processes for worker in workers)


@asynccontextmanager
async def in_background(work: Coroutine[None, None, None]) -> AsyncIterator[None]:
    """Runs `work` during the block, and cancels it when the block ends."""
    task = asyncio.create_task(work)
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


class TaskRunner:
    """Starts tasks, and counts their outcomes in the report.

    It keeps only enough jobs queued for the workers to stay busy, so that they finish soon after Ctrl-C.
    """

    def __init__(self, ports: Ports, report: Report) -> None:
        self._ports = ports
        self._report = report
        self._pending: list[Task] = []
        self._end_times: deque[float] = deque(maxlen=MAX_QUEUED)
        self._worker_processes = 0
        self._next_poll_at = 0.0
        self._started_at = time.monotonic()
        # The images of pending tasks whose files were found readable.
        self._readable_image_ids: set[UUID] = set()
        # The latest errors of the jobs that were still waiting at the last poll.
        self._waiting_job_errors: list[AttemptError] = []

    async def run(self, pages: AsyncIterator[list[Task]]) -> None:
        """Starts all tasks, and waits until each has an outcome."""
        async with in_background(self._show_progress()):
            async for page in pages:
                if not await self._start_all(page):
                    self._report.print_finding(
                        f"Stopped, because the first {MAX_FIRST_FAILURES} pictures have all failed."
                    )
                    return
                if time.monotonic() > self._next_poll_at + POLL_SECONDS:
                    await self._poll()
            while self._pending:
                await self._poll()

    async def _start_all(self, tasks: list[Task]) -> bool:
        """Starts the tasks as the queue allows. Returns False if too many failures have stopped it."""
        while tasks:
            free_slots = self._queue_limit() - len(self._pending)
            if free_slots > 0:
                await overlap(self._start, tasks[:free_slots], CONCURRENT_CALLS)
                tasks = tasks[free_slots:]
            elif self._pending:
                await self._poll()
            else:
                return False  # with nothing pending, only the first failures can have used up the limit
        return True

    def _queue_limit(self) -> int:
        """Returns how many tasks may be pending now."""
        since = time.monotonic() - QUEUED_WORK_SECONDS
        recently_ended = sum(ended_at > since for ended_at in self._end_times)
        limit = max(MIN_QUEUED, QUEUED_PER_PROCESS * self._worker_processes, recently_ended)
        # Unchanged pictures count as successes, because an earlier run may have made them. Otherwise a second run, with
        # only that run's failures left at its beginning, would always stop there.
        has_succeeded = self._report.done or self._report.unchanged
        if not has_succeeded:
            limit = min(limit, MAX_FIRST_FAILURES - len(self._report.failed))
        return min(limit, MAX_QUEUED)

    async def _start(self, task: Task) -> None:
        """Starts a task and adds it to the pending tasks, or counts its outcome if it has one at once."""
        try:
            freed_bytes = await self._report.retry(partial(self._try_start, task))
        except NotMigrated, WrongConfiguration:
            raise
        except ImageChanged:
            self._report.skipped.add(CHANGED_MEANWHILE)
            return
        except ImageProcessorError as error:
            self._count_start_error(task, error)
            return

        if task.is_removal:
            self._report.add_success(task.old_bytes, max(0, task.old_bytes - freed_bytes))
        else:
            self._pending.append(task)

    async def _try_start(self, task: Task) -> Any:
        """Calls the task's `start`.

        RemakePending means that another remake of the picture must end first, and `Report.retry` then tries again. If
        that remake can't read its files, the wait would never end, so this raises the file's error instead.
        """
        try:
            return await read_object(self._ports.blobs, Bucket.RAW, task.start)
        except RemakePending:
            jobs = await self._ports.catalog.all_jobs([task.image.id])
            if any(isinstance(job.task, Remake) and job.denied_since for job in jobs):
                raise FileLost(FILE_DENIED) from None
            await self._check_readable(task, jobs)
            raise

    def _count_start_error(self, task: Task, error: ImageProcessorError) -> None:
        is_deleted = isinstance(error, ImageNotFound) and not isinstance(error, FileLost)
        if is_deleted:
            self._report.skipped.add(CHANGED_MEANWHILE)
        elif isinstance(error, OriginalDeleted) and error.mark_id is None:
            self._report.skipped.add(ORIGINAL_DELETED)
        elif isinstance(error, OriginFailed | SourceUnknown):
            self._report.add_failure(task.image, ORIGIN_UNREACHABLE)
        else:
            self._report.add_failure(task.image, error.detail)

    async def _poll(self) -> None:
        """Reads the jobs of the pending tasks, and counts the tasks that have ended."""
        await asyncio.sleep(self._next_poll_at - time.monotonic())
        image_ids = list({task.image.id for task in self._pending})
        jobs = await jobs_by_image(self._ports, image_ids, self._report)

        self._waiting_job_errors.clear()
        still_pending = []
        for task in self._pending:
            job = job_of(task, jobs[task.image.id])
            if job and not job.has_outcome and not job.denied_since:
                still_pending.append(task)
                if job.last_error:
                    self._waiting_job_errors.append(job.last_error)
            else:
                self._count_outcome(task, job)
                self._end_times.append(time.monotonic())
        self._pending = still_pending
        self._next_poll_at = time.monotonic() + POLL_SECONDS

        # If no task has ended for a while, the jobs may be waiting for files that can't be read.
        last_progress = self._end_times[-1] if self._end_times else self._started_at
        if time.monotonic() > last_progress + PROGRESS_SECONDS:
            await self._fail_unreadable_tasks(jobs)

    def _count_outcome(self, task: Task, job: Job | None) -> None:
        """Counts a task whose job has ended, is gone, or is denied."""
        if job is None:
            self._report.skipped.add(CHANGED_MEANWHILE)
            return
        is_denied = not job.has_outcome  # `_poll` passes on no other unfinished job
        if is_denied:
            self._report.add_failure(task.image, FILE_DENIED)
            return

        rendition = job.rendition
        failure = rendition.failure or rendition.remake_failure
        has_planned_steps = rendition.processing == task.processing
        if has_planned_steps and rendition.result and rendition.result != task.old_result:
            self._report.add_success(task.old_bytes, rendition.result.size_bytes)
        elif failure:
            self._report.add_failure(task.image, failure.detail, cause=failure.code)
        elif task.is_repair:
            detail = "Another request has replaced the repair. Run the command again."
            self._report.add_failure(task.image, detail, cause="overtaken")
        else:
            self._report.skipped.add(CHANGED_MEANWHILE)

    async def _fail_unreadable_tasks(self, jobs: dict[UUID, list[Job[Upload]]]) -> None:
        """Gives up the pending tasks whose original or watermark can't be read.

        Their jobs wait until the file is back, which would keep the command from ever ending.
        """

        async def check(task: Task) -> None:
            try:
                await self._report.retry(partial(self._check_readable, task, jobs[task.image.id]))
            except (Unreadable, Archived) as error:
                self._pending.remove(task)
                self._report.add_failure(task.image, error.detail)

        unchecked = [task for task in self._pending if task.image.id not in self._readable_image_ids]
        await overlap(check, unchecked, CONCURRENT_CALLS)
        # The tasks that are still pending have passed the check.
        self._readable_image_ids = {task.image.id for task in self._pending}

    async def _check_readable(self, task: Task, jobs: Sequence[Job]) -> None:
        """Reads the task's original and watermarks. Raises Unreadable and Archived."""
        for image_id in (task.image.id, *watermarks_of(task, jobs)):
            try:
                await stored_sha256(self._ports, Bucket.RAW, str(image_id))
            except (Unreadable, Archived) as error:
                if image_id != task.image.id:
                    error.detail = f"The watermark {image_id} can't be used. {error.detail}"
                raise

    async def _show_progress(self) -> None:
        while True:
            await asyncio.sleep(PROGRESS_SECONDS)
            self._report.print_progress(self._report.progress())
            if self._waiting_job_errors:
                latest = max(self._waiting_job_errors, key=lambda error: error.at)
                self._report.print_progress(f"The workers' last error: {latest.detail}")
            if self._pending:
                self._worker_processes = await count_processes(self._ports, self._report)

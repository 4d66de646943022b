"""A task: the work that a command for many images does on one picture."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from common.domain.images.image import Upload
from common.domain.images.image_edit import processings_by_name
from common.domain.images.rendition import Remake, Rendition, Result
from common.domain.jobs.job import Job
from common.domain.processings.processing import parse


class ImageChanged(Exception):
    """A task's image has changed since it was planned, so the task is skipped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Task:
    """The work on one picture.

    Attributes:
        old: The rendition as it was when the task was planned, or None for a new rendition.
        start: Queues the job. For a removal, it frees the picture at once and returns the freed bytes.
        name: The rendition's name. A remake can move the picture to another job, so the job is found by this name.
            A repair has no name, and its job is found by `processing`.
        processing: The steps that the new picture will have, or None for a removal.
    """

    image: Upload
    old: Rendition | None
    start: Callable[[], Awaitable[Any]]
    name: str | None = None
    processing: str | None = None

    @property
    def old_result(self) -> Result | None:
        return self.old.result if self.old else None

    @property
    def old_bytes(self) -> int:
        return self.old_result.size_bytes if self.old_result else 0

    @property
    def is_removal(self) -> bool:
        """Whether the task only frees a picture, and so needs no job."""
        return self.processing is None

    @property
    def is_repair(self) -> bool:
        """Whether the task makes a damaged result again for `verify --repair`."""
        return self.name is None and not self.is_removal


def job_of(task: Task, jobs: Sequence[Job[Upload]]) -> Job | None:
    """Returns the job that makes the task's picture, among the jobs of its image."""
    processing = task.processing
    if task.name and jobs:
        processing = processings_by_name(jobs[0].original, [job.rendition for job in jobs]).get(task.name)
    return next((job for job in jobs if job.rendition.processing == processing), None)


def watermarks_of(task: Task, jobs: Sequence[Job]) -> set[UUID]:
    """Returns the ids of the watermarks that the task needs, or that a remake in its way needs."""
    processings = [task.processing]
    for job in jobs:
        is_tasks_job = task.old is not None and task.old.id == job.id
        if isinstance(job.task, Remake) and (job.rendition.is_first or is_tasks_job):
            processings.append(job.task.processing)
    return {mark for text in processings if text for mark in parse(text, keeps_unknown=True).marks}

"""What a worker hands in for a batch of jobs, and what results from each job's end."""

from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from common.domain.images.image import Image
from common.domain.images.rendition import Result
from common.domain.jobs.job import Job

# Larger batches save little more, and an urgent job would wait behind them.
MAX_BATCH = 4


class Completion(NamedTuple):
    job_id: UUID
    fence: int
    result: Result


@dataclass(frozen=True, slots=True)
class EndedJob:
    """A job that has completed or failed.

    `affected`: the images that lost their key, were deleted or got a placeholder as a result. The caller tells their
    readers.
    """

    job: Job
    affected: list[Image]

"""Estimates how long jobs keep a worker busy, so that the scheduler can share the workers fairly among lanes.

docs/architecture.md explains the scheduler.
"""

from collections.abc import Sequence
from functools import lru_cache

from common.domain.jobs.job import Job
from common.domain.processings.cost import render_seconds
from common.domain.processings.processing import parse
from common.errors import InvalidProcessing
from common.formats import Format, Size

# An image has a worker for this long. After that, its further renditions give way to other lanes.
TIME_SLICE_SECONDS = 1.0
# The time that a job spends on statements, requests and messages.
OVERHEAD_SECONDS = 0.005
FETCHED_BYTES_PER_SECOND = 100e6


def estimated_seconds(job: Job) -> float:
    """Returns about how long the job keeps a worker busy."""
    original = job.original
    rendering = _cached_render_seconds(
        job.task.processing, original.content_type, (original.width, original.height), original.frames
    )
    return OVERHEAD_SECONDS + original.size_bytes / FETCHED_BYTES_PER_SECOND + rendering


def turn_costs(jobs: Sequence[Job]) -> list[int]:
    """Returns for each of an image's jobs the milliseconds of a turn that begins with that job.

    A *turn* is the time for which one image has a worker: the job, and then later jobs for up to TIME_SLICE_SECONDS.
    """
    costs = []
    later_seconds = 0.0
    for job in reversed(jobs):
        own_seconds = estimated_seconds(job)
        costs.append(round(1000 * (own_seconds + min(later_seconds, TIME_SLICE_SECONDS))))
        later_seconds += own_seconds
    return costs[::-1]


@lru_cache(maxsize=64)
def _cached_render_seconds(processing: str, content_type: str, size: Size, frames: int) -> float:
    try:
        return render_seconds(parse(processing), Format(content_type), size, max(1, frames))
    except InvalidProcessing, ValueError:
        return 0.0  # a step or a format of a later version, which the attempt reports at once

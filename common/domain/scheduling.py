"""What a job's turn costs. docs/architecture.md explains the scheduler."""

from collections.abc import Sequence
from functools import lru_cache

from common.domain.cost import render_seconds
from common.domain.job import Job
from common.domain.processing import parse
from common.errors import InvalidProcessing
from common.formats import Format, Size

# An image's further renditions are made in the same turn for this long. After that, they give way to other accounts.
TURN_SECONDS = 1.0
# What each job takes beside its render: statements, requests and messages.
OVERHEAD_SECONDS = 0.005
FETCHED_BYTES_PER_SECOND = 100e6


def estimated_seconds(job: Job) -> float:
    """Returns about how long the job keeps a worker busy."""
    upload = job.upload
    rendering = _render_seconds(job.work, upload.content_type, (upload.width, upload.height), upload.frames)
    return OVERHEAD_SECONDS + upload.size_bytes / FETCHED_BYTES_PER_SECOND + rendering


def turn_costs(jobs: Sequence[Job]) -> list[int]:
    """Returns for each of an image's jobs the milliseconds of a turn that begins with it, and goes on with the later ones."""
    costs, later = [], 0.0
    for job in reversed(jobs):
        own = estimated_seconds(job)
        costs.append(round(1000 * (own + min(later, TURN_SECONDS))))
        later += own
    return costs[::-1]


@lru_cache(maxsize=64)
def _render_seconds(processing: str, content_type: str, size: Size, frames: int) -> float:
    try:
        return render_seconds(parse(processing), Format(content_type), size, max(1, frames))
    except (InvalidProcessing, ValueError):
        return 0.0  # a step or a format of a later version, which the attempt reports at once

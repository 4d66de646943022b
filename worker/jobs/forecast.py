"""Predicts how long jobs take on this machine, and so how many a worker should claim.

A render process should never wait for a download. So a worker claims ahead as much rendering as one fetch takes. A job
that is storing its result doesn't count, because it needs no process. Claiming more would keep jobs from idle workers,
and make urgent ones wait.

In a backlog, a worker also claims a few quick jobs at once, which saves database statements.
"""

import math
from string import digits
from typing import NamedTuple

from common.domain.jobs.forecast import needs_job
from common.domain.jobs.job import Job
from common.domain.jobs.turn_cost import estimated_seconds
from common.runtime.cache import Cache
from worker.jobs.claim import Claim, now

# Fetches vary, so the rendering that is claimed ahead covers this multiple of an average fetch, up to the limit.
FETCH_MARGIN = 1.5
MAX_AHEAD_SECONDS = 0.18
# An urgent job may have to wait behind a whole batch.
MAX_BATCH_SECONDS = 0.1
# After a wrong forecast, the worker claims cautiously for this long.
DISTRUST_SECONDS = 2.0
_WITHOUT_NUMBERS = str.maketrans("", "", digits)


class _Kind(NamedTuple):
    """Jobs of one kind are assumed to miss their estimates by the same factor."""

    content_type: str
    steps_without_numbers: str
    has_other_renditions: bool


class Forecast:
    """Corrects the estimates of jobs by the measured times of fetches and renders.

    `unrendered` are the worker's claims that still need a process.
    """

    def __init__(self, processes: int) -> None:
        self._processes = processes
        self._fetch_seconds = 0.0
        self._distrust_until = -math.inf
        # For each kind of job, the time that it takes on this machine divided by its estimate.
        self._factors: Cache[_Kind, float] = Cache(256, math.inf)

    def expected_seconds(self, job: Job) -> float:
        return estimated_seconds(job) * (self._factors.get(_kind_of(job)) or 1)

    def needs_job(self, unrendered: list[Claim]) -> bool:
        """Whether a render process would soon be idle without another job."""
        quick_seconds = [each.expected_seconds for each in unrendered if not (each.is_slow or each.has_waiting_links)]
        occupied_processes = len(unrendered) - len(quick_seconds)
        fetch_seconds = min(FETCH_MARGIN * self._fetch_seconds, MAX_AHEAD_SECONDS) if self._is_trusted() else 0
        return needs_job(self._processes, occupied_processes, quick_seconds, fetch_seconds)

    def batch_seconds(self, last_claimed: Job, unrendered: list[Claim]) -> float:
        """Returns the estimated seconds that the next claim may take in all.

        It is 0 unless there is a backlog of quick jobs.
        """
        is_backlog = last_claimed.age_seconds >= MAX_AHEAD_SECONDS  # an idle worker would have taken that job sooner
        if not is_backlog or not self._is_trusted():
            return 0

        factor = self._factors.get(_kind_of(last_claimed))
        if not factor or any(each.is_slow for each in unrendered):
            return 0

        waiting_seconds = sum(each.expected_seconds for each in unrendered[self._processes :])
        room_seconds = MAX_AHEAD_SECONDS - waiting_seconds / self._processes
        batch_seconds = max(0, min(MAX_BATCH_SECONDS, room_seconds))
        # The claim adds up uncorrected estimates, so a machine that is slower than they assume gets fewer jobs.
        return batch_seconds / max(1, factor)

    def learn_from_fetch(self, seconds: float) -> None:
        """Moves the average time of a fetch a quarter of the way to this one."""
        self._fetch_seconds += (min(seconds, MAX_AHEAD_SECONDS) - self._fetch_seconds) / 4

    def learn_from_render(self, job: Job, seconds: float) -> None:
        """Moves the factor for this kind of job a quarter of the way to the measured one."""
        measured = seconds / estimated_seconds(job)
        if measured:
            kind = _kind_of(job)
            previous = self._factors.get(kind) or measured
            self._factors.put(kind, (3 * previous + measured) / 4)

    def distrust(self) -> None:
        """For a while, the worker claims no batches, and nothing to cover the time of a fetch."""
        self._distrust_until = now() + DISTRUST_SECONDS

    def _is_trusted(self) -> bool:
        return now() >= self._distrust_until


def _kind_of(job: Job) -> _Kind:
    return _Kind(job.original.content_type, job.task.processing.translate(_WITHOUT_NUMBERS), job.has_others)

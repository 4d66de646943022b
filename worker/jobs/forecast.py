"""How long a job takes on this machine, and so how much a worker claims.

A render process should never wait for the store. So a worker claims ahead as much rendering as one fetch takes, and a
job that is storing its result needs no process. More would only keep jobs from idle workers, and make urgent ones wait.
Only in a backlog, it claims a few quick jobs at once, which saves statements.
"""

import math
from string import digits

from common.domain.cost import estimated_seconds
from common.domain.forecast import needs_job
from common.domain.job import Job
from common.runtime.cache import Cache
from worker.jobs.claim import Claim, now

# Fetches vary, so the rendering that is claimed ahead covers this multiple of an average fetch, up to the limit.
FETCH_MARGIN = 1.5
MAX_AHEAD_SECONDS = 0.18
# An urgent job may have to wait behind a whole batch.
MAX_BATCH_SECONDS = 0.1
DISTRUST_SECONDS = 2.0
_WITHOUT_NUMBERS = str.maketrans("", "", digits)


class Forecast:
    """Learns from each fetch and render.

    `unrendered` are the worker's claims that still need a process.
    """

    def __init__(self, processes: int) -> None:
        self._processes = processes
        self._fetch_seconds = 0.0
        self._distrust_until = -math.inf
        # For each kind of job, the time that it takes on this machine divided by its estimate.
        self._factors: Cache[tuple[str, str, bool], float] = Cache(256, math.inf)

    def expected_seconds(self, job: Job) -> float:
        return estimated_seconds(job) * (self._factors.get(_kind_of(job)) or 1)

    def needs_job(self, unrendered: list[Claim]) -> bool:
        quick = [each.expected_seconds for each in unrendered if not (each.is_slow or each.has_waiting_links)]
        fetch_seconds = (
            min(FETCH_MARGIN * self._fetch_seconds, MAX_AHEAD_SECONDS) if now() >= self._distrust_until else 0
        )
        return needs_job(self._processes, len(unrendered) - len(quick), quick, fetch_seconds)

    def batch_seconds(self, last_claimed: Job, unrendered: list[Claim]) -> float:
        """Returns the estimated seconds that the next claim may take in all.

        It is 0 unless there is a backlog of quick jobs.
        """
        is_backlog = last_claimed.age_seconds >= MAX_AHEAD_SECONDS  # an idle worker would have taken that job sooner
        if not is_backlog or now() < self._distrust_until:
            return 0
        factor = self._factors.get(_kind_of(last_claimed))
        if not factor or any(each.is_slow for each in unrendered):
            return 0
        ahead_seconds = sum(each.expected_seconds for each in unrendered[self._processes :])
        return max(0, min(MAX_BATCH_SECONDS, MAX_AHEAD_SECONDS - ahead_seconds / self._processes)) / max(1, factor)

    def learn_from_fetch(self, seconds: float) -> None:
        self._fetch_seconds += (min(seconds, MAX_AHEAD_SECONDS) - self._fetch_seconds) / 4

    def learn_from_render(self, job: Job, seconds: float) -> None:
        if factor := seconds / estimated_seconds(job):
            kind = _kind_of(job)
            self._factors.put(kind, (3 * (self._factors.get(kind) or factor) + factor) / 4)

    def distrust(self) -> None:
        """For a while, the worker claims no batches, and nothing to cover the time of a fetch."""
        self._distrust_until = now() + DISTRUST_SECONDS


def _kind_of(job: Job) -> tuple[str, str, bool]:
    return job.upload.content_type, job.work.translate(_WITHOUT_NUMBERS), job.has_others

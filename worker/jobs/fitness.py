"""Whether this worker is fit to take jobs.

worker/watch_fitness.py runs the checks, and records their results here. The consumer and the claimer act on them.
"""

import asyncio
import math

from worker.jobs.claim import now

UNFIT_PAUSE_SECONDS = 1.0
MAX_PAUSE_SECONDS = 5.0


class Fitness:
    """Whether this worker can do jobs at the moment.

    `is_unfit`: the worker can't use the object store or its temporary folder.

    `defers_to_peers`: it is unfit while another worker is fit. So it receives and claims nothing, and only finishes its
    jobs.

    `met_outage`: is set when a job has run into an outage, and wakes the check.
    """

    def __init__(self) -> None:
        self.is_unfit = False
        self.defers_to_peers = False
        self.met_outage = asyncio.Event()
        self._deferring_changed = asyncio.Event()
        self._paused_until = -math.inf

    @property
    def is_paused(self) -> bool:
        return now() < self._paused_until

    def pause_after_outage(self, seconds_per_job: float) -> None:
        """Delays the next claim.

        Failing is quicker than rendering, so a backlog would flood a service that is recovering.
        """
        seconds = UNFIT_PAUSE_SECONDS if self.is_unfit else min(seconds_per_job, MAX_PAUSE_SECONDS)
        self._paused_until = max(self._paused_until, now() + seconds)
        self.record_outage()

    def record_outage(self) -> None:
        """Makes the next check of fitness run sooner, and test a write."""
        self.met_outage.set()

    def forget_outage(self) -> None:
        self.met_outage.clear()

    def record_check(self, *, is_unfit: bool) -> None:
        self.is_unfit = is_unfit

    def defer_to_peers(self, defers: bool) -> None:
        if defers != self.defers_to_peers:
            self.defers_to_peers = defers
            self._deferring_changed.set()

    def next_change(self) -> asyncio.Event:
        """Returns an event that is set when `defers_to_peers` next changes.

        Only one caller can wait for it.
        """
        self._deferring_changed.clear()
        return self._deferring_changed

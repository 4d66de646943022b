"""End the long pauses that an outage has left behind.

A job's pauses grow while a service is down. When the service is back, the job shouldn't wait out the last one.
Without an outage, a job that keeps failing keeps its growing pauses.
"""

import asyncio
from datetime import timedelta

from common.observability.telemetry import log
from common.ports import Ports

# A worker checks its fitness about every 5 s. A longer gap between two good checks was an outage.
OUTAGE_SECONDS = 8
# Attempts that hung in an outage fail only after its end, so pauses stay short for this long.
RECOVERY_SECONDS = 60
SHORT_PAUSE = timedelta(seconds=4)
BATCH = 500


class Recovery:
    """Notices that an outage has ended, and then resumes its jobs for a while.

    Times are by the event loop's clock.
    """

    def __init__(self) -> None:
        self._last_fit_at: float | None = None  # None until the first good check
        self._resumes_until = 0.0

    def record_outage(self) -> None:
        """Makes the next good check count as the end of an outage."""
        self._last_fit_at = float("-inf")

    async def resume_after_outage(self, ports: Ports) -> None:
        """Resumes paused jobs if the worker has just started, or an outage has just ended.

        Call this after each check that finds the worker fit.
        """
        clock = asyncio.get_running_loop().time
        if self._last_fit_at is not None and clock() - self._last_fit_at > OUTAGE_SECONDS:
            self._resumes_until = clock() + RECOVERY_SECONDS
        should_resume = self._last_fit_at is None or clock() < self._resumes_until

        try:
            if should_resume:
                await _resume_jobs(ports)
        except Exception as error:  # noqa: BLE001 - the pauses also end by themselves
            log.warning("resuming jobs postponed", reason=getattr(error, "reason", repr(error)))
        else:
            self._last_fit_at = clock()


async def _resume_jobs(ports: Ports) -> None:
    """Ends the long pauses, unless another worker has just done so."""
    if not await ports.upkeep.claim_chore("resume jobs", SHORT_PAUSE):
        return
    while count := await ports.dispatch.end_outage_pauses(SHORT_PAUSE, BATCH):
        log.info("jobs resumed after an outage", jobs=count)

"""End the long pauses that an outage has left behind.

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
    """Knows when this worker was last fit, and until when it resumes the jobs of an outage.

    Both times are by the event loop's clock.
    """

    def __init__(self) -> None:
        self._fit_at: float | None = None
        self._ends_at = 0.0

    def record_outage(self) -> None:
        self._fit_at = float("-inf")

    async def resume_after_outage(self, ports: Ports) -> None:
        """Call this after each check that finds the worker fit.

        It asks the database only at the start and after an outage.
        """
        clock = asyncio.get_running_loop().time
        if self._fit_at is not None and clock() - self._fit_at > OUTAGE_SECONDS:
            self._ends_at = clock() + RECOVERY_SECONDS
        try:
            if (self._fit_at is None or clock() < self._ends_at) and await ports.upkeep.claim_chore(
                "resume jobs", SHORT_PAUSE
            ):
                while count := await ports.dispatch.end_outage_pauses(SHORT_PAUSE, BATCH):
                    log.info("jobs resumed after an outage", jobs=count)
            self._fit_at = clock()
        except Exception as error:  # noqa: BLE001 - the pauses also end by themselves
            log.warning("resuming jobs postponed", reason=getattr(error, "reason", repr(error)))

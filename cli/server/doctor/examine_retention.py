"""Reports whether a single server has paused its deletions because its clock may be wrong."""

from typing import TYPE_CHECKING

from cli.server.doctor.finding import Finding, Grade
from common.domain.wrong_clock import CHECK_CLOCK

if TYPE_CHECKING:
    from common.adapters.sql.jobs.upkeep import Upkeep


async def examine_retention(upkeep: Upkeep) -> Finding:
    """Warns during a pause, and also if a stopped server would begin one now."""
    clock = await upkeep.retention_clock()
    if clock and (reason := clock.pause_reason(await upkeep.now())):
        return Finding(level=Grade.WARNING, detail=reason, advice=CHECK_CLOCK)
    return Finding(detail="retention and the trash aren't paused")

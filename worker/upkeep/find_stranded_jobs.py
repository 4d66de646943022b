"""Find jobs that no worker would claim, and hand them to the dispatcher.

An image's further renditions have no turn, because they are claimed with the first. They are stranded if that one ends
without them, for example because it is removed.
"""

from datetime import timedelta

from common.errors import Unavailable
from common.observability.telemetry import log
from common.ports import Ports

JOBS_PER_OWNER = 100


async def find_stranded_jobs(ports: Ports, every: timedelta) -> None:
    """Only one worker searches in each period of length `every`."""
    try:
        if await ports.upkeep.claim_chore("stranded jobs", every):
            await ports.dispatch.make_stranded_due(JOBS_PER_OWNER)
    except Unavailable as error:
        log.warning("search for stranded jobs postponed", service=error.service, reason=error.reason)

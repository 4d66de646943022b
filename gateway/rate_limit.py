"""Count a request against a payer's rate."""

from common.domain.accounts.payer import Payer
from common.errors import RateLimited, Unavailable
from common.observability.telemetry import RATE_LIMITED, RATE_UNKNOWN, log
from common.ports import Ports
from common.ports.work_limits import WorkLimits


async def check_rate(ports: Ports, limits: WorkLimits, payer: Payer) -> None:
    """Counts a request of the payer.

    Raises RateLimited. Admits everybody while the rates can't be looked up.
    """
    if ports.limiter is None:
        return
    # Otherwise a burst could use up the cache's connections, and pass uncounted.
    async with limits.reads.slot(payer):
        try:
            await ports.limiter.admit(str(payer))
        except RateLimited:
            RATE_LIMITED.inc()
            raise
        except Unavailable as error:
            RATE_UNKNOWN.inc()
            log.debug("rate not looked up", reason=error.reason)

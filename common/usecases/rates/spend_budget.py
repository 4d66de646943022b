"""Count unsigned work against a public source's budgets. Signed requests, and all while Redis is unavailable, are admitted.

A source has two budgets of `new_per_minute`: one for what is stored, and one for the paths that its origin is asked for. So missing
paths can't use up the first. One client's address gets half of each.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import TypeVar

from common.domain.job import Job
from common.domain.turns import estimated_seconds
from common.errors import RateLimited, Unavailable
from common.observability.telemetry import RATE_UNKNOWN, log
from common.ports import Ports
from common.usecases.rates.requester import Requester

# A size counts once more for each of these that it is estimated to take.
UNIT_SECONDS, UNIT_BYTES = 0.5, 4 * 1024 * 1024
_STORED, _PATHS = "source", "paths of"

T = TypeVar("T")


@asynccontextmanager
async def spending_on_fetch(ports: Ports, requester: Requester) -> AsyncIterator[Callable[[], Awaitable[None]]]:
    """Wraps a request to the origin. If the block raises an error, it counts only as a missing path. Raises RateLimited.

    Yields a function that counts the file as stored before the block ends."""
    is_paid = False

    async def pay() -> None:
        nonlocal is_paid
        if not is_paid:
            is_paid = True
            with suppress(RateLimited):
                await _spend(ports, requester, _STORED, 1)

    await _spend(ports, requester, _STORED, 0)
    await _spend(ports, requester, _PATHS, 1)
    yield pay
    await pay()


async def spend_on_size(ports: Ports, requester: Requester, job: Job) -> None:
    """Counts a new size, and a costly or large one as several. Raises RateLimited."""
    units = 1 + int(max(estimated_seconds(job) / UNIT_SECONDS, job.expected_bytes / UNIT_BYTES))
    # Any size must fit into an address's half, even after its fetch.
    await _spend(ports, requester, _STORED, min(units, max(1, requester.source.new_per_minute // 4)))


async def on_own_budget(requester: Requester | None, shared: Callable[[], Awaitable[T]]) -> T:
    """Waits for a task that requesters share. Starts it again if it was refused only because of another client's address."""
    while True:
        try:
            return await shared()
        except RateLimited as error:
            if requester is None or error.address in ("", requester.address):
                raise


async def _spend(ports: Ports, requester: Requester, budget: str, units: int) -> None:
    """With 0 units, only checks that one is left."""
    if requester.is_signed:
        return
    name, address = requester.source.name, requester.address
    limiter, whole, own = ports.budgets[name], f"{budget} {name}", f"{budget} {name} for {address}"
    # An address pays double from a budget of the same size, which makes it half.
    doubled = min(2 * max(1, units), requester.source.new_per_minute)
    try:
        if address:
            # Neither may pay for a request that the other refuses.
            await limiter.check(whole, max(1, units))
            try:
                await (limiter.admit if units else limiter.check)(own, doubled)
            except RateLimited as error:
                error.address = address
                raise
        await (limiter.admit if units else limiter.check)(whole, max(1, units))
    except RateLimited as error:
        share = ", and half of them for one client" if error.address else ""
        error.detail = f"This source makes {error.limit} new pictures a minute{share}; try again in {error.reset_seconds} seconds."
        raise
    except Unavailable as error:
        RATE_UNKNOWN.inc()
        log.debug("budget not looked up", reason=error.reason)

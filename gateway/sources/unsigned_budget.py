"""Charges the work that unsigned requests cause to a public source's budgets.

A source has two budgets, each of `new_per_minute` *units*. The *storage budget* pays for fetched files and rendered
pictures. The *path budget* pays for each request to the origin. They are separate so that requests for missing paths,
which store nothing, can't use up the storage budget.

A single IP address may use only half of each budget. To enforce that with the same limiter, each address has a budget
of the source's size, and is charged double.

Signed requests cost nothing. While Redis is unavailable, all requests are admitted.
"""

import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

from common.domain.accounts.payer import Party, Payer
from common.domain.jobs.job import Lane
from common.domain.sources.source import Source
from common.errors import RateLimited, Unavailable
from common.observability.telemetry import RATE_UNKNOWN, log
from common.ports import Ports

# A unit of the budget stands for up to this much CPU time, and for this many bytes.
UNIT_SECONDS = 0.5
UNIT_BYTES = 4 * 1024 * 1024
# The keys of the two budgets in the rate limiter begin with these.
_STORAGE_BUDGET = "source"
_PATH_BUDGET = "paths of"
# An address is charged this many times the cost, which limits it to half of a budget.
_ADDRESS_COST_FACTOR = 2


@dataclass(frozen=True, slots=True)
class Visitor:
    """Who asks a source for a picture.

    `address` is the client's IP address, or "" if it is unknown. The address is left out of comparisons, so that
    concurrent visitors share a fetch or a render.
    """

    source: Source
    is_signed: bool
    address: str = field(default="", compare=False)

    @property
    def payer(self) -> Payer:
        return Payer(self.source.owner, Party.VISITORS if self.is_signed else Party.UNSIGNED_VISITORS)

    @property
    def source_payer(self) -> Payer:
        """The payer for the limits whose slots are held while the origin is awaited.

        Each source has its own, so a stalled origin holds up no other source of its owner.
        """
        return Payer(self.source.owner, self.payer.party, self.source.name)

    def lane(self, owner: str) -> Lane:
        """Returns the lane that the workers charge for a picture of this owner."""
        return Lane(owner, is_linked=True, is_unsigned=not self.is_signed)


@asynccontextmanager
async def spending_on_fetch(ports: Ports, visitor: Visitor) -> AsyncIterator[None]:
    """Pays for the fetch within the block: first for its path, and for its copy if the block succeeds.

    Raises RateLimited before the block if either budget is spent.
    """
    await _spend(ports, visitor, _STORAGE_BUDGET, 1, check_only=True)
    await spend_on_path(ports, visitor)
    yield
    with suppress(RateLimited):
        await _spend(ports, visitor, _STORAGE_BUDGET, 1)


async def spend_on_path(ports: Ports, visitor: Visitor) -> None:
    """Pays for asking the origin for a path. Raises RateLimited."""
    await _spend(ports, visitor, _PATH_BUDGET, 1)


async def check_path_budget(ports: Ports, visitor: Visitor) -> None:
    """Raises RateLimited if the budget for paths is spent."""
    await _spend(ports, visitor, _PATH_BUDGET, 1, check_only=True)


@dataclass(slots=True)
class VisitorBill:
    """Implements `Bill`: charges a worker's render to the storage budget, first by estimate and then by real cost.

    Attributes:
        seconds: The call's estimated CPU time.
        paid: The units that were paid in advance.
    """

    ports: Ports
    visitor: Visitor
    seconds: float = 0
    paid: int = 0

    async def admit(self, size_bytes: int = 0) -> None:
        """Pays the estimate in advance. Raises RateLimited."""
        units = 1 + int(max(self.seconds / UNIT_SECONDS, size_bytes / UNIT_BYTES))
        # Cap the advance at a quarter of the budget. An address has only half of the budget and has also paid for the
        # fetch, so without the cap an expensive picture would never be admitted.
        self.paid = min(units, max(1, self.visitor.source.new_per_minute // 4))
        await _spend(self.ports, self.visitor, _STORAGE_BUDGET, self.paid)

    async def charge(self, cpu_seconds: float) -> None:
        """Pays what the call has cost beyond its advance, even if that overdraws the budget."""
        visitor = self.visitor
        units = math.ceil(cpu_seconds / UNIT_SECONDS) - self.paid
        if units <= 0 or visitor.is_signed:
            return
        limiter = self.ports.budgets[visitor.source.name]
        with suppress(Unavailable):
            await limiter.charge(_source_key(_STORAGE_BUDGET, visitor), units)
            if visitor.address:
                await limiter.charge(_address_key(_STORAGE_BUDGET, visitor), _ADDRESS_COST_FACTOR * units)


async def _spend(ports: Ports, visitor: Visitor, budget: str, units: int, *, check_only: bool = False) -> None:
    """Pays from the source's budget and from the address's share of it. Raises RateLimited.

    With `check_only`, this checks that the units are available, but doesn't take them.
    """
    if visitor.is_signed:
        return
    limiter = ports.budgets[visitor.source.name]
    pay = limiter.check if check_only else limiter.admit
    try:
        if visitor.address:
            # The address must not pay for a request that the source's budget refuses.
            await limiter.check(_source_key(budget, visitor), units)
            address_units = min(_ADDRESS_COST_FACTOR * units, visitor.source.new_per_minute)
            try:
                await pay(_address_key(budget, visitor), address_units)
            except RateLimited as error:
                error.address = visitor.address
                raise
        await pay(_source_key(budget, visitor), units)
    except RateLimited as error:
        error.detail = _refusal_detail(error)
        raise
    except Unavailable as error:
        RATE_UNKNOWN.inc()
        log.debug("budget not looked up", reason=error.reason)


def _source_key(budget: str, visitor: Visitor) -> str:
    return f"{budget} {visitor.source.name}"


def _address_key(budget: str, visitor: Visitor) -> str:
    return f"{budget} {visitor.source.name} for {visitor.address}"


def _refusal_detail(error: RateLimited) -> str:
    share = ", and half of them for one client" if error.address else ""
    return f"This source makes {error.limit} new pictures a minute{share}; try again in {error.reset_seconds} seconds."

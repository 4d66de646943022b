"""Limits anonymous clients: a sender whose signature hasn't arrived yet, and one who uploads with a preset alone.

They are treated as a ticket's holders are. They take none of the owner's slots, and learn nothing about the owner.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext, suppress

from common.domain.accounts.payer import Party, Payer
from common.domain.sources.cloudinary import UploadPreset, budget_name
from common.domain.sources.source import Source
from common.errors import QuotaExceeded, RateLimited, Unavailable
from common.observability.telemetry import RATE_LIMITED, log
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.rate_limit import check_rate
from gateway.tickets.check_ticket import anonymous_errors, check_owners_rate

# A picture counts as at least this much of a preset's `max_bytes`, so that tiny ones can't fill the database.
MIN_COUNTED_BYTES = 16 * 1024


class AnonymousLimits:
    """The limits that all anonymous clients of one cloud share. Their work counts against `payer`."""

    def __init__(self, ports: Ports, limits: WorkLimits, source: Source) -> None:
        self._ports = ports
        self._limits = limits
        self._source = source
        self.payer = Payer(source.owner, Party.TICKET_HOLDERS)
        self._folder_locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    @asynccontextmanager
    async def slot(self, address: str) -> AsyncIterator[None]:
        """Holds an upload's slot for a request without a valid signature.

        A client whose `address` is known gets the share of one ticket.

        Raises RateLimited and Unavailable.
        """
        client = Payer(f"{self._source.name} at {address}", Party.STRANGERS)
        await check_rate(self._ports, self._limits, client)
        with anonymous_errors():
            async with (
                self._limits.ticket_uploads.slot(client) if address else nullcontext(),
                self._limits.uploads.slot(self.payer),
            ):
                yield

    async def count_upload(self, preset: UploadPreset, address: str) -> None:
        """Counts an unsigned upload against its preset's rate, of which one known address gets half.

        Raises RateLimited.
        """
        await check_owners_rate(self._ports, self._limits, self._source.owner)
        name = budget_name(self._source.name, preset)
        limiter = self._ports.budgets[name]
        try:
            with suppress(Unavailable):
                async with self._limits.reads.slot(self.payer):
                    if address:
                        await limiter.check(name)
                        # An upload counts twice against its address, which thus gets half of the rate.
                        await limiter.admit(f"{name} for {address}", min(2, preset.uploads_per_minute))
                    await limiter.admit(name)
        except RateLimited as error:
            RATE_LIMITED.inc()
            error.detail = (
                f"Too many pictures were uploaded with this preset; try again in {error.reset_seconds} seconds."
            )
            raise

    @asynccontextmanager
    async def within_budget(self, preset: UploadPreset, size_bytes: int) -> AsyncIterator[None]:
        """Wraps the storing of an unsigned upload.

        Raises QuotaExceeded if the preset's folder is full.

        A gateway stores one at a time, so only other gateways can take a folder over its limit, each by one picture.
        """
        source = self._source
        size_bytes = max(size_bytes, MIN_COUNTED_BYTES)
        async with self._folder_locks[preset.folder]:
            with self._limits.paid_by(self.payer):
                used = await self._ports.catalog.bytes_under(
                    source.owner, f"{source.key_prefix}{preset.folder}/", MIN_COUNTED_BYTES
                )
            if used + size_bytes > preset.max_bytes:
                log.warning(
                    "upload preset is full; raise its max_bytes",
                    source=source.name,
                    preset=preset.name,
                    used_bytes=used,
                )
                raise QuotaExceeded(used, size_bytes, preset.max_bytes)
            yield

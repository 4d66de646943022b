"""Let a call wait for the worker that has its font, extra, plugin or face models, without holding up other calls."""

import asyncio
from contextlib import AsyncExitStack

from common.domain.accounts.payer import Payer
from common.domain.jobs.report import GONE_AFTER
from common.errors import Unavailable
from common.ports import Ports
from common.ports.work_limits import WorkLimits

# Together with GONE_AFTER, this is less than a visitor waits for a picture.
CHECK_SECONDS = 1.0
# The call's reply isn't collected during a read.
READ_SECONDS = 2.0


class PassedCall:
    """A PassedCallPolicy.

    It exchanges the render slot in `slot` for one of `passed_calls`.

    Only a worker knows what the call needs. So the call is resent when any kind of worker is gone or unfit. A worker
    then passes it on again, or replies with the usual error.
    """

    def __init__(self, ports: Ports, limits: WorkLimits, payer: Payer, slot: AsyncExitStack) -> None:
        self._ports = ports
        self._limits = limits
        self._payer = payer
        self._slot = slot
        self._has_exchanged = False
        self._check_at = 0.0
        self._fit_kinds: set[str | None] | None = None

    async def may_stay(self) -> bool:
        if self._has_exchanged:
            return asyncio.get_running_loop().time() < self._check_at or not await self._may_have_lost_a_kind()
        if self._limits.passed_calls.is_free_for(self._payer):
            await self._exchange_slot()
        return self._has_exchanged

    async def wait_to_resend(self) -> None:
        if not self._has_exchanged:
            await self._exchange_slot()
            self._fit_kinds = await self._read_fit_kinds()

    async def _exchange_slot(self) -> None:
        await self._slot.aclose()
        await self._slot.enter_async_context(self._limits.passed_calls.slot(self._payer))
        self._has_exchanged = True
        self._check_at = asyncio.get_running_loop().time() + CHECK_SECONDS

    async def _may_have_lost_a_kind(self) -> bool:
        kinds = await self._read_fit_kinds()
        self._check_at = asyncio.get_running_loop().time() + CHECK_SECONDS
        if kinds is None:
            return False
        before = self._fit_kinds
        self._fit_kinds = kinds
        # The first check can't know which kinds the worker saw when it passed the call on.
        return before is None or bool(before - kinds)

    async def _read_fit_kinds(self) -> set[str | None] | None:
        """Returns the abilities of each live, fit worker, or None if the database doesn't tell them soon."""
        try:
            async with asyncio.timeout(READ_SECONDS):
                with self._limits.paid_by(self._payer):
                    reports = await self._ports.reports.live_reports(GONE_AFTER)
        except Unavailable, TimeoutError:
            return None
        return {each.abilities for each in reports if not each.why_unfit}

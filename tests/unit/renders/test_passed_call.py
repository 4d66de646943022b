"""When a gateway resends a call that was passed on."""

import asyncio
from contextlib import AsyncExitStack
from unittest.mock import AsyncMock

from common.config.settings import load
from common.domain.accounts.payer import Payer
from common.errors import Unavailable
from gateway.images.passed_call import CHECK_SECONDS, PassedCall
from gateway.limits import GatewayLimits
from tests.support.rows.reports import a_report
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_a_call_stays_until_the_last_worker_of_a_kind_is_gone_or_unfit():
    ports = AsyncMock()
    plain = a_report(abilities="fonts (few)")
    able = a_report(abilities="fonts (many)")

    async def stays_with(reports):
        ports.reports.live_reports.side_effect = [reports]
        await asyncio.sleep(2 * CHECK_SECONDS)
        return await call.may_stay()

    async with AsyncExitStack() as slot:
        call = PassedCall(ports, GatewayLimits(load()), Payer("ann"), slot)
        assert await call.may_stay()
        assert not await stays_with([plain, able, able])  # a third kind may have gone just before
        assert await stays_with([plain, able])
        assert await stays_with(Unavailable("database", "it is stopped"))
        assert not await stays_with([plain, a_report(abilities="fonts (many)", fault="is full")])
        assert await stays_with([plain, able])
        assert not await stays_with([plain])

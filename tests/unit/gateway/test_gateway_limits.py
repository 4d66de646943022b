"""What the limits of one gateway process count as work."""

import asyncio
import threading
from contextlib import AsyncExitStack

import pytest

from common.config.settings import load
from common.domain.accounts.payer import Payer
from gateway.limits import CALLS_PER_PROCESS, GatewayLimits


@pytest.mark.parametrize("name", ["renders", "new_links"])
async def test_more_render_processes_let_in_more_requests(name: str) -> None:
    limits = GatewayLimits(load(worker_processes=1))
    limit = getattr(limits, name)
    async with AsyncExitStack() as stack:
        for _ in range(CALLS_PER_PROCESS):
            await stack.enter_async_context(limit.slot(Payer("ann")))
            stack.enter_context(limit.working())
        assert not limit.is_free_for(Payer("ann"))

        limits.set_render_processes(2)

        assert limit.is_free_for(Payer("ann"))


async def test_an_upload_that_waits_for_a_thread_counts_as_working(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.limits.MIN_WORKING_UPLOADS", 1)
    limits = GatewayLimits(load(max_concurrent_uploads=10))
    may_end = threading.Event()

    async def upload() -> None:
        async with limits.uploads.slot(Payer("ann")):
            await limits.in_thread(Payer("ann"), may_end.wait)

    uploading = asyncio.create_task(upload())
    await asyncio.sleep(0)
    is_free = limits.uploads.is_free_for(Payer("ann"))
    may_end.set()
    await uploading

    assert not is_free

"""Render calls to the worker of the gateway's own process."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from common.adapters.memory import MemoryRenderCalls
from common.errors import PassedOn, Unavailable


async def test_a_call_that_is_passed_on_reaches_the_gateway_as_an_outage():
    calls = MemoryRenderCalls()
    stop = asyncio.Event()
    passed = PassedOn("fonts", "kind-1")
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(calls.serve(AsyncMock(side_effect=passed), 1, stop))
        with pytest.raises(Unavailable) as raised:
            await calls.call(Mock())
        stop.set()

    assert (raised.value.detail, raised.value.reason) == (passed.detail, passed.reason)

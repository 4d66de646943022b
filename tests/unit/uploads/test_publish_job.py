"""How long a request waits for the broker."""

import asyncio
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import AsyncMock

from common.errors import Unavailable
from common.usecases.publish_job import publish
from tests.support.rows.builders import failed_image
from tests.support.virtual_time import in_virtual_time, now


@in_virtual_time
async def test_a_silent_broker_holds_an_upload_for_less_than_three_seconds():
    timed_out = asyncio.Event()

    async def stay_silent(*_):
        await asyncio.sleep(10)
        timed_out.set()
        raise Unavailable("queue", "no response before the timeout")

    ports = SimpleNamespace(queue=SimpleNamespace(publish=stay_silent), dispatch=AsyncMock())

    await publish(ports, failed_image(), timedelta(minutes=1), is_new_image=True)

    assert now() < 3
    # The adapter still reaches its own timeout, and the image stays due for the dispatcher.
    await asyncio.wait_for(timed_out.wait(), 20)
    assert not ports.dispatch.mock_calls

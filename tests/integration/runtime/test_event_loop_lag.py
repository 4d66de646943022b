"""A running server measures the lag of its event loop."""

import asyncio
import time

import pytest

from common.runtime.http_server import LAG_INTERVAL_SECONDS, listen, serve
from tests.support.deployment.observability import sampled
from tests.support.polling import eventually

pytestmark = pytest.mark.slow


async def test_an_event_loop_that_stood_still_is_seen() -> None:
    # given
    stop = asyncio.Event()
    listener = listen("127.0.0.1", 0, "PORT")
    serving = asyncio.create_task(serve(lambda *_: None, listener, stop, 1))
    name = "event_loop_lag_seconds"
    before = sampled(f"{name}_sum")
    await asyncio.sleep(LAG_INTERVAL_SECONDS / 2)

    # when
    time.sleep(1)  # noqa: ASYNC251 - what blocks the loop is the case

    # then
    async def seen() -> bool:
        return sampled(f"{name}_sum") - before > 0.4

    await eventually(seen, "the lag to be measured", 5)
    stop.set()
    await serving

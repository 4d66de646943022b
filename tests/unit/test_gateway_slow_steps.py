"""A caller whose requests keep the event loop busy waits, and nobody else does."""

import asyncio
import time
from typing import Any
from unittest.mock import AsyncMock, Mock, patch

import pytest

from gateway.slow_steps import PAUSE_FACTOR, Pauses, SlowSteps
from tests.support.gateway import ALICE, BOB, PICTURE, running


@pytest.mark.parametrize(("who", "waits"), [(ALICE, True), (BOB, False)], ids=["the same caller", "another"])
async def test_after_a_slow_request(who: dict[str, str], *, waits: bool) -> None:
    async with running() as world:
        # given a request that computes for 40 ms, and a clock that stands still
        async def slow_page(**_: object) -> list[object]:
            until = time.thread_time() + 0.04
            while time.thread_time() < until:
                pass
            return []

        world.app.state.gateway.pauses = Pauses(0.003)
        clock = Mock(monotonic=lambda: 1.0, thread_time=time.thread_time)
        with patch("gateway.slow_steps.time", clock), patch("gateway.slow_steps.asyncio", AsyncMock()) as waiting:
            with patch.object(world.images, "page", slow_page):
                assert (await world.http.get("/api/v1/images", headers=ALICE)).status_code == 200

            # when
            assert (await world.http.get("/api/v1/processing", headers=who)).status_code == 200

    # then
    assert sum(call.args[0] for call in waiting.sleep.call_args_list) >= PAUSE_FACTOR * 0.03 if waits else not waiting.sleep.called


async def test_a_request_can_be_cancelled() -> None:
    cleaned_up = asyncio.Event()

    async def for_ever(*_: object) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            cleaned_up.set()

    request = asyncio.create_task(SlowSteps(for_ever)({"app": Mock()}, AsyncMock(), AsyncMock()))
    await asyncio.sleep(0)
    request.cancel()
    await asyncio.wait([request])

    assert request.cancelled()
    assert cleaned_up.is_set()


@pytest.mark.parametrize(
    ("path", "body"), [("/api/v1/webhooks", {"json": {}}), ("/upload", {"files": {"image": ("a.jpg", PICTURE)}})]
)
async def test_a_caller_also_waits_after_the_body_which_may_come_long_after_the_head(path: str, body: dict[str, Any]) -> None:
    async with running() as world:
        with patch.object(world.app.state.gateway.pauses, "wait") as waiting:
            await world.http.post(path, headers=ALICE, **body)

    assert waiting.await_count == 2

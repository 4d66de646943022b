"""Clients whose requests keep the process busy wait, and nobody else does."""

import asyncio
import pkgutil
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any
from unittest.mock import AsyncMock, Mock, patch
from uuid import UUID

import pytest

from common.domain.principal import Principal
from gateway.pauses import PAUSE_FACTOR, QUICK_SECONDS, CountTime
from tests.support.gateway import ALICE, BOB, PICTURE, World, running

SLOW_SECONDS = 0.04
Ask = Callable[[World, dict[str, str]], Awaitable[object]]


@pytest.fixture
async def world() -> AsyncIterator[World]:
    async with running() as world:
        yield world


@pytest.fixture
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """The pauses that requests have made. They take no time, and the clock stands still."""
    made: list[float] = []
    monkeypatch.setattr("gateway.pauses.time", Mock(monotonic=lambda: 1.0, thread_time=time.thread_time))
    monkeypatch.setattr("gateway.pauses.asyncio", Mock(sleep=AsyncMock(side_effect=made.append), to_thread=asyncio.to_thread))
    return made


async def list_images(world: World, who: dict[str, str]) -> None:
    assert (await world.http.get("/api/v1/images", headers=who)).status_code == 200


async def upload(world: World, who: dict[str, str]) -> UUID:
    answer = await world.http.post("/upload", headers=who, files={"image": ("a.jpg", PICTURE)})
    return UUID(answer.json()["id"])


async def follow_link(world: World, who: dict[str, str]) -> None:
    """Its picture is refused, so that nobody waits for a worker."""
    link = world.settings.link(await upload(world, who), "no such step")
    assert (await world.http.get(link)).status_code == 422


@pytest.mark.parametrize("who", [ALICE, BOB], ids=["the same", "another"])
@pytest.mark.parametrize(
    ("ask", "slow_part"),
    [
        (list_images, "gateway.routes.listing.require_json"),
        (upload, "gateway.routes.uploads.inspect"),
        (upload, "gateway.http.multipart._FormReader.finish"),
        (follow_link, "gateway.routes.links.parse_linked"),
    ],
)
async def test_after_a_slow_request(world: World, pauses: list[float], ask: Ask, slow_part: str, who: dict[str, str]) -> None:
    # given
    function = pkgutil.resolve_name(slow_part)

    def slow(*arguments: Any) -> Any:
        until = time.thread_time() + SLOW_SECONDS
        while time.thread_time() < until:
            pass
        return function(*arguments)

    world.app.state.gateway.pauses.quick_seconds = QUICK_SECONDS
    with patch(slow_part, slow):
        await ask(world, ALICE)
    # and that nothing else counts, however slow this machine is
    world.app.state.gateway.pauses.quick_seconds = float("inf")
    pauses.clear()

    # when
    await ask(world, who)

    # then
    assert max(pauses) >= PAUSE_FACTOR * (SLOW_SECONDS - QUICK_SECONDS) if who is ALICE else not pauses


async def test_metrics_are_not_made_all_the_time(world: World, pauses: list[float]) -> None:
    world.app.state.gateway.pauses.quick_seconds = 0

    await world.http.get("/metrics")
    await world.http.get("/metrics")

    assert pauses


async def test_only_so_many_wait_for_metrics(world: World) -> None:
    with patch("common.observability.probes.choose_encoder", return_value=(lambda _: b"", "text/plain")):
        answers = await asyncio.gather(*(world.http.get("/metrics") for _ in range(101)))

    assert {answer.status_code for answer in answers} == {200, 503}


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("POST", "/api/v1/webhooks", {"json": {}}),
        ("POST", "/upload", {"files": {"image": ("a.jpg", PICTURE)}}),
        ("GET", "/api/v1/images", {}),
    ],
)
async def test_a_caller_also_waits_for_a_pause_that_began_after_the_request_was_admitted(
    world: World, method: str, path: str, body: dict[str, Any]
) -> None:
    with patch.object(world.app.state.gateway.pauses, "wait") as waiting:
        await world.http.request(method, path, headers=ALICE, **body)

    assert waiting.await_count > 1


async def test_an_event_stream_waits_before_each_page(world: World) -> None:
    gateway, alice = world.app.state.gateway, Principal(subject="alice")

    with patch.object(gateway.pauses, "wait") as waiting:
        await gateway.events.after(alice, await world.events.latest_event("alice"))

    waiting.assert_awaited_once_with(alice)


async def test_a_request_can_be_cancelled() -> None:
    cleaned_up = asyncio.Event()

    async def for_ever(*_: object) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            cleaned_up.set()

    request = asyncio.create_task(CountTime(for_ever)({"app": Mock()}, AsyncMock(), AsyncMock()))
    await asyncio.sleep(0)
    request.cancel()
    await asyncio.wait([request])

    assert request.cancelled()
    assert cleaned_up.is_set()

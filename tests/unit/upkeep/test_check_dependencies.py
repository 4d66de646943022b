"""Readiness: what is asked of whom, how often, and what is said of it.

Probes come from many sides and must never be the load.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from pathlib import Path

import httpx
import pytest

from common.adapters.threads import run_to_end
from common.errors import Full, NotMigrated, Unavailable, WrongConfiguration
from common.usecases import check_dependencies
from common.usecases.check_dependencies import Dependencies, Readiness
from tests.support.polling import eventually
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.world import World
from worker.app import create_health_app

LIMIT = 0.1


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path)


@pytest.fixture
def no_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every cached result expires at once."""
    monkeypatch.setattr(check_dependencies, "FRESH_SECONDS", 0)


def raising(error: Exception) -> Callable[[], Awaitable[None]]:
    async def check() -> None:
        raise error

    return check


async def timed_check(dependencies: Dependencies) -> tuple[Readiness, float]:
    """Returns the readiness and the seconds that the check took."""
    started = now()
    return await dependencies.readiness(LIMIT), now() - started


@pytest.mark.parametrize(
    ("error", "word"),
    [
        (Unavailable("database", "refused by 10.0.0.7"), "unavailable"),
        (Full("database", "0 bytes free on /srv"), "full"),
        (NotMigrated("found nothing"), "not migrated"),
        (WrongConfiguration("POSTGRES_URL", "sslmode=perhaps"), "misconfigured"),
        (PermissionError("permission denied for table images"), "failing"),
    ],
)
@in_virtual_time
async def test_a_word_for_everything_that_can_be_wrong(
    world: World, error: Exception, word: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(world.images, "check", raising(error))

    readiness = await Dependencies(world.ports).readiness(LIMIT)

    assert readiness.checks == {"database": word, "object_store": "ok", "queue": "ok", "cache": "ok"}
    assert readiness.status == "unavailable"


@in_virtual_time
async def test_a_queue_that_is_full_or_misconfigured_keeps_nobody_from_uploading(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    for error in (Full("queue", "the disk"), WrongConfiguration("RABBITMQ_URL", "another queue is there")):
        monkeypatch.setattr(world.queue, "check", raising(error))
        assert (await Dependencies(world.ports).readiness(LIMIT)).status == "degraded"


@in_virtual_time
async def test_many_probes_at_once_ask_once(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    asked = 0

    async def check() -> None:
        nonlocal asked
        asked += 1
        await asyncio.sleep(0.01)

    monkeypatch.setattr(world.blobs, "check", check)
    dependencies = Dependencies(world.ports)

    await asyncio.gather(*(dependencies.readiness(LIMIT) for _ in range(50)))
    await dependencies.readiness(LIMIT)

    assert asked == 1


@pytest.mark.usefixtures("no_memory")
@in_virtual_time
async def test_a_service_that_hangs_costs_one_thread_however_many_ask_and_nobody_waits_longer_than_the_limit(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given: a thread, which no cancellation ends
    responses = asyncio.get_running_loop().create_future()
    asked = 0

    def hang(*_) -> asyncio.Future[None]:
        nonlocal asked
        asked += 1
        return responses

    monkeypatch.setattr(asyncio.get_running_loop(), "run_in_executor", hang)
    monkeypatch.setattr(world.blobs, "check", lambda: run_to_end(None, print))
    dependencies = Dependencies(world.ports)
    # when
    found = await asyncio.gather(*(timed_check(dependencies) for _ in range(5)))
    later = [await timed_check(dependencies) for _ in range(5)]
    # then
    assert asked == 1
    assert {readiness.checks["object_store"] for readiness, _ in found + later} == {"unavailable"}
    assert {readiness.checks["database"] for readiness, _ in found + later} == {"ok"}
    assert max(seconds for _, seconds in found + later) == pytest.approx(LIMIT)

    # and once it responds again, so does this
    responses.set_result(None)

    async def is_ok() -> bool:
        return (await dependencies.readiness(LIMIT)).status == "ok"

    await eventually(is_ok, "the service to be well again")


@in_virtual_time
async def test_a_cached_readiness_result_expires(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(check_dependencies, "FRESH_SECONDS", 0.05)
    dependencies = Dependencies(world.ports)
    assert (await dependencies.readiness(LIMIT)).status == "ok"
    monkeypatch.setattr(world.cache, "check", raising(Unavailable("cache", "away")))

    async def is_degraded() -> bool:
        return (await dependencies.readiness(LIMIT)).status == "degraded"

    await eventually(is_degraded, "the cache to be asked again")


@pytest.mark.usefixtures("no_memory")
@in_virtual_time
async def test_a_worker_says_whether_messages_reach_it(world: World) -> None:
    transport = httpx.ASGITransport(create_health_app(world.ports))
    async with httpx.AsyncClient(transport=transport, base_url="http://worker") as http:
        waiting = await http.get("/health/ready")
        await world.submit()
        async with aclosing(world.queue.deliveries(1)) as deliveries:
            await anext(deliveries)
            consuming = await http.get("/health/ready")

    assert (waiting.status_code, waiting.json()["status"]) == (200, "degraded")
    assert waiting.json()["checks"]["consumer"] == "unavailable"
    assert (consuming.status_code, consuming.json()) == (
        200,
        {"status": "ok", "checks": dict.fromkeys(waiting.json()["checks"], "ok")},
    )
    assert "identity_provider" not in consuming.json()["checks"]


async def test_a_worker_says_why_it_is_unfit(world):
    transport = httpx.ASGITransport(create_health_app(world.ports, lambda: "can't write its temporary folder"))
    async with httpx.AsyncClient(transport=transport, base_url="http://worker") as http:
        response = await http.get("/health/ready")

    assert (response.status_code, response.json()["checks"]["fitness"]) == (200, "can't write its temporary folder")


@in_virtual_time
async def test_a_slow_check_keeps_its_last_result_and_callers_share_it(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    starts = []

    async def slow() -> None:
        starts.append(now())
        await asyncio.sleep(2)

    monkeypatch.setattr(world.ports.queue, "check", slow)
    dependencies = Dependencies(world.ports)
    started = now()

    first = await asyncio.gather(*(dependencies.latest_checks(1) for _ in range(20)))
    assert (now() - started, len(starts)) == (pytest.approx(1), 1)
    assert (first[0]["database"], "queue" in first[0]) == ("ok", False)

    await asyncio.sleep(2)
    assert (await dependencies.latest_checks(1))["queue"] == "ok"
    assert len(starts) == 2

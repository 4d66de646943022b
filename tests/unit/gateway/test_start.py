"""The gateway's look at the database, before it starts and afterwards."""

import asyncio
from contextlib import nullcontext
from datetime import timedelta
from unittest.mock import Mock

import httpx
import pytest
from structlog.testing import capture_logs

from cli.server.gateway import _verify_database, run_gateway
from common.config.links import DEVELOPMENT_LINK_KEY
from common.errors import NotMigrated, WrongConfiguration
from common.usecases import check_dependencies
from common.usecases.guard_database import DatabaseGuard
from gateway.app import create_app
from tests.support.api.gateway import ALICE, World, slug, unavailable
from tests.support.clock import SkippingLoop
from tests.support.virtual_time import in_virtual_time

OWN_KEY = "5e" * 32


async def not_migrated():
    raise NotMigrated("The database is not migrated.")


async def transfer_to(world):
    await world.ports.upkeep.claim_chore("transferred 00", timedelta(0))


def start(world, monkeypatch):
    """Returns whether the database is verified, and what was logged."""
    monkeypatch.setattr("cli.server.gateway.open_ports", lambda _: nullcontext(world.ports))
    with asyncio.Runner(loop_factory=SkippingLoop) as runner, capture_logs() as lines:
        return runner.run(_verify_database(world.settings)), " ".join(line["event"] for line in lines)


def client_of(world, guard):
    app = create_app(world.settings, world.ports, guard=guard)
    return httpx.AsyncClient(
        transport=httpx.ASGITransport(app), base_url="http://gateway", headers=ALICE, trust_env=False
    )


@pytest.mark.parametrize(("seconds", "is_verified"), [(3, True), (60, False)], ids=["slow", "hanging"])
def test_it_waits_for_a_slow_database_but_not_for_one_that_hangs(monkeypatch, seconds, is_verified):
    world = World()
    monkeypatch.setattr(world.ports.images, "check", lambda: asyncio.sleep(seconds))

    assert start(world, monkeypatch) == (is_verified, "")


@pytest.mark.parametrize(
    ("settings", "refuses"),
    [
        ({"public_url": "https://img.example.com"}, True),
        ({"public_url": "http://localhost.example.com"}, True),
        ({"public_url": "http://192.0.2.1:3000", "link_keys": f"{OWN_KEY},{DEVELOPMENT_LINK_KEY.upper()}"}, True),
        ({"public_url": "https://img.example.com", "link_keys": OWN_KEY}, False),
        ({"public_url": "http://[::1]:3000"}, False),
        ({}, False),
    ],
)
def test_it_refuses_the_development_key_at_a_public_address(monkeypatch, settings, refuses):
    monkeypatch.setattr("cli.server.gateway.configure_logging", lambda *_: None)
    monkeypatch.setattr("cli.server.gateway.allow_open_files", lambda: None)
    monkeypatch.setattr("cli.server.gateway.listen", Mock(side_effect=SystemExit("listening")))

    with pytest.raises((WrongConfiguration, SystemExit), match="LINK_KEYS.*openssl" if refuses else "listening"):
        run_gateway(World(**settings).settings)


def test_it_refuses_the_development_key_anywhere_in_the_list_after_a_transfer(monkeypatch):
    world = World(link_keys=f"{OWN_KEY},{DEVELOPMENT_LINK_KEY.upper()}")
    asyncio.run(transfer_to(world))

    with pytest.raises(WrongConfiguration, match="LINK_KEYS"):
        start(world, monkeypatch)


def test_production_refuses_the_development_key_in_capitals():
    services = {"postgres_url": "postgresql://a:b@db/c", "broker": "redis", "storage_type": "local"}

    with pytest.raises(WrongConfiguration, match="LINK_KEYS"):
        World(environment="production", link_keys=DEVELOPMENT_LINK_KEY.upper(), **services)


async def test_a_database_that_comes_back_unmigrated_gives_503_until_the_migration(monkeypatch):
    world = World()
    monkeypatch.setattr(check_dependencies, "FRESH_SECONDS", 0)

    async def comes_back(*_, **__):
        broken.setattr(world.ports.images, "check", not_migrated)
        raise RuntimeError('relation "images" does not exist')

    async with client_of(world, DatabaseGuard(world.ports, has_development_key=False)) as http:
        with monkeypatch.context() as broken:
            broken.setattr(world.ports.images, "check", unavailable)
            broken.setattr(world.ports.catalog, "usage", comes_back)
            assert (await http.get("/docs")).status_code == 200
            # It comes back during the first request, and before the second.
            assert [slug(await http.get("/api/v1/usage")) for _ in range(2)] == [(503, "unavailable")] * 2
            assert (await http.get("/health/ready")).json()["checks"]["database"] == "not migrated"

        assert (await http.get("/api/v1/usage")).status_code == 200
        assert (await http.get("/health/ready")).status_code == 200


@in_virtual_time
async def test_a_running_gateway_with_the_development_key_stops_serving_after_a_transfer(monkeypatch):
    world = World()
    guard = DatabaseGuard(world.ports, has_development_key=True, is_verified=True)
    async with client_of(world, guard) as http:
        assert (await http.get("/api/v1/usage")).status_code == 200

        await transfer_to(world)
        await asyncio.wait_for(guard.watch(), 60)
        monkeypatch.setattr(world.ports.images, "check", unavailable)

        assert slug(await http.get("/api/v1/usage")) == (503, "unavailable")
        ready = await http.get("/health/ready")
        assert (ready.status_code, ready.json()["checks"]["database"]) == (503, "misconfigured")

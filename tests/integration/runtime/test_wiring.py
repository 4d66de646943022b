"""Adapters load lazily: a way of running pays for what it uses alone."""

import subprocess
import sys
from pathlib import Path
from uuid import uuid4

import pytest

from common.config.settings import load
from common.errors import RateLimited
from common.wiring import open_ports
from gateway.url_settings import served_sources
from tests.support.servers.databases import sqlite_database

PROGRAM = """
import asyncio, sys
from common import wiring
from common.config.settings import load

async def main():
    settings = load(mode="embedded", data_dir=sys.argv[1], storage_type="local", storage_path=sys.argv[1] + "/blobs",
                    sources={"a": {"origin": "s3://bucket", "public": True}, "b": "http://localhost:1", \
"c": "/nowhere"})
    sources = settings.declared_sources()
    async with wiring.open_ports(settings, wiring.open_dev_issuer(settings), sources=sources) as ports:
        await ports.blobs.check()

asyncio.run(main())
print(*sorted({"aio_pika", "aiohttp", "minio", "redis", "limits", "fastapi", "PIL"} & set(sys.modules)))
"""


@pytest.mark.slow
def test_the_standalone_mode_loads_no_client_of_a_service(tmp_path: Path) -> None:
    ended = subprocess.run(
        [sys.executable, "-c", PROGRAM, str(tmp_path)], capture_output=True, text=True, timeout=60, check=False
    )

    assert ended.returncode == 0, ended.stderr
    assert ended.stdout.split() == []


@pytest.mark.parametrize(("rate", "is_limited"), [("100/second", True), ("off", False)])
async def test_rates_are_limited_where_that_is_set(rate: str, is_limited: bool) -> None:
    # Given a Redis that is not there: nothing connects yet.
    async with open_ports(load(rate_limit=rate, redis_url="redis://127.0.0.1:1/0")) as ports:
        assert (ports.limiter is not None) == is_limited


@pytest.mark.parametrize("mode", ["embedded", "distributed"])
async def test_each_public_source_has_a_budget_also_without_a_rate_limit(mode, tmp_path, request):
    more = {"redis_url": request.getfixturevalue("redis_url")} if mode == "distributed" else {}
    sources = {"open": {"public": True, "new_per_minute": 2}, "closed": tmp_path / "missing"}
    settings = load(mode=mode, data_dir=tmp_path / "data", rate_limit="off", sources=sources, **more)
    async with open_ports(settings, sources=served_sources(settings).values()) as ports:
        caller = f"source {uuid4()}"
        refusals = []
        for _ in range(6):  # also enough if a new window begins meanwhile
            try:
                await ports.budgets["open"].admit(caller)
            except RateLimited as refusal:
                refusals.append(refusal)

        assert (list(ports.budgets), list(ports.origins)) == (["open"], ["closed"])
        assert 2 <= len(refusals) <= 4


COMMAND = """
import atexit, sys
from cli import start

atexit.register(lambda: print(*sys.modules))
start()
"""
SERVICE = {"fastapi", "uvicorn", "PIL", "numpy", "alembic"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "unused"),
    [
        ("--version", SERVICE | {"sqlalchemy", "httpx", "pydantic", "structlog", "prometheus_client", "rich"}),
        ("failed list --data .", SERVICE),
        ("sign 00000000-0000-0000-0000-000000000000 resize:10 --data .", SERVICE | {"sqlalchemy", "httpx"}),
    ],
)
def test_a_command_imports_only_what_it_uses(command, unused, tmp_path):
    sqlite_database(tmp_path)
    arguments = [sys.executable, "-c", COMMAND, *command.split()]

    ended = subprocess.run(arguments, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)

    assert ended.returncode == 0, ended.stderr
    assert "cli.main" in ended.stdout.split()
    assert unused & set(ended.stdout.split()) == set()

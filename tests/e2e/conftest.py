"""One stack a session for each way of running, each on names of its own.

Database, vhost, cache and stored objects are made and dropped again.
"""

import asyncio
import copy
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit, urlunsplit
from uuid import uuid4

import asyncpg
import httpx
import pytest

from common.adapters.sql.schema.migrate import upgrade
from common.config.settings import Settings
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap
from common.wiring import open_blobs
from tests.conftest import require_services
from tests.support.deployment.nginx import nginx_before
from tests.support.running.forked import ForkedServer, ForkedStack
from tests.support.running.stack import OneServer, Stack
from tests.support.servers.broker import management_url
from tests.support.servers.databases import migrated_template
from tests.support.servers.pgbouncer import through_pgbouncer
from tests.support.servers.redis_servers import claimed_database

# scripts/release tries another installation on the session's stacks, and a fork would run this one.
_SessionStack = Stack if os.environ.get("TEST_PROGRAM") else ForkedStack
_SessionServer = OneServer if os.environ.get("TEST_PROGRAM") else ForkedServer


def management(settings: Settings, method: str, path: str, **body: Any) -> None:
    """RabbitMQ's own API."""
    parts = urlsplit(settings.rabbitmq_url.get_secret_value())
    address = management_url(parts.geturl())
    response = httpx.request(
        method,
        f"{address}/api/{path}",
        auth=(parts.username or "guest", parts.password or "guest"),
        json=body,
        timeout=30,
    )
    assert response.is_success, response.text


def _sql(url: str, statement: str) -> None:
    async def run() -> None:
        connection = await asyncpg.connect(url)
        try:
            await connection.execute(statement)
        finally:
            await connection.close()

    asyncio.run(run())


async def _make_buckets(settings: Settings) -> None:
    """In a deployment, the first probe or worker makes them.

    A test may have neither.
    """
    async with open_blobs(settings) as blobs:
        await blobs.check()


async def _remove_objects(settings: Settings) -> None:
    async with open_blobs(settings) as blobs:
        for bucket in Bucket:
            await overlap(partial(blobs.delete, bucket), [key async for key in blobs.keys(bucket)])


@pytest.fixture(scope="session")
def migrated_environment(settings: Settings) -> Iterator[dict[str, str]]:
    """For this session alone."""
    with own_services(settings) as environment:
        yield environment


@contextmanager
def own_services(settings: Settings, *, is_migrated: bool = True) -> Iterator[dict[str, str]]:
    """Returns the settings of a database, a vhost, a cache and an S3_PREFIX that nobody else uses."""
    postgres = settings.postgres_url.get_secret_value()
    rabbitmq = settings.rabbitmq_url.get_secret_value()
    redis = settings.redis_url.get_secret_value()
    require_services(settings)
    asyncio.run(_make_buckets(settings))
    name = f"e2e_{uuid4().hex[:12]}"
    environment = {
        "POSTGRES_URL": urlunsplit(urlsplit(postgres)._replace(path=f"/{name}")),
        "RABBITMQ_URL": urlunsplit(urlsplit(rabbitmq)._replace(path=f"/{name}")),
        "KEYCLOAK_URL": settings.keycloak_url,
        "S3_PREFIX": name,
    }
    template = f" TEMPLATE {urlsplit(migrated_template(postgres)).path[1:]}" if is_migrated else ""
    _sql(postgres, f"CREATE DATABASE {name}{template}")
    management(settings, "PUT", f"vhosts/{name}")
    try:
        with claimed_database(redis) as cache:
            yield environment | {"REDIS_URL": cache}
    finally:
        management(settings, "DELETE", f"vhosts/{name}")
        _sql(postgres, f"DROP DATABASE {name} WITH (FORCE)")
        asyncio.run(_remove_objects(settings.model_copy(update={"s3_prefix": f"{name}/"})))


def migrate(environment: dict[str, str]) -> None:
    upgrade(environment["POSTGRES_URL"])


@contextmanager
def _running(stack: Stack, workers: int) -> Iterator[Stack]:
    try:
        stack.start(workers)
        yield stack
    finally:
        stack.close()


@pytest.fixture(scope="session")
def standalone_stack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with _running(_SessionStack(tmp_path_factory.mktemp("stack-embedded"), {}, None), workers=2) as stack:
        yield stack


@pytest.fixture(scope="session")
def serve_stack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with _running(_SessionServer(tmp_path_factory.mktemp("stack-serve"), {}), workers=2) as stack:
        yield stack


@pytest.fixture(scope="session")
def services_stack(
    migrated_environment: dict[str, str], settings: Settings, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Stack]:
    folder = tmp_path_factory.mktemp("stack-services")
    environment = dict(migrated_environment)
    with ExitStack() as running:
        if os.environ.get("THROUGH_PGBOUNCER"):
            pooler = through_pgbouncer(environment["POSTGRES_URL"], tmp_path_factory.mktemp("pgbouncer"))
            environment["POSTGRES_URL"] = running.enter_context(pooler)
        yield running.enter_context(_running(_SessionStack(folder, environment, settings.issuer), workers=2))


@pytest.fixture(scope="session")
def nginx_stack(services_stack: Stack) -> Iterator[Stack]:
    """The same programs, reached through the production stack's proxy."""
    with nginx_before(services_stack.port, services_stack.folder) as nginx:
        stack = copy.copy(services_stack)
        stack.port, stack.url = nginx.port, nginx.url
        with httpx.Client(base_url=nginx.url, timeout=60, limits=httpx.Limits(max_connections=100)) as stack.http:
            yield stack


@pytest.fixture(scope="session", params=["serve", "services"])
def stack(request: pytest.FixtureRequest) -> Stack:
    """The running service, for each way of running it.

    All go on until the session ends, because a start takes seconds.

    `standalone` differs from `serve` in its login, so only the tests about that ask for it.
    """
    running: Stack = request.getfixturevalue(f"{request.param}_stack")
    return running


# For what a proxy can spoil: bodies, early refusals, streams, long waits, downloads and addresses.
also_through_nginx = pytest.mark.parametrize("stack", ["serve", "services", "nginx"], indirect=True)
# The same where the stores don't matter. The full stack is behind nginx, so it needs no row of its own.
on_serve_and_through_nginx = pytest.mark.parametrize("stack", ["serve", "nginx"], indirect=True)
# For what doesn't depend on the stores, the broker or the login.
on_one_stack = pytest.mark.parametrize("stack", ["serve"], indirect=True)


@pytest.fixture(params=["serve", "services"])
def own_stack(request: pytest.FixtureRequest, settings: Settings, tmp_path: Path) -> Iterator[Stack]:
    """The same for tests that kill and restart it.

    Nobody else's workers do its work.
    """
    with stack_of_its_own(request.param, settings, tmp_path) as stack:
        yield stack


@contextmanager
def stack_of_its_own(mode: str, settings: Settings, folder: Path) -> Iterator[Stack]:
    with ExitStack() as services:
        if mode == "standalone":
            stack = ForkedStack(folder, {}, None)
        elif mode == "serve":
            stack = ForkedServer(folder, {})
        else:
            environment = services.enter_context(own_services(settings))
            stack = ForkedStack(folder, environment, settings.issuer)
        stack.environment |= {"TMPDIR": str(folder), "LEASE_SECONDS": "5"}
        with _running(stack, workers=1):
            yield stack


@contextmanager
def standalone_with(folder: Path, *options: str) -> Iterator[str]:
    """Runs `standalone` with these options, and yields its address."""
    stack = ForkedStack(folder, {}, None)
    stack.command = lambda: ["standalone", *options]
    with _running(stack, workers=1):
        yield stack.url

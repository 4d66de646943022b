"""The stores that the contract suites run over."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest

from common.adapters.sql.accounts.quotas import QuotaStore
from common.adapters.sql.connections.sqlite_executor import SqliteExecutor
from common.config.settings import Settings
from gateway.state import Gateway
from tests.conftest import require_url
from tests.support.api.gateway import running
from tests.support.rows.stores import AllStores, SqlStores
from tests.support.servers.databases import migrated_template, postgres_database, sqlite_database

# As many connections as the largest number of calls that the suites make at once.
POOL_SIZE = 20
# Deleting an image writes to later ones. TRUNCATE would take ten times as long, because it makes a new file for each
# index.
TABLES = [
    "renditions",
    "images",
    "holds",
    "image_tags",
    "image_texts",
    "image_folders",
    "partly_ended",
    "idempotency_keys",
    "hidden_files",
    "trashed_files",
    "chores",
    "fetches",
    "purges",
    "deliveries",
    "events",
    "webhooks",
    "tickets",
    "api_keys",
    "variants",
    "erasures",
    "recent_erasures",
    "quotas",
    "audit_entries",
    "names",
    "worker_reports",
    "backlog_counts",
    "retention_clock",
    "retention_rules",
    "sign_of_life",
    "retired_results",
    "deletions",
    "total_changes",
    "totals",
]


@pytest.fixture(scope="session")
async def migrated(
    settings: Settings, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[Callable[[str], Awaitable[str]]]:
    """Returns the URL of a migrated database of that kind, made when it is first asked for."""
    urls: dict[str, str] = {}
    async with AsyncExitStack() as stack:

        async def url_of(kind: str) -> str:
            if kind not in urls:
                if kind == "sqlite":
                    url = sqlite_database(tmp_path_factory.mktemp("store"))
                else:
                    server = settings.postgres_url.get_secret_value()
                    require_url("PostgreSQL", server, 5432)
                    url = await stack.enter_async_context(postgres_database(server, migrated_template(server)))
                urls[kind] = url
            return urls[kind]

        yield url_of


@pytest.fixture(scope="session")
async def idle_stores(migrated: Callable[[str], Awaitable[str]]) -> AsyncIterator[dict[str, SqlStores]]:
    """The store of each kind that the next test takes over.

    Connecting and compiling statements cost more than most tests.
    """
    stores: dict[str, SqlStores] = {}
    yield stores
    if "postgres" in stores:
        await stores["postgres"].close()


# SQLite and PostgreSQL share their classes, and the quick end-to-end tests run on PostgreSQL.
@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.slow)])
async def images(
    request: pytest.FixtureRequest,
    migrated: Callable[[str], Awaitable[str]],
    idle_stores: dict[str, SqlStores],
) -> AsyncIterator[AllStores]:
    """An empty store."""
    kind = request.param
    if (store := idle_stores.pop(kind, None)) is None:
        url = await migrated(kind)
        # Races need their calls to overlap, and the pool would let a burst share two connections.
        with patch("common.adapters.sql.connections.postgres_slots.MIN_SLOTS", POOL_SIZE):
            store = SqlStores(url, POOL_SIZE, 20)
    await _empty(store)
    failures = request.session.testsfailed
    yield store
    # A failed test may have left a transaction open, and `recorded` changes a store for good.
    if request.session.testsfailed > failures or store._engine.sync_engine.dispatch.before_cursor_execute:
        await store.close()
    else:
        await _make_idle(store)
        idle_stores[kind] = store


async def _empty(store: SqlStores) -> None:
    store.ports["quotas"] = QuotaStore(store.database)  # it caches rows
    if store.is_postgres:
        async with store.connected() as connection:
            driver = (await connection.get_raw_connection()).driver_connection
            await driver.execute(";".join(f"DELETE FROM {table}" for table in TABLES))  # noqa: S608 - constants
    else:
        # A late task of the previous test may have connected again, and that connection would keep the removed file.
        await store._engine.dispose()
        await store._calls.close()
        path = Path(store._engine.url.database)
        for file in path.parent.iterdir():
            file.unlink()
        sqlite_database(path.parent)
        # a closed one can't be used again
        store._calls = SqliteExecutor(str(path), store.time_limit_seconds, store._write_lock)


async def _make_idle(store: SqlStores) -> None:
    """Ends its delayed writes.

    Closes SQLite's file, or leaves most of PostgreSQL's connections to the other processes.
    """
    if not store.is_postgres:
        await store.close()
        return
    for flush in store._before_close:
        await flush()
    pool = store._calls._pool
    with patch.object(pool._slots, "limit", 2):
        pool._close_spare()


@pytest.fixture
def upkeep(images: AllStores) -> AllStores:
    """Of the same rows."""
    return images


@pytest.fixture
async def world(images):
    """A gateway on each image store."""
    async with running() as world:
        world.images, world.ports = images, replace(world.ports, **images.ports)
        world.app.state.gateway = Gateway(world.settings, world.ports)
        yield world

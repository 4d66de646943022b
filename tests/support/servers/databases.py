"""Databases of a test's own on the real PostgreSQL, which other tests and the developer's own data don't meet."""

import asyncio
import sqlite3
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, asynccontextmanager, contextmanager
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from unittest.mock import patch
from urllib.parse import urlsplit
from uuid import uuid4

import asyncpg
from sqlalchemy import event

from common.adapters.sql.schema.migrate import upgrade
from tests.support.polling import eventually
from tests.support.rows.stores import SqlStores

# The sessions of a test's store, to select from.
OTHERS = "FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()"
# The time limit of a call where a test isn't about time. On a busy machine, inserting a test's rows can take a while.
AMPLE_SECONDS = 120
# tests/conftest.py closes this at the end of a run.
TEMPLATES = ExitStack()


@asynccontextmanager
async def postgres_database(url: str, copy_of: str | None = None) -> AsyncIterator[str]:
    """→ the URL of a new database beside that of `url`, gone on exit whoever is connected.

    It is empty, or a copy of the one at `copy_of`.
    """
    name = f"test_{uuid4().hex}"
    await execute(url, f'CREATE DATABASE "{name}"' + (f' TEMPLATE "{urlsplit(copy_of).path[1:]}"' if copy_of else ""))
    try:
        yield urlsplit(url)._replace(path=f"/{name}").geturl()
    finally:
        await execute(url, f'DROP DATABASE "{name}" WITH (FORCE)')


@cache
def migrated_template(url: str) -> str:
    """Returns the URL of a migrated database beside that of `url`, which is only for copying.

    A copy is quicker than the migrations. It gets an id of its own, because the first program to use it writes that.
    """
    name = f"template_{uuid4().hex}"
    template = urlsplit(url)._replace(path=f"/{name}").geturl()
    _in_thread(asyncio.run, execute(url, f'CREATE DATABASE "{name}"'))
    TEMPLATES.callback(lambda: _in_thread(asyncio.run, execute(url, f'DROP DATABASE "{name}" WITH (FORCE)')))
    _in_thread(upgrade, template)
    return template


def sqlite_database(folder: Path) -> str:
    """Returns the URL of a new, migrated database in the folder.

    It is a copy, because the migrations take most of a second.
    """
    (folder / "images.db").write_bytes(migrated_sqlite())
    return f"sqlite:///{folder / 'images.db'}"


@cache
def migrated_sqlite() -> bytes:
    with TemporaryDirectory() as folder:
        _in_thread(upgrade, f"sqlite:///{folder}/images.db")
        return Path(folder, "images.db").read_bytes()


def _in_thread(function, argument):
    """Calls a function that needs an event loop of its own, because the caller may run one."""
    with ThreadPoolExecutor(1) as thread:
        thread.submit(function, argument).result()


async def execute(url: str, statement: str) -> None:
    connection = await asyncpg.connect(url)
    try:
        await connection.execute(statement)
    finally:
        await connection.close()


async def wait_for_open_transactions(url: str) -> None:
    """An event is listed once all earlier transactions on the server have ended, also those of other tests."""
    connection = await asyncpg.connect(url)
    try:
        latest = await connection.fetchval("SELECT pg_snapshot_xmax(pg_current_snapshot())")
        have_ended = partial(connection.fetchval, "SELECT pg_snapshot_xmin(pg_current_snapshot()) >= $1", latest)
        await eventually(have_ended, "other transactions to end", AMPLE_SECONDS)
    finally:
        await connection.close()


@asynccontextmanager
async def opened(url: str, pool_size: int = 2, time_limit_seconds: float = AMPLE_SECONDS) -> AsyncIterator[SqlStores]:
    store = SqlStores(url, pool_size, time_limit_seconds)
    try:
        yield store
    finally:
        await store.close()


def patient(store: SqlStores) -> AbstractContextManager[object]:
    """For the calls that must succeed, of a store with a short time limit."""
    return patch.object(store.database, "time_limit_seconds", AMPLE_SECONDS)


@asynccontextmanager
async def transaction(url: str) -> AsyncIterator[Any]:
    """Another session's transaction on PostgreSQL, undone on exit."""
    connection = await asyncpg.connect(url)
    try:
        await connection.execute("BEGIN")
        yield connection
    finally:
        await connection.close()


async def poll(url: str, query: str, wanted: int) -> None:
    """Until that is what PostgreSQL answers."""
    connection = await asyncpg.connect(url)
    try:
        async with asyncio.timeout(20):
            # another session's state cannot be awaited
            while await connection.fetchval(query) != wanted:  # noqa: ASYNC110
                await asyncio.sleep(0.02)
    finally:
        await connection.close()


def recorded(store: SqlStores) -> list[tuple[str, tuple[Any, ...]]]:
    """The statements that it is going to run, with their parameters."""
    ran: list[tuple[str, tuple[Any, ...]]] = []

    def record(_connection: Any, _cursor: Any, statement: str, parameters: Any, *_: Any) -> None:
        ran.append((statement, parameters))

    for engine in store.database._engines:
        event.listen(engine.sync_engine, "before_cursor_execute", record)

    calls = store.database._calls
    rows = calls.rows
    run = calls.run

    def record_prepared(statement, parameters):
        for each in parameters if isinstance(parameters, list) else [parameters]:
            text, arguments = statement.form(each).bound(each)
            # To explain an insert on PostgreSQL would repeat it.
            if not (store.database.is_postgres and text.startswith("INSERT")):
                ran.append((text, tuple(arguments)))

    def recording_rows(statement, parameters, **options):
        record_prepared(statement, parameters)
        return rows(statement, parameters, **options)

    def recording_script(script):
        steps = script()
        result = None
        try:
            while True:
                step = steps.send(result)
                record_prepared(*step)
                result = yield step
        except StopIteration as end:
            return end.value

    calls.rows, calls.run = recording_rows, lambda script, **options: run(partial(recording_script, script), **options)

    @event.listens_for(store._engine.sync_engine, "checkout")
    def listen(connection: Any, *_: Any) -> None:
        if isinstance(connection.driver_connection, asyncpg.Connection):
            connection.driver_connection.add_query_logger(record_of_driver)

    def record_of_driver(logged: asyncpg.connection.LoggedQuery) -> None:
        # A prepared statement within one of SQLAlchemy's transactions.
        if logged.query.startswith("SELECT images") and (logged.query, tuple(logged.args)) not in ran:
            ran.append((logged.query, tuple(logged.args)))

    for session in calls._pool._all if store.database.is_postgres else ():
        session.driver.add_query_logger(record_of_driver)
    return ran


@contextmanager
def traced() -> Iterator[list[str]]:
    """What SQLite executes on the connections that are opened meanwhile."""
    ran: list[str] = []
    connect = sqlite3.connect

    def tracing(*arguments, **named):
        connection = connect(*arguments, **named)
        connection.set_trace_callback(ran.append)
        return connection

    with patch.object(sqlite3, "connect", tracing):
        yield ran

"""The real SQLite database, in memory and without threads, with a clock that a test can move.

No call ever waits, so one connection serves all of them, timeouts can't overtake them in virtual time, and there is
nothing to close. The contract suites test the stores with their real connections.
"""

import asyncio
import sqlite3
import weakref
from contextlib import asynccontextmanager
from contextvars import ContextVar
from datetime import UTC, datetime
from functools import cache, cached_property
from itertools import count
from types import SimpleNamespace

from sqlalchemy import NullPool, create_engine, exc

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.engine import configure_sqlite, translated
from common.adapters.sql.connections.erasure_check import select_erased
from common.adapters.sql.connections.sqlite_executor import follow_script
from tests.support.servers.databases import migrated_sqlite

# Bytes 18 and 19 of a database's header. A database in memory can't have a write-ahead log.
_JOURNAL_MODE = slice(18, 20)
_DATABASE_IDS = count(1)
# The database of the store whose call is running. See memory_stores.py.
CURRENT = ContextVar("database")


class _BufferedCursor(sqlite3.Cursor):
    """Fetches all rows at once, as aiosqlite's adapter does. A statement with unread rows would block the commit."""

    def execute(self, *arguments):
        super().execute(*arguments)
        self._rows = iter(super().fetchall())
        return self

    def fetchone(self):
        return next(self._rows, None)

    def fetchall(self):
        return list(self._rows)


class _BufferingConnection(sqlite3.Connection):
    def cursor(self):
        return super().cursor(_BufferedCursor)


def _connect():
    connection = sqlite3.connect(
        ":memory:", isolation_level=None, check_same_thread=False, factory=_BufferingConnection
    )
    connection.deserialize(_empty_database())
    connection.execute(f"PRAGMA user_version = {next(_DATABASE_IDS)}")
    configure_sqlite(connection)
    return connection


@cache
def _empty_database():
    content = bytearray(migrated_sqlite())
    content[_JOURNAL_MODE] = b"\1\1"
    return bytes(content)


# Each of its connections is a new database. They share its cache of compiled statements.
_ENGINE = create_engine(
    "sqlite://", creator=_connect, poolclass=NullPool, isolation_level="AUTOCOMMIT", query_cache_size=5000
)


class MemoryDatabase(Database):
    def __init__(self, clock=lambda: datetime.now(UTC)):
        self.clock = clock
        self.time_limit_seconds = 30
        self.pool_size = 4
        self.is_postgres = False
        self._engine = self._scans = _ENGINE
        self._write_lock = asyncio.Lock()
        self._before_close = []
        self._connection = _ENGINE.connect()
        self.driver = self._connection.connection.driver_connection
        self._calls = _Executor(self.driver)
        weakref.finalize(self, self._connection.close)

    def now(self):
        # A shared statement asks the database on which it was built.
        return CURRENT.get(self).clock()

    @cached_property
    def _erased(self):
        return self.prepared(select_erased(self.due()))

    def read(self, prepared):
        """Returns a prepared statement's rows at once, also to a test that runs beside the event loop."""
        return follow_script(self.driver, _one_statement(prepared, {}))

    async def close(self):
        for flush in self._before_close:
            await flush()

    def connected(self):
        return self._from_pool(self._engine)

    @asynccontextmanager
    async def _from_pool(self, engine, *, writes=False):
        assert not self.driver.in_transaction, "a transaction has waited for something"
        with translated(self.time_limit_seconds):
            try:
                yield _Connection(self._connection, self.driver)
            finally:
                self._connection.rollback()

    async def rewrite_files(self):
        pass

    async def remove_rollback_files(self, before):
        return []


def _one_statement(statement, parameters):
    return (yield statement, parameters)


class _Executor:
    """Takes the place of SqliteExecutor."""

    def __init__(self, driver):
        self._driver = driver

    async def rows(self, statement, parameters, *, durable):
        return self._follow(_one_statement(statement, parameters))

    async def run(self, script, *, durable):
        with self._driver:
            self._driver.execute("BEGIN")
            return self._follow(script())

    def _follow(self, steps):
        try:
            return follow_script(self._driver, steps)
        except sqlite3.Error as error:
            raise exc.DBAPIError.instance(None, None, error, sqlite3.Error) from error


class _Connection:
    """Makes a connection of SQLAlchemy look like an asynchronous one."""

    def __init__(self, connection, driver):
        self._connection = connection
        self._driver = driver
        self.dialect = connection.dialect
        self.in_transaction = connection.in_transaction

    def __getattr__(self, name):
        method = getattr(self._connection, name)

        async def call(*arguments, **options):
            return method(*arguments, **options)

        return call

    async def run_sync(self, function):
        return function(self._connection)

    async def get_raw_connection(self):
        return SimpleNamespace(driver_connection=self)

    async def execute_fetchall(self, text):
        return self._driver.execute(text).fetchall()

    @asynccontextmanager
    async def begin(self):
        with self._connection.begin():
            yield

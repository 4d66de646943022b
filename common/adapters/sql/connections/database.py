"""Connections, statements, transactions and the clock, which the stores of this package share.

The clock is PostgreSQL's. With SQLite, it is this process's.

SQLite has connections for three kinds of work, so that none waits for another: prepared lookups, which links need;
scans, whose time may grow with the tables; and everything else, including all writes. On PostgreSQL, they share one
pool.

A write that isn't `durable` doesn't wait for the disk. A power failure may undo it, whole, until a later durable write
commits.

Every write passes `check_writer`, except those on a bare connection from `connected`.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from sqlalchemy import BindParameter, ColumnElement, CursorResult, Executable, Interval, Table, bindparam, func, literal
from sqlalchemy.dialects import postgresql, sqlite
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine

from common.adapters.sql.columns import Row, UtcDateTime, first_or_none
from common.adapters.sql.connections.engine import REFRESH_SCHEMA, open_engine, translated
from common.adapters.sql.connections.erasure_check import refuse_erased, select_erased
from common.adapters.sql.connections.postgres_executor import PostgresExecutor, set_isolation
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement, Script, Statement
from common.adapters.sql.connections.sqlite_executor import SqliteExecutor
from common.adapters.sql.connections.sqlite_files import remove_rollback_files, rewrite

# As many as a gateway allows searches, so that the slot that it reserves for other accounts has a connection.
SQLITE_SCANS_AT_ONCE = 4


class _CurrentTime(BindParameter[datetime]):
    """A parameter whose value is the current time.

    It is a class of its own, because SQLAlchemy's cache of statements doesn't tell a parameter with a function from one
    with a value.

    If a statement had been compiled with a fixed time in this place, it would get NULL there.
    """

    inherit_cache = True


class Database:
    """Executes statements.

    Choose the method by the kind of work:

    | work                                                  | one statement | several       |
    |-------------------------------------------------------|---------------|---------------|
    | the usual case                                        | `execute`     | `transaction` |
    | runs for every image or link, so it is `prepared`     | `rows`        | `run`         |
    | only reads, and takes longer as the tables grow       | `scan`        | `scanning`    |

    `connected` lends a bare connection, on which each statement commits by itself.

    `url` is `postgresql://…` or `sqlite:///PATH`. `time_limit_seconds` is the limit of one call, including connecting.
    """

    def __init__(self, url: str, pool_size: int, time_limit_seconds: float, ca_file: Path | None = None) -> None:
        self._engine = open_engine(url, pool_size, time_limit_seconds, ca_file)
        self.time_limit_seconds = time_limit_seconds
        self.pool_size = pool_size
        self.is_postgres = self._engine.dialect.name == "postgresql"
        self._scans = self._engine if self.is_postgres else open_engine(url, SQLITE_SCANS_AT_ONCE, time_limit_seconds)
        self._engines = {self._engine, self._scans}
        self._write_lock = asyncio.Lock()
        self._calls = (
            PostgresExecutor(self._engine, pool_size, lambda: self.time_limit_seconds)
            if self.is_postgres
            else SqliteExecutor(url.removeprefix("sqlite:///"), time_limit_seconds, self._write_lock)
        )
        self._before_close: list[Callable[[], Awaitable[None]]] = []
        # PostgreSQL's `now` is when the transaction began, but a request's age is taken at the check.
        began_at = (
            func.statement_timestamp() + bindparam("due_in", type_=Interval()) if self.is_postgres else self.due()
        )
        self._erased = self.prepared(select_erased(began_at))

    async def check_writer(self, connection: AsyncConnection | None = None) -> None:
        """Does what `AccountStore.check_writer` says, in the connection's transaction if there is one."""

        async def query(parameters: Parameters) -> Row | None:
            if connection is None:
                return first_or_none(await self.rows(self._erased, parameters))
            return await self._erased.one(connection, parameters)

        await refuse_erased(query, self.due_in)

    def before_close(self, flush: Callable[[], Awaitable[None]]) -> None:
        """Registers a last write, which `close` runs first."""
        self._before_close.append(flush)

    async def close(self) -> None:
        for flush in self._before_close:
            await flush()
        await self._calls.close()
        for engine in self._engines:
            await engine.dispose()

    def connected(self) -> AbstractAsyncContextManager[AsyncConnection]:
        return self._from_pool(self._engine, writes=True) if self.is_postgres else self._sqlite_connected()

    @asynccontextmanager
    async def _from_pool(self, engine: AsyncEngine, *, writes: bool = False) -> AsyncIterator[AsyncConnection]:
        lent = self._calls.connected(writes=writes) if isinstance(self._calls, PostgresExecutor) else engine.connect()
        with translated(self.time_limit_seconds):
            async with asyncio.timeout(self.time_limit_seconds), lent as connection:
                yield connection

    @asynccontextmanager
    async def _sqlite_connected(self) -> AsyncIterator[AsyncConnection]:
        with translated(self.time_limit_seconds):
            async with asyncio.timeout(self.time_limit_seconds), self._write_lock, self._engine.connect() as connection:
                await _refresh_schema(connection)
                yield connection

    def scanning(self) -> AbstractAsyncContextManager[AsyncConnection]:
        """Yields a connection for statements that only read, and may read many rows."""
        return self._from_pool(self._scans)

    def insert(self, table: Table) -> postgresql.Insert | sqlite.Insert:
        return (postgresql.insert if self.is_postgres else sqlite.insert)(table)

    def prepared(self, statement: Statement) -> PreparedStatement:
        return PreparedStatement(statement, self._engine.dialect)

    async def rows(
        self, statement: PreparedStatement, parameters: Parameters, *, durable: bool = True
    ) -> Sequence[Row]:
        """Executes a statement whose time doesn't grow with the tables, as a transaction of its own."""
        if not statement.statement.is_select:
            await self.check_writer()
        with translated(self.time_limit_seconds):
            async with asyncio.timeout(self.time_limit_seconds):
                return await self._calls.rows(statement, parameters, durable=durable)

    async def run[T](self, script: Script[T], *, durable: bool = True) -> T:
        """Executes the script's statements as one transaction, and returns its result.

        This costs less than `transaction`.
        """
        await self.check_writer()
        with translated(self.time_limit_seconds):
            async with asyncio.timeout(self.time_limit_seconds):
                return await self._calls.run(script, durable=durable)

    async def execute(self, statement: Executable, parameters: dict[str, Any] | None = None) -> CursorResult[Any]:
        """Executes a statement as a transaction of its own.

        A SELECT may be repeated, so it must not write.
        """
        return await self._execute(statement, parameters, is_scan=False)

    async def scan(self, statement: Executable) -> CursorResult[Any]:
        """Executes a statement that only reads, and may read many rows."""
        return await self._execute(statement, None, is_scan=True)

    async def _execute(
        self, statement: Executable, parameters: dict[str, Any] | None, *, is_scan: bool
    ) -> CursorResult[Any]:
        if not statement.is_select:
            await self.check_writer()
        if isinstance(self._calls, PostgresExecutor):
            with translated(self.time_limit_seconds):
                async with asyncio.timeout(self.time_limit_seconds):
                    return await self._calls.execute(statement, parameters, is_scan=is_scan)
        # A read needn't keep SQLite's writers waiting.
        lent = (
            self.scanning() if is_scan else self._from_pool(self._engine) if statement.is_select else self.connected()
        )
        async with lent as connection:
            return await connection.execute(statement, parameters)

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[AsyncConnection]:
        """Yields a connection for several statements in one transaction.

        A caller that commits it must call `check_writer`.
        """
        async with self.connected() as connection:
            # SQLite stays in autocommit. A call that is cancelled while it changes the level wouldn't change it back,
            # and later writes on that connection would be rolled back in silence.
            if self.is_postgres:
                set_isolation(connection, "READ COMMITTED")
            async with connection.begin():
                if not self.is_postgres:
                    # Waits for the lock.
                    await connection.exec_driver_sql("BEGIN IMMEDIATE")
                    await _refresh_schema(connection)  # another process may have had the lock for a VACUUM
                yield connection
                # Last, because the transaction may have waited for locks.
                if connection.in_transaction():
                    await self.check_writer(connection)

    async def rewrite_files(self) -> None:
        """Leaves no trace of removed rows in SQLite's files.

        It has no time limit, and writers wait. Raises Unavailable.
        """
        if not self.is_postgres:
            async with self._write_lock:
                await asyncio.to_thread(rewrite, Path(str(self._engine.url.database)))

    async def remove_rollback_files(self, before: datetime) -> list[Path]:
        if self.is_postgres:
            return []
        return await asyncio.to_thread(remove_rollback_files, Path(str(self._engine.url.database)), before)

    def now(self) -> datetime:
        """Returns the time by this process's clock, which is also SQLite's."""
        return datetime.now(UTC)

    def after(self, duration: timedelta) -> ColumnElement[datetime]:
        """Returns the time that is `duration` from now, for use in a statement."""
        if self.is_postgres:
            return func.now() + literal(duration)
        return literal(self.now() + duration, UtcDateTime())

    def current_time(self) -> ColumnElement[datetime]:
        """Returns the time when the statement is executed."""
        if self.is_postgres:
            return func.now()
        return _CurrentTime(None, type_=UtcDateTime(), callable_=self.now)

    def due(self) -> ColumnElement[datetime]:
        """Returns the execution time plus a parameter, for a statement that is made once.

        `due_in` makes the parameter's value.
        """
        if self.is_postgres:
            return func.now() + bindparam("due_in", type_=Interval())
        return bindparam("due_in", type_=UtcDateTime())

    def due_in(self, duration: timedelta) -> timedelta | datetime:
        return duration if self.is_postgres else self.now() + duration


async def _refresh_schema(connection: AsyncConnection) -> None:
    # Through SQLAlchemy, it would begin a transaction and take several hops to the connection's thread.
    driver: Any = (await connection.get_raw_connection()).driver_connection
    await driver.execute_fetchall(REFRESH_SCHEMA)

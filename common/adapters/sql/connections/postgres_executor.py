"""Executes calls on PostgreSQL's pool, and repeats on a new connection those that are safe to repeat.

A connection is bad if it breaks, refuses a write as read-only, or is silent for a third of the time limit. Its fault has probably
hit the others too, so all are dropped. A write whose outcome is unknown is never repeated.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any, TypeVar

import asyncpg
from sqlalchemy import CursorResult, Executable, PoolProxiedConnection
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.engine import cause_of
from common.adapters.sql.connections.postgres_pool import PostgresPool, is_read_only
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement, Script
from common.adapters.sql.connections.standby import Standby
from common.domain.confirmed_reads import reads_are_confirmed

T = TypeVar("T")
CLOSE_SECONDS = 2
CANCEL_SECONDS = 0.5
_NOT_DURABLE = "SET LOCAL synchronous_commit = off"
_BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"
# A call that can't be repeated first tests a connection that was idle for so long. Testing each would double the round trips.
PING_AFTER_SECONDS = 5.0
MAX_RETRIES, RETRIES_PER_SUCCESS, MAX_JITTER_SECONDS = 20.0, 0.1, 0.05
_BROKEN = (asyncpg.PostgresConnectionError, asyncpg.AdminShutdownError, asyncpg.InternalClientError, OSError)


class _Attempt:
    """One attempt at a call.

    `is_safe`: it can't have changed anything so far. `is_quick`: silence ends it, because another attempt will follow."""

    def __init__(self, *, is_safe: bool = False, is_quick: bool = False) -> None:
        self.is_safe, self.is_quick, self.had_bad_connection = is_safe, is_quick, False


class PostgresExecutor:
    def __init__(self, engine: AsyncEngine, pool_size: int, time_limit_seconds: Callable[[], float]) -> None:
        self._engine = engine
        self._pool = PostgresPool(engine, pool_size)
        self._time_limit_seconds = time_limit_seconds
        self._retries = MAX_RETRIES
        self._standby = Standby()

    async def close(self) -> None:
        self._pool.close()

    @asynccontextmanager
    async def connected(self, *, writes: bool, attempt: _Attempt | None = None) -> AsyncIterator[AsyncConnection]:
        attempt = attempt or _Attempt()
        pooled = await self._tested(attempt, writes=writes)
        try:
            pooled.close()  # SQLAlchemy takes the one that was returned last
            async with self._engine.connect() as connection:
                driver: Any = (await connection.get_raw_connection()).driver_connection
                with self._watched(driver, attempt):
                    yield connection
                await self._confirm(driver)
        finally:
            self._pool.release(None)

    async def execute(self, statement: Executable, parameters: Parameters | None, *, is_scan: bool) -> CursorResult[Any]:
        async def call(attempt: _Attempt) -> CursorResult[Any]:
            attempt.is_quick &= not is_scan
            async with self.connected(writes=not attempt.is_safe, attempt=attempt) as connection:
                return await connection.execute(statement, parameters)

        return await self._repeated(call, is_safe=is_scan or statement.is_select)

    async def rows(self, statement: PreparedStatement, parameters: Parameters, *, durable: bool) -> Sequence[Row]:
        text, arguments = statement.form(parameters, durable=durable).bound(parameters)
        rows: Sequence[Row] = await self._repeated(
            lambda attempt: self._with_driver(lambda driver, _: driver.fetch(text, *arguments), attempt),
            is_safe=text.startswith("SELECT"),  # WITH may hold a write
        )
        return rows if statement.returns_rows else []

    async def run(self, script: Script[T], *, durable: bool) -> T:
        async def transaction(driver: Any, attempt: _Attempt) -> T:
            await driver.execute(_BEGIN if durable else f"{_BEGIN}; {_NOT_DURABLE}")
            attempt.is_quick = False  # it may wait for a lock
            steps = script()
            try:
                statement, parameters = next(steps)
                while True:
                    statement, parameters = steps.send(await _fetch(driver, statement, parameters))
            except StopIteration as end:
                result: T = end.value
            attempt.is_safe = False
            await driver.execute("COMMIT")
            return result

        return await self._repeated(lambda attempt: self._with_driver(transaction, attempt), is_safe=True)

    async def _repeated(self, call: Callable[[_Attempt], Awaitable[T]], *, is_safe: bool) -> T:
        """Makes at most two attempts. Successes earn the retries, so that they don't add to an outage."""
        may_retry = self._retries >= 1
        first = _Attempt(is_safe=is_safe, is_quick=is_safe and may_retry)
        try:
            result = await call(first)
        except Exception:
            if not (may_retry and first.had_bad_connection and first.is_safe):
                raise
            self._retries = max(0, self._retries - 1)
            await asyncio.sleep(random.uniform(0, MAX_JITTER_SECONDS))  # noqa: S311 - no secret
            return await call(_Attempt(is_safe=is_safe))
        self._retries = min(MAX_RETRIES, self._retries + RETRIES_PER_SUCCESS)
        return result

    async def _with_driver(self, call: Callable[[Any, _Attempt], Awaitable[T]], attempt: _Attempt) -> T:
        pooled = await self._tested(attempt, writes=not attempt.is_safe)
        driver: Any = pooled.driver_connection
        try:
            with self._watched(driver, attempt):
                result = await call(driver, attempt)
        except BaseException as error:
            await self._close_after(driver, error)
            raise
        else:
            await self._confirm(driver)
            return result
        finally:
            self._pool.release(pooled)

    async def _confirm(self, driver: Any) -> None:
        """Ends a call that has succeeded. A failure here doesn't repeat the call, which may have written."""
        self._standby.check_commit(driver)
        if reads_are_confirmed():
            try:
                with self._watched(driver, _Attempt()):
                    await self._standby.confirm(driver)
            except BaseException as error:
                await self._close_after(driver, error)
                raise

    async def _close_after(self, driver: Any, error: BaseException) -> None:
        """Closing first cancels the statement on the server, and rolls back. The pool replaces a closed connection."""
        with self._pool.using(driver), suppress(Exception):
            if not isinstance(error, asyncpg.PostgresError) or driver.is_in_transaction():
                async with asyncio.timeout(CLOSE_SECONDS):
                    await driver.close()

    async def _tested(self, attempt: _Attempt, *, writes: bool) -> PoolProxiedConnection:
        """Acquires a connection, and skips an old one on which the attempt would probably fail."""
        while True:
            pooled = await self._pool.acquire()
            driver: Any = pooled.driver_connection
            idle_seconds = self._pool.idle_seconds(driver)
            if idle_seconds is None:
                self._standby.watch(driver)
            if idle_seconds is None or attempt.is_quick:
                return pooled
            is_good = False
            try:
                is_good = not (writes and is_read_only(driver)) and (idle_seconds < PING_AFTER_SECONDS or await self._ping(driver))
            finally:
                if not is_good:
                    driver.terminate()
                    self._pool.release(pooled)
            if is_good:
                return pooled

    async def _ping(self, driver: Any) -> bool:
        with suppress(Exception), self._watched(driver, attempt := _Attempt(is_quick=True)):
            await driver.execute("SELECT")
            return not attempt.had_bad_connection  # after a late answer, it is being closed
        return False

    @contextmanager
    def _watched(self, driver: Any, attempt: _Attempt) -> Iterator[None]:
        """Drops the pool's connections if this one turns out bad."""
        timer = asyncio.get_running_loop().call_later(self._time_limit_seconds() / 3, self._on_silence, driver, attempt)
        with self._pool.using(driver):
            try:
                yield
            except Exception as error:
                was_refused = cause_of(error, asyncpg.ReadOnlySQLTransactionError) is not None
                if was_refused or driver.is_closed() or cause_of(error, *_BROKEN):
                    attempt.had_bad_connection = True
                    attempt.is_safe |= was_refused
                    self._pool.drop_with(driver)
                raise
            finally:
                timer.cancel()

    def _on_silence(self, driver: Any, attempt: _Attempt) -> None:
        self._pool.drop_with(driver)
        if attempt.is_quick:
            attempt.had_bad_connection = True
            # Unlike `terminate`, this cancels the statement. Otherwise a session that waits for a lock would stay on the server.
            closing = asyncio.create_task(driver.close(timeout=min(CANCEL_SECONDS, self._time_limit_seconds() / 4)))
            closing.add_done_callback(lambda _: closing.cancelled() or closing.exception())


async def _fetch(driver: Any, statement: PreparedStatement, parameters: Parameters | list[dict[str, Any]]) -> Sequence[Row]:
    """Takes one round trip, even for a list."""
    bound = [statement.form(each).bound(each) for each in (parameters if isinstance(parameters, list) else [parameters])]
    text, first = bound[0]
    rows: Sequence[Row] = await (
        driver.fetch(text, *first) if len(bound) == 1 else driver.fetchmany(text, [each for _, each in bound])
    )
    return rows

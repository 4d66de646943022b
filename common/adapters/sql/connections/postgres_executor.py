"""Executes calls on PostgreSQL's pool, and repeats on a new connection those that are safe to repeat.

A connection is bad if it breaks, refuses a write as read-only, or is silent for a third of the time limit. A call that
the server works on isn't silent. A fault has probably hit all connections, so the others are dropped too. After
silence, those whose calls end well stay. A write of unknown outcome is never repeated.
"""

import asyncio
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any

import asyncpg
from sqlalchemy import CursorResult, Executable
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.engine import cause_of
from common.adapters.sql.connections.postgres_pool import PostgresPool, Session
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement, Script
from common.domain.confirmed_reads import reads_are_confirmed

CLOSE_SECONDS = 2
CANCEL_SECONDS = 0.5
_NOT_DURABLE = "SET LOCAL synchronous_commit = off"
_BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"
# A call that can't be repeated first tests a connection that was idle for so long. Testing each would double the round
# trips.
PING_AFTER_SECONDS = 5.0
MAX_RETRIES = 20.0
RETRIES_PER_SUCCESS = 0.1
MAX_JITTER_SECONDS = 0.05
_BROKEN = (asyncpg.PostgresConnectionError, asyncpg.AdminShutdownError, asyncpg.InternalClientError, OSError)
_INTERRUPTED = (asyncio.CancelledError, TimeoutError, asyncpg.InterfaceError, RuntimeError)


class _Attempt:
    """One attempt at a call.

    `is_safe`: it can't have changed anything so far. `is_quick`: silence ends it, because another attempt will follow.
    """

    def __init__(self, *, is_safe: bool = False, is_quick: bool = False) -> None:
        self.is_safe = is_safe
        self.is_quick = is_quick
        self.had_bad_connection = False


class _Watch:
    """Drops the pool's connections if this one turns out bad.

    A generator with `asyncio.timeout` would cost each call more CPU.
    """

    def __init__(self, pool: PostgresPool, session: Session, attempt: _Attempt, time_limit_seconds: float) -> None:
        self._pool = pool
        self._session = session
        self._attempt = attempt
        self._patience = time_limit_seconds / 3
        self._task: Any = asyncio.current_task()

    def __enter__(self) -> None:
        self._session.active_at, self._cancels = time.monotonic(), self._task.cancelling()
        self._timer = self._task.get_loop().call_later(self._patience / 2, self._check_silence)

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        self._timer.cancel()
        if self._attempt.had_bad_connection and self._task.uncancel() <= self._cancels:
            raise TimeoutError from error
        if isinstance(error, Exception):
            refusal = cause_of(error, asyncpg.ReadOnlySQLTransactionError)
            if (cause := refusal or cause_of(error, *_BROKEN)) or self._session.driver.is_closed():
                self._attempt.had_bad_connection = True
                self._attempt.is_safe |= refusal is not None
                reason = "the server is read-only" if refusal else f"one broke: {type(cause or error).__name__}"
                self._pool.drop_with(self._session, reason)

    def _check_silence(self) -> None:
        """Asks the server before the timeout, so that waiting for a lost machine's response adds no time."""
        if (left := self._patience - self._session.quiet_seconds()) > 0:
            if left < 0.6 * self._patience:
                self._pool.ask_server(self._patience / 2)
            self._timer = self._task.get_loop().call_later(min(left, self._patience / 4), self._check_silence)
            return
        self._pool.drop_silent(self._session, f"one was silent for {self._patience:.1f} s")
        if self._attempt.is_quick:
            self._attempt.had_bad_connection = True
            # The call cancels its own statement. Closing from here would cut that request short, which crashes
            # PgBouncer 1.18.
            self._task.cancel()
            self._task.get_loop().call_later(min(CANCEL_SECONDS, 0.75 * self._patience), self._session.driver.terminate)


class _Loan:
    """The way of every call: take a connection, watch the call, confirm it, and give the connection back."""

    def __init__(self, pool: PostgresPool, attempt: _Attempt, seconds: float, *, writes: bool) -> None:
        self._pool = pool
        self._attempt = attempt
        self._seconds = seconds
        self._writes = writes

    async def __aenter__(self) -> Session:
        self._session = await self._tested()
        self._session.driver.time_limit_seconds = self._seconds
        self._watch = _Watch(self._pool, self._session, self._attempt, self._seconds)
        self._watch.__enter__()
        return self._session

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        try:
            self._watch.__exit__(kind, error, traceback)
            if error is not None:
                raise error
            self._pool.standby.check_commit(self._session.driver)
            if reads_are_confirmed():  # a failure here doesn't repeat the call, which may have written
                with _Watch(self._pool, self._session, _Attempt(), self._seconds):
                    await self._pool.standby.confirm(self._session.driver)
        except BaseException as failure:
            with suppress(Exception):
                if isinstance(failure, _INTERRUPTED) or self._session.driver.is_in_transaction():
                    async with asyncio.timeout(CLOSE_SECONDS):
                        await self._session.driver.close()  # cancels the statement on the server, and rolls back
            raise
        finally:
            del error  # its traceback holds this frame
            self._pool.release(self._session)

    async def _tested(self) -> Session:
        """Acquires a connection, and skips an old one on which the attempt would probably fail."""
        while True:
            session = await self._pool.acquire()
            is_good = session.is_new or self._attempt.is_quick
            try:
                if not is_good and not (self._writes and session.is_read_only()):
                    is_good = session.quiet_seconds() < PING_AFTER_SECONDS or await self._ping(session)
            finally:
                if not is_good:
                    session.driver.terminate()
                    self._pool.release(session)
            if is_good:
                return session

    async def _ping(self, session: Session) -> bool:
        with suppress(Exception), _Watch(self._pool, session, _Attempt(is_quick=True), self._seconds):
            await session.driver.execute("SELECT")
            return True
        return False


class PostgresExecutor:
    def __init__(self, engine: AsyncEngine, pool_size: int, time_limit_seconds: Callable[[], float]) -> None:
        self._pool = PostgresPool(engine, pool_size)
        self._time_limit_seconds = time_limit_seconds
        self._retries = MAX_RETRIES

    async def close(self) -> None:
        self._pool.close()

    @asynccontextmanager
    async def connected(self, *, writes: bool, attempt: _Attempt | None = None) -> AsyncIterator[AsyncConnection]:
        async with _Loan(self._pool, attempt or _Attempt(), self._time_limit_seconds(), writes=writes) as session:
            set_isolation(session.sql, "AUTOCOMMIT")
            try:
                yield session.sql
            finally:
                if not session.driver.is_closed():
                    # SQLAlchemy counts a transaction even in autocommit, where this sends nothing
                    await session.sql.rollback()

    async def execute(
        self, statement: Executable, parameters: Parameters | None, *, is_scan: bool
    ) -> CursorResult[Any]:
        async def call(attempt: _Attempt) -> CursorResult[Any]:
            attempt.is_quick &= not is_scan
            async with self.connected(writes=not attempt.is_safe, attempt=attempt) as connection:
                return await connection.execute(statement, parameters)

        return await self._repeated(call, is_safe=is_scan or statement.is_select)

    async def rows(self, statement: PreparedStatement, parameters: Parameters, *, durable: bool) -> Sequence[Row]:
        text, arguments = statement.form(parameters, durable=durable).bound(parameters)

        async def call(attempt: _Attempt) -> Any:
            async with _Loan(self._pool, attempt, self._time_limit_seconds(), writes=not attempt.is_safe) as session:
                return await session.driver.fetch(text, *arguments)

        rows: Sequence[Row] = await self._repeated(call, is_safe=text.startswith("SELECT"))  # WITH may hold a write
        return rows if statement.returns_rows else []

    async def run[T](self, script: Script[T], *, durable: bool) -> T:
        async def transaction(attempt: _Attempt) -> T:
            async with _Loan(self._pool, attempt, self._time_limit_seconds(), writes=False) as session:
                await session.driver.execute(_BEGIN if durable else f"{_BEGIN}; {_NOT_DURABLE}")
                attempt.is_quick = False  # it may wait for a lock
                steps = script()
                try:
                    statement, parameters = next(steps)
                    while True:
                        statement, parameters = steps.send(await _fetch(session.driver, statement, parameters))
                except StopIteration as end:
                    result: T = end.value
                attempt.is_safe = False
                await session.driver.execute("COMMIT")
                return result

        return await self._repeated(transaction, is_safe=True)

    async def _repeated[T](self, call: Callable[[_Attempt], Awaitable[T]], *, is_safe: bool) -> T:
        """Makes at most two attempts.

        Successes earn the retries, so that they don't add to an outage.
        """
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


def set_isolation(connection: Any, level: str) -> None:
    """Sets the connection's isolation level.

    Unlike `execution_options`, this leaves no callback behind, of which a long-lived connection would collect millions.
    """
    connection.dialect.set_isolation_level(connection.sync_connection.connection.dbapi_connection, level)


async def _fetch(
    driver: Any, statement: PreparedStatement, parameters: Parameters | list[dict[str, Any]]
) -> Sequence[Row]:
    """Takes one round trip, even for a list."""
    bound = [
        statement.form(each).bound(each) for each in (parameters if isinstance(parameters, list) else [parameters])
    ]
    text, first = bound[0]
    rows: Sequence[Row] = await (
        driver.fetch(text, *first) if len(bound) == 1 else driver.fetchmany(text, [each for _, each in bound])
    )
    return rows

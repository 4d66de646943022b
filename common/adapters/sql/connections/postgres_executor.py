"""Executes calls on PostgreSQL's pool, and repeats a call once if its connection turns out bad.

A connection is *bad* if it breaks, refuses a write as read-only, or is *silent*: for a third of the call's time limit,
the server neither responds nor works on the call. A write of unknown outcome is never repeated.

`PostgresExecutor` makes an `_Attempt` at a call. The attempt borrows its connection through a `_Loan`. Meanwhile, a
`_Watch` looks out for a bad connection, and reports it to the attempt and to the pool.
"""

import asyncio
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any, cast

import asyncpg
from sqlalchemy import CursorResult, Executable
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.engine import cause_of
from common.adapters.sql.connections.postgres_pool import PostgresPool, Session
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement, Script
from common.domain.confirmed_reads import reads_are_confirmed

# How long closing a connection, and cancelling a statement, may take.
CLOSE_SECONDS = 2
CANCEL_SECONDS = 0.5
_NOT_DURABLE = "SET LOCAL synchronous_commit = off"
_BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"
# Before a call that can't be repeated, a connection that was idle this long is tested. That costs a round trip.
PING_AFTER_SECONDS = 5.0
# Retries come from a budget that successes refill, so that they don't add to an outage.
MAX_RETRIES = 20.0
RETRIES_PER_SUCCESS = 0.1
MAX_JITTER_SECONDS = 0.05
_BROKEN = (asyncpg.PostgresConnectionError, asyncpg.AdminShutdownError, asyncpg.InternalClientError, OSError)
_INTERRUPTED = (asyncio.CancelledError, TimeoutError, asyncpg.InterfaceError, RuntimeError)


@dataclass(slots=True)
class _Attempt:
    """One attempt at a call. The call clears the first two flags as it goes on, and `_Watch` reports a fault here."""

    is_repeatable: bool = False  # It can't have changed anything so far.
    ends_on_silence: bool = False  # Another attempt will follow, so this one needn't wait for the time limit.
    had_bad_connection: bool = False


class _Watch:
    """Detects a bad connection, from `start` to `stop` or during a `with` block.

    It works as `asyncio.timeout` does, but costs each call less CPU: a timer cancels the task, and `stop` turns the
    cancellation into a TimeoutError.
    """

    def __init__(self, pool: PostgresPool, session: Session, attempt: _Attempt, time_limit_seconds: float) -> None:
        self._pool = pool
        self._session = session
        self._attempt = attempt
        self._max_silence_seconds = time_limit_seconds / 3
        self._task: Any = asyncio.current_task()

    def start(self) -> None:
        self._session.active_at = time.monotonic()
        self._earlier_cancellations = self._task.cancelling()
        self._timer = self._task.get_loop().call_later(self._max_silence_seconds / 2, self._check_silence)

    def stop(self, error: BaseException | None) -> None:
        """Takes the error that has ended the call, if any. Raises TimeoutError if silence has ended it."""
        self._timer.cancel()
        if self._attempt.had_bad_connection:
            # `_on_silence` has cancelled the task. If somebody else has too, their cancellation must go on.
            cancellations = self._task.uncancel()
            if cancellations <= self._earlier_cancellations:
                raise TimeoutError from error
        if not isinstance(error, Exception):
            return
        if cause_of(error, asyncpg.ReadOnlySQLTransactionError):
            self._attempt.had_bad_connection = True
            self._attempt.is_repeatable = True  # The server has refused the write.
            self._pool.drop_broken(self._session, "the server is read-only")
        elif (cause := cause_of(error, *_BROKEN)) or self._session.driver.is_closed():
            self._attempt.had_bad_connection = True
            self._pool.drop_broken(self._session, f"one broke: {type(cause or error).__name__}")

    __enter__ = start

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        self.stop(error)

    def _check_silence(self) -> None:
        limit = self._max_silence_seconds
        seconds_left = limit - self._session.quiet_seconds()
        if seconds_left <= 0:
            self._on_silence()
            return
        # From about halfway, ask whether the server is working. If it is lost, the asking then adds no time.
        if seconds_left < 0.6 * limit:
            self._pool.check_activity(timeout_seconds=limit / 2)
        self._timer = self._task.get_loop().call_later(min(seconds_left, limit / 4), self._check_silence)

    def _on_silence(self) -> None:
        self._pool.drop_silent(self._session, f"one was silent for {self._max_silence_seconds:.1f} s")
        if self._attempt.ends_on_silence:
            self._attempt.had_bad_connection = True
            self._task.cancel()
            # The task now cancels its statement. Closing at once would cut that short, which crashes PgBouncer 1.18.
            grace_seconds = min(CANCEL_SECONDS, 0.75 * self._max_silence_seconds)
            self._task.get_loop().call_later(grace_seconds, self._session.driver.terminate)


class _Loan:
    """Lends a watched connection for an `async with` block.

    If the block succeeds, this checks that a synchronous standby has its commit. Within `confirmed_reads`, it also
    waits until the standby has all that the block has read.
    """

    def __init__(self, pool: PostgresPool, attempt: _Attempt, time_limit_seconds: float, *, writes: bool) -> None:
        self._pool = pool
        self._attempt = attempt
        self._time_limit_seconds = time_limit_seconds
        self._writes = writes

    async def __aenter__(self) -> Session:
        self._session = await self._acquire_usable()
        self._session.driver.time_limit_seconds = self._time_limit_seconds
        self._watch = _Watch(self._pool, self._session, self._attempt, self._time_limit_seconds)
        self._watch.start()
        return self._session

    async def __aexit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        driver = self._session.driver
        try:
            self._watch.stop(error)
            if error is not None:
                raise error
            self._pool.standby.check_commit(driver)
            if reads_are_confirmed():
                # With its own attempt, so that a failure here doesn't repeat the call, which may have written.
                with _Watch(self._pool, self._session, _Attempt(), self._time_limit_seconds):
                    await self._pool.standby.confirm(driver)
        except BaseException as failure:
            with suppress(Exception):
                if isinstance(failure, _INTERRUPTED) or driver.is_in_transaction():
                    async with asyncio.timeout(CLOSE_SECONDS):
                        await driver.close()  # cancels the statement on the server, and rolls back
            raise
        finally:
            del error  # its traceback holds this frame
            self._pool.release(self._session)

    async def _acquire_usable(self) -> Session:
        """Acquires a connection, and closes old ones on which the attempt would probably fail."""
        while True:
            session = await self._pool.acquire()
            if session.is_new or self._attempt.ends_on_silence:
                return session
            is_usable = False
            try:
                would_refuse = self._writes and session.is_read_only()
                is_fresh = session.quiet_seconds() < PING_AFTER_SECONDS
                is_usable = not would_refuse and (is_fresh or await self._ping(session))
            finally:
                if not is_usable:
                    session.driver.terminate()
                    self._pool.release(session)
            if is_usable:
                return session

    async def _ping(self, session: Session) -> bool:
        with suppress(Exception), _Watch(self._pool, session, _Attempt(ends_on_silence=True), self._time_limit_seconds):
            await session.driver.execute("SELECT")
            return True
        return False


class PostgresExecutor:
    def __init__(self, engine: AsyncEngine, pool_size: int, time_limit_seconds: Callable[[], float]) -> None:
        self._pool = PostgresPool(engine, pool_size)
        self._time_limit_seconds = time_limit_seconds
        self._retry_budget = MAX_RETRIES

    async def close(self) -> None:
        self._pool.close()

    @asynccontextmanager
    async def connected(self, *, writes: bool, attempt: _Attempt | None = None) -> AsyncIterator[AsyncConnection]:
        """Lends a connection of SQLAlchemy, in autocommit mode. The block is never repeated."""
        async with self._loan(attempt or _Attempt(), writes=writes) as session:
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
        """Executes a statement through SQLAlchemy. A scan is a read that may take long, so silence doesn't end it."""

        async def call(attempt: _Attempt) -> CursorResult[Any]:
            if is_scan:
                attempt.ends_on_silence = False
            async with self.connected(writes=not attempt.is_repeatable, attempt=attempt) as connection:
                return await connection.execute(statement, parameters)

        return await self._repeated(call, is_repeatable=is_scan or statement.is_select)

    async def rows(self, statement: PreparedStatement, parameters: Parameters, *, durable: bool) -> Sequence[Row]:
        """Executes a prepared statement. Unless it is `durable`, its commit doesn't wait for the disk."""
        text, arguments = statement.form(parameters, durable=durable).bound(parameters)

        async def call(attempt: _Attempt) -> Any:
            async with self._loan(attempt, writes=not attempt.is_repeatable) as session:
                return await session.driver.fetch(text, *arguments)

        only_reads = text.startswith("SELECT")  # WITH may hold a write
        rows: Sequence[Row] = await self._repeated(call, is_repeatable=only_reads)
        return rows if statement.returns_rows else []

    async def run[T](self, script: Script[T], *, durable: bool) -> T:
        """Runs a script in one transaction, which can be repeated until its COMMIT is sent.

        A script is a generator that yields statements, receives their rows, and returns the result.
        """

        async def transaction(attempt: _Attempt) -> T:
            async with self._loan(attempt, writes=False) as session:
                await session.driver.execute(_BEGIN if durable else f"{_BEGIN}; {_NOT_DURABLE}")
                attempt.ends_on_silence = False  # it may wait for a lock
                steps = script()
                try:
                    statement, parameters = next(steps)
                    while True:
                        rows = await _fetch(session.driver, statement, parameters)
                        statement, parameters = steps.send(rows)
                except StopIteration as end:
                    result: T = end.value
                attempt.is_repeatable = False
                await session.driver.execute("COMMIT")
                return result

        return await self._repeated(transaction, is_repeatable=True)

    def _loan(self, attempt: _Attempt, *, writes: bool) -> _Loan:
        return _Loan(self._pool, attempt, self._time_limit_seconds(), writes=writes)

    async def _repeated[T](self, call: Callable[[_Attempt], Awaitable[T]], *, is_repeatable: bool) -> T:
        """Makes the call, and once more if it has met a bad connection before it could change anything."""
        may_retry = self._retry_budget >= 1
        first = _Attempt(is_repeatable=is_repeatable, ends_on_silence=is_repeatable and may_retry)
        try:
            result = await call(first)
        except Exception:
            if not (may_retry and first.had_bad_connection and first.is_repeatable):
                raise
            self._retry_budget = max(0, self._retry_budget - 1)
            await asyncio.sleep(random.uniform(0, MAX_JITTER_SECONDS))  # noqa: S311 - no secret
            return await call(_Attempt(is_repeatable=is_repeatable))
        self._retry_budget = min(MAX_RETRIES, self._retry_budget + RETRIES_PER_SUCCESS)
        return result


def set_isolation(connection: Any, level: str) -> None:
    """Sets the connection's isolation level.

    Unlike `execution_options`, this leaves no callback behind, of which a long-lived connection would collect millions.
    """
    connection.dialect.set_isolation_level(connection.sync_connection.connection.dbapi_connection, level)


async def _fetch(
    driver: Any, statement: PreparedStatement, parameters: Parameters | list[dict[str, Any]]
) -> Sequence[Row]:
    """Executes the statement in one round trip, even with a list of parameter sets."""
    parameter_sets = parameters if isinstance(parameters, list) else [parameters]
    bound = [statement.form(each).bound(each) for each in parameter_sets]
    text, arguments = bound[0]
    if len(bound) == 1:
        return cast("Sequence[Row]", await driver.fetch(text, *arguments))
    return cast("Sequence[Row]", await driver.fetchmany(text, [each for _, each in bound]))

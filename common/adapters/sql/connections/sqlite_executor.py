"""Executes prepared statements on SQLite.

A lookup runs on the event loop, because it is quicker than a hop to a thread, and no writer holds up a reader.

Writes take one hop to a connection's thread for all the calls that are waiting. They share a transaction, and so its
commit. A caller gets its result only after that commit. A call that is cancelled before it begins is skipped. One that
has begun is finished, because only the thread ever touches the connection.
"""

import asyncio
import sqlite3
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from sqlalchemy import exc

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.engine import REFRESH_SCHEMA, connect_sqlite
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement, Script, Steps
from common.adapters.threads import Threads

CALLS_PER_HOP = 64
# A reader is locked out only while another process recovers or removes the log. It tries again after this pause.
LOCKED_OUT_SECONDS = 0.01


class SqliteExecutor:
    """Runs statements on a SQLite file, with one connection for lookups and one for writes.

    `write_lock`: held by whoever writes in this process, because SQLite itself only polls for its lock.
    """

    def __init__(self, path: str, time_limit_seconds: float, write_lock: asyncio.Lock) -> None:
        self._reader = _Connection(path, time_limit_seconds=0)
        self._writes = _Channel(_Writer(path, time_limit_seconds), write_lock)

    async def rows(self, statement: PreparedStatement, parameters: Parameters, *, durable: bool) -> Sequence[Row]:
        def script() -> Steps[Sequence[Row]]:
            return (yield statement, parameters)

        if not statement.statement.is_select:
            return await self.run(script, durable=durable)
        while True:  # until the caller's time limit
            try:
                return follow_script(self._reader.connection, script())
            except sqlite3.Error as error:
                if not getattr(error, "sqlite_errorname", "").startswith("SQLITE_BUSY"):
                    raise _wrapped(error) from error
            await asyncio.sleep(LOCKED_OUT_SECONDS)

    async def run[T](self, script: Script[T], *, durable: bool) -> T:
        try:
            return await self._writes.call(script, durable=durable)
        except sqlite3.Error as error:
            raise _wrapped(error) from error

    async def close(self) -> None:
        self._reader.close()
        await self._writes.close()


def _wrapped(error: sqlite3.Error) -> Exception:
    """Returns the error as SQLAlchemy would raise it."""
    return exc.DBAPIError.instance(None, None, error, sqlite3.Error)


def follow_script[T](connection: sqlite3.Connection, steps: Steps[T]) -> T:
    """Executes a script's steps on the connection, and returns their result."""
    try:
        statement, parameters = next(steps)
        while True:
            rows: list[Row] = []
            for each in parameters if isinstance(parameters, list) else [parameters]:
                form = statement.form(each)
                rows += map(form.row, connection.execute(*form.bound(each)).fetchall())
            statement, parameters = steps.send(rows)
    except StopIteration as end:
        result: T = end.value
    return result


@dataclass(slots=True)
class _Call:
    """The thread sets `result` or `error`, and only reads `future`."""

    script: Script[Any]
    durable: bool
    future: asyncio.Future[Any]
    result: Any = None
    error: Exception | None = None


class _Connection:
    """A connection that opens when it is needed. `time_limit_seconds`: how long it blocks while it is locked out."""

    def __init__(self, path: str, time_limit_seconds: float) -> None:
        self._path = path
        self._time_limit_seconds = time_limit_seconds
        self._connection: sqlite3.Connection | None = None

    @property
    def connection(self) -> sqlite3.Connection:
        if self._connection is None:
            self._connection = connect_sqlite(self._path, self._time_limit_seconds)
        return self._connection

    def close(self) -> None:
        connection = self._connection
        self._connection = None
        if connection is not None:
            connection.close()


class _Writer(_Connection):
    """Runs the calls in one transaction, which waits for the disk if one of them is durable."""

    def execute(self, calls: list[_Call]) -> None:
        try:
            self.connection.execute(
                f"PRAGMA synchronous = {'FULL' if any(call.durable for call in calls) else 'NORMAL'}"
            )
            self.connection.execute("BEGIN IMMEDIATE")
            self.connection.execute(REFRESH_SCHEMA)
            for call in calls:
                if not call.future.cancelled():
                    call.result = follow_script(self.connection, call.script())
            self.connection.execute("COMMIT")
        except Exception as error:  # noqa: BLE001 - its caller gets it
            self.close()  # rolls back, whatever state the connection is in
            if len(calls) == 1:
                calls[0].error = error
                return
            # One call's error must not fail the others.
            for call in calls:
                if not call.future.cancelled():
                    self.execute([call])


class _Channel:
    """Passes calls to the writer's thread."""

    def __init__(self, connection: _Writer, lock: asyncio.Lock) -> None:
        self._connection = connection
        self._lock = lock
        self._thread = Threads(1, "sqlite")
        self._waiting: deque[_Call] = deque()
        self._passing: asyncio.Task[None] | None = None

    async def call[T](self, script: Script[T], *, durable: bool) -> T:
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._waiting.append(_Call(script, durable, future))
        if self._passing is None or self._passing.done():
            self._passing = asyncio.create_task(self._pass_on())
        return await future

    async def _pass_on(self) -> None:
        while self._waiting:
            async with self._lock:
                calls = [self._waiting.popleft() for _ in range(min(len(self._waiting), CALLS_PER_HOP))]
                if calls := [call for call in calls if not call.future.cancelled()]:
                    await self._thread.start(partial(self._connection.execute, calls))
            for call in calls:
                if call.future.cancelled():
                    continue
                if call.error is None:
                    call.future.set_result(call.result)
                else:
                    call.future.set_exception(call.error)

    async def close(self) -> None:
        while self._passing is not None and not self._passing.done():
            await asyncio.wait([self._passing])
        thread = self._thread
        self._thread = Threads(1, "sqlite")  # for a call that comes later
        closed = thread.start(self._connection.close)
        thread.close()
        await closed

"""Executes prepared statements on SQLite, with one hop to a connection's thread for all the calls that are waiting.

Waiting writes share a transaction, and so its commit. A caller gets its result only after that commit. A call that is
cancelled before it begins is skipped. One that has begun is finished, because only the thread ever touches the
connection.
"""

import asyncio
import sqlite3
from collections import deque
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, TypeVar

from sqlalchemy import exc

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.engine import REFRESH_SCHEMA, connect_sqlite
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement, Script, Steps

T = TypeVar("T")
CALLS_PER_HOP = 64


class SqliteExecutor:
    """Runs statements on a SQLite file, with separate channels for lookups and writes.

    `write_lock`: held by whoever writes in this process, because SQLite itself only polls for its lock.
    """

    def __init__(self, path: str, time_limit_seconds: float, write_lock: asyncio.Lock) -> None:
        self._lookups = _Channel(_Reader(path, time_limit_seconds), asyncio.Lock())
        self._writes = _Channel(_Writer(path, time_limit_seconds), write_lock)

    async def rows(self, statement: PreparedStatement, parameters: Parameters, *, durable: bool) -> Sequence[Row]:
        def script() -> Steps[Sequence[Row]]:
            return (yield statement, parameters)

        return await (self._lookups if statement.statement.is_select else self._writes).call(script, durable=durable)

    async def run(self, script: Script[T], *, durable: bool) -> T:
        return await self._writes.call(script, durable=durable)

    async def close(self) -> None:
        await self._lookups.close()
        await self._writes.close()


def follow_script(connection: sqlite3.Connection, steps: Steps[T]) -> T:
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


class _Reader:
    """A connection, for use in one thread."""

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

    def execute(self, calls: list[_Call]) -> None:
        for call in calls:
            try:
                self._follow(call)
            except Exception as error:  # noqa: BLE001 - its caller gets it
                call.error = error

    def _follow(self, call: _Call) -> None:
        """Runs the call's script."""
        if not call.future.cancelled():
            call.result = follow_script(self.connection, call.script())


class _Writer(_Reader):
    """Runs the calls in one transaction, which waits for the disk if one of them is durable."""

    def execute(self, calls: list[_Call]) -> None:
        try:
            self.connection.execute(
                f"PRAGMA synchronous = {'FULL' if any(call.durable for call in calls) else 'NORMAL'}"
            )
            self.connection.execute("BEGIN IMMEDIATE")
            self.connection.execute(REFRESH_SCHEMA)
            for call in calls:
                self._follow(call)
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
    """Passes calls to a connection's thread."""

    def __init__(self, connection: _Reader, lock: asyncio.Lock) -> None:
        self._connection = connection
        self._lock = lock
        self._thread: ThreadPoolExecutor | None = None
        self._waiting: deque[_Call] = deque()
        self._passing: asyncio.Task[None] | None = None

    async def call(self, script: Script[T], *, durable: bool) -> T:
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._waiting.append(_Call(script, durable, future))
        if self._passing is None or self._passing.done():
            self._passing = asyncio.create_task(self._pass_on())
        try:
            return await future
        except sqlite3.Error as error:  # wrapped, as SQLAlchemy would
            raise exc.DBAPIError.instance(None, None, error, sqlite3.Error) from error

    async def _pass_on(self) -> None:
        self._thread = self._thread or ThreadPoolExecutor(1, "sqlite")
        while self._waiting:
            async with self._lock:
                calls = [self._waiting.popleft() for _ in range(min(len(self._waiting), CALLS_PER_HOP))]
                if calls := [call for call in calls if not call.future.cancelled()]:
                    await asyncio.get_running_loop().run_in_executor(self._thread, self._connection.execute, calls)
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
        self._thread = None
        if thread is not None:
            closed = asyncio.get_running_loop().run_in_executor(thread, self._connection.close)
            thread.shutdown(wait=False)
            await closed

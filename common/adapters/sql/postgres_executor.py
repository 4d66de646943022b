"""Executes prepared statements on connections straight from PostgreSQL's pool.

A checkout and its return cost almost as much CPU time as a statement. So a connection stays checked out for the next call, until
somebody else needs the pool.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, TypeVar

import asyncpg
from sqlalchemy import PoolProxiedConnection, exc
from sqlalchemy.ext.asyncio import AsyncEngine

from common.adapters.sql.prepared import Parameters, PreparedStatement, Script
from common.adapters.sql.tables import Row

T = TypeVar("T")
CLOSE_SECONDS = 2
_NOT_DURABLE = "SET LOCAL synchronous_commit = off"
_BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"


class PostgresExecutor:
    def __init__(self, engine: AsyncEngine) -> None:
        self._engine = engine
        self._kept: list[PoolProxiedConnection] = []
        self._pool_users = 0
        self._is_closed = False

    @contextmanager
    def using_pool(self) -> Iterator[None]:
        """Whoever checks a connection out does so in this block. Meanwhile, none is kept from the pool."""
        self._return_kept()
        self._pool_users += 1
        try:
            yield
        finally:
            self._pool_users -= 1

    async def close(self) -> None:
        self._is_closed = True
        self._return_kept()

    async def rows(self, statement: PreparedStatement, parameters: Parameters, *, durable: bool) -> Sequence[Row]:
        text, arguments = statement.form(parameters, durable=durable).bound(parameters)
        rows: Sequence[Row] = await self._with_driver(lambda driver: driver.fetch(text, *arguments))
        return rows if statement.returns_rows else []

    async def run(self, script: Script[T], *, durable: bool) -> T:
        async def transaction(driver: Any) -> T:
            await driver.execute(_BEGIN if durable else f"{_BEGIN}; {_NOT_DURABLE}")
            steps = script()
            try:
                statement, parameters = next(steps)
                while True:
                    statement, parameters = steps.send(await _fetch(driver, statement, parameters))
            except StopIteration as end:
                result: T = end.value
            await driver.execute("COMMIT")
            return result

        return await self._with_driver(transaction)

    async def _with_driver(self, call: Callable[[Any], Awaitable[T]]) -> T:
        pooled = await self._connection()
        driver: Any = pooled.driver_connection
        try:
            return await call(driver)
        except BaseException as error:
            # Closing first cancels the statement on the server, and rolls back. The pool replaces a closed connection.
            if not isinstance(error, asyncpg.PostgresError) or driver.is_in_transaction():
                with suppress(Exception):
                    async with asyncio.timeout(CLOSE_SECONDS):
                        await driver.close()
            raise
        finally:
            if self._pool_users or self._is_closed:
                pooled.close()
            else:
                self._kept.append(pooled)

    async def _connection(self) -> PoolProxiedConnection:
        if self._kept:
            driver: Any = self._kept[-1].driver_connection
            if not driver.is_closed():
                return self._kept.pop()
        try:
            with self.using_pool():
                return await self._engine.raw_connection()
        except self._engine.dialect.loaded_dbapi.Error as error:  # wrapped, as `engine.connect` would
            raise exc.DBAPIError.instance(None, None, error, self._engine.dialect.loaded_dbapi.Error) from error

    def _return_kept(self) -> None:
        while self._kept:
            self._kept.pop().close()


async def _fetch(driver: Any, statement: PreparedStatement, parameters: Parameters | list[dict[str, Any]]) -> Sequence[Row]:
    """Takes one round trip, even for a list."""
    bound = [statement.form(each).bound(each) for each in (parameters if isinstance(parameters, list) else [parameters])]
    text, first = bound[0]
    rows: Sequence[Row] = await (
        driver.fetch(text, *first) if len(bound) == 1 else driver.fetchmany(text, [each for _, each in bound])
    )
    return rows

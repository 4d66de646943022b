"""Statements that are compiled once, and then executed directly by PostgreSQL's driver.

SQLAlchemy still writes the text and converts the values, for both databases. Executing a lookup through it takes 1.3 times the
CPU time in this process, counting the pool's work in both cases (`scripts/bench statements`). There are four such statements for
each image. The caller translates the driver's errors: see `connected` in engine.py.
"""

from collections.abc import Mapping
from typing import Any

import asyncpg
from sqlalchemy import Dialect
from sqlalchemy.ext.asyncio import AsyncConnection
from sqlalchemy.sql.dml import Insert, Update
from sqlalchemy.sql.selectable import Select

from common.adapters.sql.rows import Row

Statement = Select[Any] | Insert | Update


class PreparedStatement:
    """A statement that returns at most one row, in its own transaction.

    Each call has to use the same names of parameters. A parameter with the name of a column sets that column. Use `statement` in a
    transaction with other statements."""

    def __init__(self, statement: Statement, dialect: Dialect) -> None:
        self.statement = statement
        self._dialect = dialect
        self._form: _Form | None = None

    async def one(self, connection: AsyncConnection, parameters: Mapping[str, Any]) -> Row | None:
        """Returns the row as a mapping, or None."""
        if self._dialect.driver != "asyncpg":
            answer = await connection.execute(self.statement, parameters)
            return answer.mappings().one_or_none() if answer.returns_rows else None
        if self._form is None:
            self._form = _Form(self.statement, self._dialect, parameters)
        arguments = self._form.arguments(parameters)
        driver: Any = (await connection.get_raw_connection()).driver_connection
        try:
            row: Row | None = await driver.fetchrow(self._form.text, *arguments)
        except asyncpg.PostgresError:
            raise  # the server has answered, so the connection is still good
        except BaseException:
            await connection.invalidate()
            raise
        return row


class _Form:
    """The statement's text, and its parameters in the order and form that the driver takes."""

    def __init__(self, statement: Statement, dialect: Dialect, parameters: Mapping[str, Any]) -> None:
        self._compiled = dialect.statement_compiler(dialect, statement, column_keys=list(parameters))
        self.text = self._compiled.string
        types = {name: parameter.type.dialect_impl(dialect) for name, parameter in self._compiled.binds.items()}
        self._given = [(name, types[name].bind_processor(dialect)) for name in self._compiled.positiontup or ()]

    def arguments(self, parameters: Mapping[str, Any]) -> list[Any]:
        values = self._compiled.construct_params(parameters)
        return [given(values[name]) if given else values[name] for name, given in self._given]

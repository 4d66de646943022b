"""Statements that are compiled once, and then executed directly by the database's driver.

SQLAlchemy still writes the text and converts the values. Executing through it would cost more CPU time.
The caller translates the driver's errors: see `translated` in engine.py.
"""

from collections.abc import Callable, Generator, Mapping, Sequence
from typing import Any

import asyncpg
from sqlalchemy import ColumnElement, Dialect, Text, literal_column
from sqlalchemy.ext.asyncio import AsyncConnection
from sqlalchemy.sql.dml import Delete, Insert, Update
from sqlalchemy.sql.selectable import Select

from common.adapters.sql.columns import Row

type Statement = Select[*tuple[Any, ...]] | Insert | Update | Delete
Parameters = Mapping[str, Any]
_Columns = Sequence[tuple[str, ColumnElement[Any]]]
# A transaction as a generator, which yields each statement with its parameters and receives its rows. A list of
# parameters executes the statement for each. A script may run in another thread and more than once, so it must do
# nothing else.
type Steps[T] = Generator[tuple["PreparedStatement", Parameters | list[dict[str, Any]]], Sequence[Row], T]
type Script[T] = Callable[[], Steps[T]]

# The setting ends with the transaction, so it can't reach another write, even through a pooler.
_NOT_WAITING = literal_column("set_config('synchronous_commit', 'off', true)", Text).label("not_durable")


class PreparedStatement:
    """A statement that is built once and executed many times.

    A parameter with the name of a column sets that column. Use `statement` where SQLAlchemy executes it.
    """

    def __init__(self, statement: Statement, dialect: Dialect) -> None:
        self.statement = statement
        self._columns = [(str(name), column) for name, column in statement.exported_columns.items()]
        self.returns_rows = bool(self._columns)
        self._dialect = dialect
        self._forms: dict[tuple[bool, frozenset[str]], CompiledStatement] = {}

    def form(self, parameters: Parameters, *, durable: bool = True) -> CompiledStatement:
        """Returns the statement for these parameters.

        Only PostgreSQL has a form that isn't `durable`.
        """
        key = durable, frozenset(parameters)
        if (form := self._forms.get(key)) is None:
            statement = self.statement if durable else self._not_waiting()
            form = self._forms[key] = CompiledStatement(statement, self._dialect, parameters, self._columns)
        return form

    def _not_waiting(self) -> Statement:
        statement = self.statement
        return (
            statement.add_columns(_NOT_WAITING) if isinstance(statement, Select) else statement.returning(_NOT_WAITING)
        )

    async def one(self, connection: AsyncConnection, parameters: Parameters) -> Row | None:
        """Executes the statement in the connection's transaction.

        Returns its only row as a mapping, or None.
        """
        driver: Any = (await connection.get_raw_connection()).driver_connection
        # SQLAlchemy sends BEGIN only with its own first statement. Before that, the driver would commit at once.
        if self._dialect.driver != "asyncpg" or not driver.is_in_transaction():
            result = await connection.execute(self.statement, parameters)
            return result.mappings().one_or_none() if result.returns_rows else None
        text, arguments = self.form(parameters).bound(parameters)
        try:
            row: Row | None = await driver.fetchrow(text, *arguments)
        except asyncpg.PostgresError:
            raise  # the server has responded, so the connection is still good
        except BaseException:
            await connection.invalidate()
            raise
        return row


async def follow[T](connection: AsyncConnection, steps: Steps[T]) -> T:
    """Executes a script's steps as a part of the connection's transaction, and returns their result."""
    try:
        statement, parameters = next(steps)
        while True:
            result = await connection.execute(statement.statement, parameters)
            statement, parameters = steps.send(result.mappings().all() if statement.returns_rows else [])
    except StopIteration as end:
        value: T = end.value
    return value


class CompiledStatement:
    """A statement's text, and the conversion of its parameters and rows for the driver."""

    def __init__(self, statement: Statement, dialect: Dialect, parameters: Parameters, columns: _Columns) -> None:
        self._compiled = compiled = dialect.statement_compiler(dialect, statement, column_keys=list(parameters))
        self._writers = {
            name: each.type.dialect_impl(dialect).bind_processor(dialect) for name, each in compiled.binds.items()
        }
        self._has_lists = bool(compiled.post_compile_params or compiled.literal_execute_params)
        self._constants: list[Any] = []
        # Where each parameter goes, and the result of each function, such as the clock.
        self._places: dict[tuple[str | Callable[[], Any], Any], list[int]] = {}
        for place, name in enumerate(() if self._has_lists else compiled.positiontup or ()):
            bind = compiled.binds[name]
            write = self._writers[name]
            if source := name if name in parameters or bind.required else bind.callable:
                self._places.setdefault((source, write), []).append(place)
            self._constants.append(None if source else write(bind.value) if write else bind.value)
        # asyncpg converts rows itself.
        columns = columns if dialect.name == "sqlite" else []
        self._names = [name for name, _ in columns]
        readers = {name: column.type.dialect_impl(dialect).result_processor(dialect, None) for name, column in columns}
        self._readers = [(name, read) for name, read in readers.items() if read]

    def bound(self, parameters: Parameters) -> tuple[str, list[Any]]:
        """Returns the text and its arguments."""
        if self._has_lists:
            return self._expanded(parameters)
        arguments = self._constants.copy()
        for (source, write), places in self._places.items():
            value = parameters[source] if isinstance(source, str) else source()
            written = write(value) if write else value
            for place in places:
                arguments[place] = written
        return self._compiled.string, arguments

    def _expanded(self, parameters: Parameters) -> tuple[str, list[Any]]:
        """The text has a placeholder for each item of a list."""
        state = self._compiled.construct_expanded_state(parameters)
        writers = {**self._writers, **state.processors}
        values = state.parameters
        return state.statement, [
            write(values[n]) if (write := writers.get(n)) else values[n] for n in state.positiontup or ()
        ]

    def row(self, values: Sequence[Any]) -> Row:
        """Converts a row of SQLite."""
        row = dict(zip(self._names, values, strict=True))
        for name, read in self._readers:
            if row[name] is not None:
                row[name] = read(row[name])
        return row

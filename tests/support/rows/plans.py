"""Explains the statements of a call on PostgreSQL, and counts the rows that they read."""

import re
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import asyncpg

from tests.support.rows.stores import SqlStores
from tests.support.servers.databases import opened, recorded

_SCAN = re.compile(r" Scan .*?on (?P<table>\S+).*\(actual .*rows=(?P<rows>\S+) loops=(?P<loops>\d+)\)")
Call = Callable[[SqlStores], Awaitable[object]]


@dataclass(frozen=True, slots=True)
class Explained:
    """How the database runs a statement.

    `plan` is the one that a connection comes to keep for a statement; `rows_read` is the most that it reads of any
    one table, directly or through its indexes.

    `is_kept` is false if PostgreSQL plans each call again.
    """

    plan: str
    rows_read: float
    is_kept: bool


async def explained(url: str, call: Call, *, without: str | None = None) -> list[Explained]:
    """For each of the call's statements; `without` this index."""
    async with opened(url, 1) as store:
        await store.restore_order()  # a process's first check reads more events than its later ones
        ran = recorded(store)
        await call(store)
    # A new event or deletion reads nothing, and its id is taken by now.
    ran = [asked for asked in ran if not asked[0].startswith(("INSERT INTO events", "INSERT INTO deletions"))]
    assert ran, "no statement was recorded"
    connection = await asyncpg.connect(url)
    try:
        async with connection.transaction():
            if without is not None:
                await connection.execute(f"DROP INDEX {without}")
            found = [await _explain(connection, f"asked_{number}", *asked) for number, asked in enumerate(ran)]
            # What was explained was carried out as well.
            raise _Undone
    except _Undone:
        return found
    finally:
        await connection.close()


class _Undone(Exception):
    pass


async def _explain(connection: Any, name: str, statement: str, parameters: tuple[Any, ...]) -> Explained:
    plain = ["{" + ",".join(map(str, value)) + "}" if isinstance(value, list) else value for value in parameters]
    values = ", ".join("NULL" if value is None else "'" + str(value).replace("'", "''") + "'" for value in plain)
    execution = f"EXECUTE {name}({values})" if values else f"EXECUTE {name}"
    await connection.execute(f"PREPARE {name} AS {statement}")
    # PostgreSQL makes five plans for the very values before it thinks of one for all values.
    for _ in range(6):
        await connection.execute(f"SAVEPOINT before; {execution}; ROLLBACK TO before")
    lines = [row[0] for row in await connection.fetch(f"EXPLAIN ANALYZE {execution}")]
    is_kept = await connection.fetchval("SELECT generic_plans > 0 FROM pg_prepared_statements WHERE name = $1", name)
    return Explained("\n".join(lines), max(_rows_read(lines).values(), default=0), is_kept)


def _rows_read(lines: list[str]) -> Counter[str]:
    """Adds up what the scans of each table found and discarded."""
    found: Counter[str] = Counter()
    scan = None
    for line in lines:
        if "->" in line or line == lines[0]:
            # `one_row` is InIndexOrder's constant, which is in no table.
            scan = None if " one_row" in line else _SCAN.search(line)
            if scan:
                found[scan["table"]] += float(scan["rows"]) * int(scan["loops"])
        elif scan and "Rows Removed by" in line:
            found[scan["table"]] += float(line.rpartition(" ")[2]) * int(scan["loops"])
    return found

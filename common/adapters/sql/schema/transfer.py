"""Copies the rows of a snapshot into an empty PostgreSQL database of the same revision.

It takes one transaction, so the programs that use the database see all rows or none. It needs no more rights than they
have, and so can't turn triggers off. Tables and columns come from the two schemas.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import asyncpg

from common.adapters.sql.connections.engine import connected, open_engine
from common.adapters.sql.ownership import CLAIM, TRANSFERRED
from common.adapters.sql.schema.migrate import current_revision, head_revision
from common.adapters.sql.schema.snapshot import Snapshot
from common.errors import NotMigrated, Unavailable

BATCH = 2000
# Each installation has its own, also one without images.
_NOT_COPIED = frozenset(
    {
        "alembic_version",
        "backlog_counts",
        "chores",
        "database_id",
        "fetches",
        "image_texts",  # triggers fill it, if the database has trigrams
        "issuer_keys",
        "purges",
        "recent_erasures",
        "render_calls",
        "retention_clock",
        "retention_rules",
        "sign_of_life",
        # Triggers fill these two, with other rows than on SQLite.
        "total_changes",
        "totals",
        "worker_reports",
    }
)
# Triggers on `images` fill these.
_DERIVED = frozenset({"image_folders", "image_tags"})
# Conversions from SQLite's values, by PostgreSQL's type.
_READERS: dict[str, Callable[[Any], Any]] = {
    "boolean": bool,
    "date": date.fromisoformat,
    "timestamp with time zone": lambda text: datetime.fromisoformat(text).replace(tzinfo=UTC),
    "uuid": UUID,
}
_TIMEOUTS = ["statement_timeout", "lock_timeout", "transaction_timeout", "idle_in_transaction_session_timeout"]
_COLUMNS = """
    SELECT attname, format_type(atttypid, NULL) FROM pg_attribute
    WHERE attrelid = CAST(CAST($1 AS text) AS regclass) AND attnum > 0 AND NOT attisdropped ORDER BY attnum
"""


@asynccontextmanager
async def open_target(
    url: str, ca_file: Path | None, snapshot: Snapshot, fingerprint: str
) -> AsyncIterator[TransferTarget]:
    """Opens the database that a snapshot is transferred to.

    `fingerprint` identifies the snapshot's content.
    Raises Unavailable, or NotMigrated at another revision.
    """
    engine = open_engine(url, 1, 0, ca_file)
    try:
        async with connected(engine, None) as connection:
            if (found := await connection.run_sync(current_revision)) != head_revision():
                raise NotMigrated(
                    f"PostgreSQL is at revision {found or 'none'}, and this program at {head_revision()}. "
                    "Run `image-processor migrate` and `transfer` of the same version."
                )
            driver: Any = (await connection.get_raw_connection()).driver_connection
            yield TransferTarget(driver, snapshot, fingerprint)
    finally:
        await engine.dispose()


class TransferTarget:
    def __init__(self, connection: asyncpg.Connection, snapshot: Snapshot, fingerprint: str) -> None:
        self._postgres = connection
        self._snapshot = snapshot
        # A chore that nobody does. It is committed with the rows.
        self._receipt = TRANSFERRED + fingerprint
        # By name, `images` come before the `renditions` that refer to them.
        # While there are no webhooks, the events' trigger writes no second delivery.
        self._tables = sorted(
            set(snapshot.tables()) - _NOT_COPIED, key=lambda name: (name in _DERIVED, name == "webhooks", name)
        )

    async def has_snapshot(self) -> bool:
        """Returns whether an earlier run has copied these rows."""
        return bool(await self._postgres.fetchval("SELECT true FROM chores WHERE name = $1", self._receipt))

    async def tables_with_rows(self) -> list[str]:
        # A mere login to the new installation leaves a name. The snapshot's names replace those.
        return [name for name in self._tables if name != "names" and await self._select("true", name)]

    def count_rows(self) -> int:
        return sum(self._snapshot.count_rows(name) for name in self._tables if name not in _DERIVED)

    @asynccontextmanager
    async def locked(self) -> AsyncIterator[None]:
        """Runs the block in a transaction, during which nobody else writes."""
        async with self._postgres.transaction():
            # A role's timeouts are meant for requests.
            await self._postgres.execute(
                "SELECT set_config(name, '0', true) FROM pg_settings WHERE name = ANY($1)", _TIMEOUTS
            )
            await self._postgres.execute(f"LOCK TABLE {_quoted(self._tables)} IN EXCLUSIVE MODE")
            yield

    async def copy_rows(self, advance: Callable[[int], None]) -> dict[str, int]:
        """Returns each table's number of rows.

        Call it within `locked`. Raises Unavailable if a number differs.
        """
        counts = {}
        await self._postgres.execute("DELETE FROM names")
        for name in self._tables:
            if name not in _DERIVED:
                await self._copy(name, advance)
            counts[name] = await self._select("count(*)", name)
            if counts[name] != (expected := self._snapshot.count_rows(name)):
                raise Unavailable(
                    "database", f"{name} got {counts[name]} rows instead of {expected}, so no row was kept"
                )
        # Their messages were in the server's memory.
        await self._postgres.execute(
            "UPDATE renditions SET state = 'delayed', turn = NULL, queued_at = NULL "
            "WHERE state IN ('queued', 'offered')"
        )
        await self._postgres.execute("UPDATE renditions SET due_at = now() WHERE state IS NOT NULL")
        await self._postgres.execute("UPDATE deletions SET due_at = now()")
        # With the server's claims, this database may delete in its bucket if the server could.
        claims = self._snapshot.query("SELECT name FROM chores WHERE name LIKE ?", f"{CLAIM}%").fetchall()
        for name in [self._receipt, *(claim[0] for claim in claims)]:
            await self._postgres.execute(
                "INSERT INTO chores (name, due_at) VALUES ($1, now()) ON CONFLICT DO NOTHING", name
            )
        return counts

    async def mark_as_clone(self) -> None:
        """Records a place that no PostgreSQL database has, so that this one deletes no object until it is claimed."""
        await self._postgres.execute(
            "INSERT INTO database_id (id, value, place) VALUES (1, $1, 'a server''s folder') "
            "ON CONFLICT (id) DO UPDATE SET place = excluded.place",
            uuid4().hex,
        )

    async def _select(self, value: str, table: str) -> Any:
        query = f'SELECT {value} FROM "{table}" LIMIT 1'  # noqa: S608 - the schema's names
        return await self._postgres.fetchval(query)

    async def _copy(self, table: str, advance: Callable[[int], None]) -> None:
        types = {row[0]: row[1] for row in await self._postgres.fetch(_COLUMNS, f'"{table}"')}
        readers = {name: _READERS.get(kind) for name, kind in types.items()}
        if table == "events":
            # On PostgreSQL, positions are numbers of transactions. These come before all of them, in the same order.
            (latest,) = self._snapshot.query("SELECT max(position) FROM events").fetchone()
            readers["position"] = lambda position: position - latest
        rows = self._snapshot.query(f'SELECT {_quoted(list(types))} FROM "{table}"')  # noqa: S608 - the schema's names
        while batch := rows.fetchmany(BATCH):
            records = [
                [
                    value if read is None or value is None else read(value)
                    for read, value in zip(readers.values(), row, strict=True)
                ]
                for row in batch
            ]
            await self._postgres.copy_records_to_table(table, records=records, columns=list(types))
            advance(len(batch))


def _quoted(names: list[str]) -> str:
    return ", ".join(f'"{name}"' for name in names)

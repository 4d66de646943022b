"""What one owner may take: connections to the database, and storage."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import cache
from typing import Any
from weakref import WeakSet, WeakValueDictionary

from sqlalchemy import Select, Text, bindparam, func, select, union_all
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Steps
from common.adapters.sql.images.tables import TOTAL_CHANGES, TOTALS
from common.domain.images.image import Usage
from common.errors import QuotaExceeded, Unavailable
from common.observability.telemetry import QUOTA_USED

# SQLite commits single statements together, and so waits for the disk once.
ROWS_PER_COMMIT = 8
# For PostgreSQL's advisory locks: any number that nothing else in the database uses. `lock_usage` has it too.
_QUOTA_LOCK = 7_240_114
_LOCKING = select(func.pg_advisory_xact_lock(_QUOTA_LOCK, func.hashtext(bindparam("of_owner", type_=Text))))


class OwnerLimiter:
    def __init__(self, database: Database) -> None:
        # SQLite has one writer at a time.
        self._max_concurrent = max(1, database.pool_size // 2) if database.is_postgres else 1
        self._time_limit_seconds = database.time_limit_seconds
        self._is_postgres = database.is_postgres
        self._semaphores: WeakValueDictionary[tuple[str, bool, bool], asyncio.Semaphore] = WeakValueDictionary()
        self._failing: WeakSet[asyncio.Semaphore] = WeakSet()

    @asynccontextmanager
    async def slot(
        self, owner: str, max_stored_bytes: int | None, *, for_copy: bool = False, is_plain: bool = False
    ) -> AsyncIterator[None]:
        """Lets an owner add a few rows at once, so that connections are left for others.

        A source's copies have their own limit.

        Under a quota they go one at a time. If a silent machine holds its lock, more would fill the pool while they
        wait.
        """
        at_once = 1 if max_stored_bytes is not None else self._max_concurrent
        if shares_commit := is_plain and max_stored_bytes is None and not self._is_postgres:
            at_once = ROWS_PER_COMMIT
        semaphore = self._semaphores.setdefault((owner, for_copy, shares_commit), asyncio.Semaphore(at_once))
        deadline = time.monotonic() + self._time_limit_seconds
        async with semaphore:
            # Otherwise each call would wait for the timeouts of all before it. A database that is only slow refuses
            # nobody.
            if semaphore in self._failing and time.monotonic() > deadline:
                raise Unavailable("database", "it failed for this owner's previous upload")
            try:
                yield
            except Unavailable:
                self._failing.add(semaphore)
                raise
            self._failing.discard(semaphore)


async def usage_of(connection: AsyncConnection, owner: str) -> Usage:
    return to_usage((await connection.execute(adding_up(), {"of_owner": owner})).mappings().one())


def to_usage(row: Row) -> Usage:
    return Usage.of(images=int(row["images"]), renditions=int(row["jobs"]), picture_bytes=int(row["size_bytes"]))


@cache
def adding_up() -> Select[Any]:
    owner = bindparam("of_owner", type_=Text)
    parts = (
        select(each.images, each.jobs, each.size_bytes).where(each.owner == owner, each.tag == "")
        for each in (TOTALS.c, TOTAL_CHANGES.c)
    )
    return select(*(func.coalesce(func.sum(column), 0).label(column.name) for column in union_all(*parts).subquery().c))


async def check_quota(
    connection: AsyncConnection, owner: str, more_bytes: int, max_stored_bytes: int | None, announced_bytes: int = 0
) -> None:
    """Checks that so many bytes more keep the owner within the limit, if there is one, or raises QuotaExceeded.

    Call this before inserting what has them, in the same transaction. Other transactions that do the same for this
    owner wait until it ends.

    `announced_bytes` count as stored.
    """
    if max_stored_bytes is None:
        return
    await lock_quota(connection, owner)
    check_bytes(announced_bytes + (await usage_of(connection, owner)).stored_bytes, more_bytes, max_stored_bytes)


def check_bytes(stored_bytes: int, more_bytes: int, max_stored_bytes: int) -> None:
    QUOTA_USED.observe((stored_bytes + more_bytes) / max_stored_bytes)
    if stored_bytes + more_bytes > max_stored_bytes:
        raise QuotaExceeded(stored_bytes, more_bytes, max_stored_bytes)


async def lock_quota(connection: AsyncConnection, owner: str) -> None:
    if connection.dialect.name == "postgresql":  # SQLite has one writer at a time
        await connection.execute(_LOCKING, {"of_owner": owner})


class QuotaCheck:
    """Does in a script what `check_quota` does in a transaction."""

    def __init__(self, db: Database) -> None:
        self._locking = db.prepared(_LOCKING) if db.is_postgres else None
        self._adding_up = db.prepared(adding_up())

    def steps(self, owner: str, more_bytes: int, max_stored_bytes: int) -> Steps[None]:
        if self._locking:
            yield self._locking, {"of_owner": owner}
        [row] = yield self._adding_up, {"of_owner": owner}
        check_bytes(to_usage(row).stored_bytes, more_bytes, max_stored_bytes)

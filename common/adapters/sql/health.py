"""Measures the database and its backlog, for `doctor` and the metrics."""

from dataclasses import dataclass
from typing import Any

from sqlalchemy import ColumnElement, func, select, text, type_coerce

from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.standby_probe import Standby, probe_standby
from common.adapters.sql.events.tables import DELIVERIES, WEBHOOKS
from common.adapters.sql.events.webhooks import is_active
from common.adapters.sql.images.listing.search_index import select_index
from common.adapters.sql.index_order import InIndexOrder
from common.adapters.sql.jobs.backlog import count_backlog
from common.adapters.sql.jobs.dispatch import earliest_due
from common.adapters.sql.jobs.scheduler import ONE
from common.adapters.sql.schema.collation import databases_with_changed_collation, doubtful_search_index
from common.domain.images.rendition import ImageStatus
from common.ports.store_slots import SlottedStore, no_slot, reads, searches

_UNFINISHED = (ImageStatus.UPLOADED, ImageStatus.QUEUED, ImageStatus.PROCESSING)
# Every role may read these. `reserved_connections` came with PostgreSQL 16.
_CONNECTIONS = text("""
SELECT sum(numbackends) AS used,
    current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
    - coalesce(current_setting('reserved_connections', true)::int, 0) AS allowed
FROM pg_stat_database""")


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """How much waits.

    It has the number of images with each unfinished status, and how many seconds ago the oldest of them was uploaded.

    `overdue_seconds`: how long the most overdue image has been due; 0 if none is. `undelivered_seconds`: the age of the
    oldest event that an enabled webhook is still to get, or 0. `claimable`: how many jobs a worker could take now.
    """

    images: dict[ImageStatus, int]
    oldest_seconds: dict[ImageStatus, float]
    overdue_seconds: float
    undelivered_seconds: float = 0.0
    claimable: int = 0
    is_exact: bool = True


class DatabaseHealth(SlottedStore):
    def __init__(self, database: Database) -> None:
        self._db = database

    @reads
    async def connection_usage(self) -> tuple[int, int] | None:
        """Returns how many connections the database's server has, and how many it allows.

        None if there is no server.
        """
        if not self._db.is_postgres:
            return None
        row = (await self._db.scan(_CONNECTIONS)).one()
        return row.used, row.allowed

    @reads
    async def databases_with_changed_collation(self) -> list[str]:
        """Returns the names of the server's databases that have the same outdated collation version as this one.

        This database's name comes first.

        The names are quoted for SQL. If this database's version is current, the list is empty.
        """
        return await databases_with_changed_collation(self._db)

    @reads
    async def doubtful_search_index(self) -> str | None:
        """Returns the search index's name, quoted for SQL, if `pg_upgrade` may have outdated it."""
        return await doubtful_search_index(self._db)

    @reads
    async def has_search_index(self) -> bool:
        """Returns False if the index for searches by text is missing or unfinished."""
        return (await self._db.scan(select_index(is_postgres=self._db.is_postgres).columns())).first() is not None

    @no_slot
    async def probe_standby(self, seconds: float) -> Standby | None:
        """Waits up to `seconds` for a commit that changes nothing.

        Returns None at once if commits wait for no standby.
        """
        return await probe_standby(self._db, seconds)

    @searches
    async def backlog(self) -> Backlog:
        """Measures the backlog, in several transactions.

        All programs share the count of a large one.

        Unless the result `is_exact`, its numbers of images may be minutes old.
        """
        counted = await count_backlog(self._db)
        columns: list[ColumnElement[Any]] = [type_coerce(self._db.current_time(), UtcDateTime()).label("now")]
        columns.append(earliest_due().label("due"))
        # Of each webhook the first, which an index finds, because millions may wait.
        is_undelivered = (DELIVERIES.c.webhook_id == WEBHOOKS.c.id) & DELIVERIES.c.due_at.is_not(None)
        times = select(DELIVERIES.c.created_at).select_from(InIndexOrder(DELIVERIES)).where(is_undelivered)
        oldest = times.order_by(DELIVERIES.c.created_at).limit(ONE).correlate(WEBHOOKS).scalar_subquery()
        columns.append(select(func.min(oldest)).where(is_active(self._db)).scalar_subquery().label("undelivered"))
        found = (await self._db.scan(select(*columns))).mappings().one()

        def seconds_since(name: str) -> float:
            return max(0.0, (found["now"] - found[name]).total_seconds()) if found[name] else 0.0

        return Backlog(
            images={status: counted.jobs(status) for status in _UNFINISHED},
            oldest_seconds={status: counted.oldest_seconds(status, found["now"]) for status in _UNFINISHED},
            claimable=sum(each.jobs for each in counted.groups if each.state == "waiting"),
            is_exact=counted.is_exact,
            overdue_seconds=seconds_since("due"),
            undelivered_seconds=seconds_since("undelivered"),
        )

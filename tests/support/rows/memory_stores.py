"""The real stores on a MemoryDatabase, and views of their rows for what no port shows.

The views can't be changed. stored_rows.py has the functions that write rows.
"""

from collections import defaultdict
from datetime import datetime
from functools import cache
from inspect import iscoroutinefunction
from types import MappingProxyType
from typing import NamedTuple

from sqlalchemy import Column, MetaData, Table, literal_column, select
from sqlalchemy.dialects import sqlite

from common.adapters.sql.accounts.quotas import QuotaStore
from common.adapters.sql.accounts.tickets import SELECT_TICKETS, to_ticket
from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.prepared import PreparedStatement
from common.adapters.sql.images.conversions import to_joined_job, to_rendition, to_upload
from common.adapters.sql.images.joins import select_jobs
from common.adapters.sql.images.tables import DELETIONS, IMAGES, KEYS, RENDITIONS
from common.adapters.sql.sources.tables import VARIANTS
from common.domain.images.rendition import Rendition
from common.domain.jobs.job import Job
from common.domain.sources.variant import VariantId
from common.wiring import sql_stores
from tests.support.rows.memory_database import CURRENT, MemoryDatabase
from tests.support.rows.stores import AllStores

_HISTORY = Table(
    "history", MetaData(), *(Column(each.name, each.type) for each in RENDITIONS.c), Column("was_due", UtcDateTime())
)
_RECORDING = """
    CREATE TEMP TABLE history AS SELECT *, due_at AS was_due FROM renditions;
    CREATE TEMP TRIGGER record_new AFTER INSERT ON main.renditions BEGIN
        INSERT INTO history SELECT *, NULL FROM renditions WHERE id = NEW.id;
    END;
    CREATE TEMP TRIGGER record_change AFTER UPDATE ON main.renditions WHEN NEW.version <> OLD.version BEGIN
        INSERT INTO history SELECT *, OLD.due_at FROM renditions WHERE id = NEW.id;
    END;
"""
_VIEWS = {
    "rows": lambda: select_jobs(is_postgres=False).order_by(literal_column("renditions.rowid")),
    "uploads": lambda: select(IMAGES).where(~IMAGES.c.deleted).order_by(literal_column("rowid")),
    "deletions": lambda: select(DELETIONS),
    "keys": lambda: select(KEYS),
    "tickets": lambda: SELECT_TICKETS,
    "variants": lambda: select(VARIANTS),
    "history": lambda: select(_HISTORY),
}


class Row(NamedTuple):
    """A row of `renditions`. `due` is None once its job is finished."""

    job: Job
    due: datetime | None
    queued_at: datetime | None


class Version(NamedTuple):
    """What a rendition once was. `was_due` is when the version before it was due."""

    rendition: Rendition
    fence: int
    was_due: datetime | None


class _CurrentDatabase:
    def __getattr__(self, name):
        return getattr(CURRENT.get(), name)


@cache
def _shared_stores():
    """Building and compiling their statements takes longer than most tests, so all databases share one set."""
    token = CURRENT.set(MemoryDatabase())
    stores = sql_stores(_CurrentDatabase())
    CURRENT.reset(token)
    # The batch's timer goes by the real time, so it would mark a message at a random moment of the test.
    published = stores.images._published
    published.add = lambda image_id, due_in: published._mark([image_id], due_in)
    return vars(stores)


class _StoreOn:
    """Passes calls to a shared store, for one database. A test may replace its methods, which changes no other's."""

    def __init__(self, store, database):
        self._store = store
        self._database = database

    def __getattr__(self, name):
        attribute = getattr(self._store, name)
        if not iscoroutinefunction(attribute):
            return attribute

        async def call(*arguments, **options):
            token = CURRENT.set(self._database)
            try:
                return await attribute(*arguments, **options)
            finally:
                CURRENT.reset(token)

        return call


class MemoryStores(AllStores):
    def __init__(self, *clock):
        database = MemoryDatabase(*clock)
        stores = {name: _StoreOn(store, database) for name, store in _shared_stores().items()}
        stores["quotas"] = QuotaStore(database)  # it caches rows
        super().__init__(database, **stores)

    def _owner_of(self, name):
        owners = (port for port, store in _shared_stores().items() if hasattr(type(store), name))
        return self.ports.get(next(owners, None), self.database)

    def record_history(self):
        self.database.driver.executescript(_RECORDING)

    @property
    def rows(self):
        """Each rendition's Row by its id, the oldest first."""
        rows = self._read("rows")
        return MappingProxyType({row["id"]: Row(to_joined_job(row), row["due_at"], row["queued_at"]) for row in rows})

    @property
    def uploads(self):
        """Each image's Upload by its id, the oldest first."""
        return MappingProxyType({row["id"]: to_upload(row) for row in self._read("uploads")})

    @property
    def deletions(self):
        """The columns of each unfinished deletion, by its id."""
        return MappingProxyType({row["id"]: row for row in self._read("deletions")})

    @property
    def keys(self):
        """The image's id for each owner and idempotency key."""
        return MappingProxyType({(row["owner"], row["key"]): row["image_id"] for row in self._read("keys")})

    @property
    def tickets(self):
        return MappingProxyType({row["id"]: to_ticket(row) for row in self._read("tickets")})

    @property
    def variants(self):
        """The VariantId of each recorded variant."""
        return tuple(VariantId(row["image_id"], row["name"]) for row in self._read("variants"))

    @property
    def history(self):
        """Each rendition's Versions since `record_history`, by its id."""
        versions = defaultdict(list)
        for row in self._read("history"):
            versions[row["id"]].append(Version(to_rendition(row, ""), row["fence"], row["was_due"]))
        return MappingProxyType(dict(versions))

    def _read(self, view):
        return self.database.read(_prepared(view))


@cache
def _prepared(view):
    return PreparedStatement(_VIEWS[view](), sqlite.dialect())

"""The statements that decide whether a fetch's finding counts (see `PathStore`).

They need the key's lock.
"""

import hashlib
from datetime import UTC, datetime
from typing import Any

from sqlalchemy import ColumnElement, Text, bindparam, case, exists, func, or_, select, type_coerce
from sqlalchemy.dialects import postgresql, sqlite
from sqlalchemy.ext.asyncio import AsyncConnection
from sqlalchemy.sql.dml import ReturningInsert

from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.database import Database
from common.adapters.sql.sources.refusals import OF_PURGE, is_refused
from common.adapters.sql.sources.tables import FETCHES, PURGES
from common.domain.delivery.cache_tags import key_digest
from common.domain.sources.fetch import Finding

Insert = postgresql.Insert | sqlite.Insert
NEVER = datetime(1970, 1, 1, tzinfo=UTC)
OF_SHA256 = bindparam("of_sha256", type_=Text)


def this_moment(db: Database) -> ColumnElement[datetime]:
    """PostgreSQL's `now` is when the transaction began, which was before it waited for the key."""
    return type_coerce(func.clock_timestamp() if db.is_postgres else db.current_time(), UtcDateTime())


def locking_purge(db: Database) -> Insert:
    """Makes a purge of the path wait until the transaction ends, so that it finds the copy.

    For PostgreSQL.

    A purge doesn't take the key's lock, but it writes this row first.
    """
    adding = db.insert(PURGES).values(key_digest=OF_PURGE, purged_at=NEVER)
    return adding.on_conflict_do_update(index_elements=[PURGES.c.key_digest], set_={"purged_at": PURGES.c.purged_at})


def recording(db: Database) -> ReturningInsert[Any]:
    """Records a finding, and returns a row only if it counts. That of a refused file never does.

    A time in the future is void, because the clock was set back.
    """
    began = bindparam("of_began", type_=UtcDateTime())
    now = this_moment(db)
    known = FETCHES.c
    is_purged = exists().where(PURGES.c.key_digest == OF_PURGE, PURGES.c.purged_at >= began, PURGES.c.purged_at <= now)
    found = select(bindparam("of_digest", type_=Text), began, OF_SHA256).where(~is_purged, ~is_refused(OF_SHA256))
    adding = db.insert(FETCHES).from_select([known.key_digest, known.began_at, known.sha256], found)
    new = adding.excluded
    is_last = or_(known.began_at <= new.began_at, known.began_at > now)
    return adding.on_conflict_do_update(
        index_elements=[known.key_digest],
        set_={"began_at": case((is_last, new.began_at), else_=known.began_at), "sha256": new.sha256},
        where=or_(is_last, known.sha256 == new.sha256),
    ).returning(known.key_digest, known.sha256)


def parameters_of(finding: Finding) -> dict[str, Any]:
    """Returns the parameters of `recording`.

    Copies by query share their path's purges, but each has its own fetches.
    """
    own = hashlib.sha256(f"{finding.owner}\0{finding.key}".encode(errors="surrogatepass")).hexdigest()
    shared = key_digest(finding.owner, finding.key)
    return {
        "of_digest": own,
        "of_purge": shared,
        "of_owner": finding.owner,
        "of_began": finding.began,
        "of_sha256": finding.sha256,
    }


async def record_finding(db: Database, connection: AsyncConnection, finding: Finding) -> bool:
    """Returns whether the finding counts."""
    parameters = parameters_of(finding)
    if db.is_postgres:  # SQLite has one writer at a time
        await connection.execute(locking_purge(db), {"of_purge": parameters["of_purge"]})
    return (await connection.execute(recording(db), parameters)).first() is not None

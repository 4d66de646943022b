"""Reads and replaces the database's record of its sign of life."""

from datetime import timedelta

from sqlalchemy import select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.jobs.tables import SIGN_OF_LIFE
from common.domain.sign_of_life import SignRecord

_C = SIGN_OF_LIFE.c


async def sign_record(database: Database) -> SignRecord | None:
    row = (await database.execute(select(SIGN_OF_LIFE))).first()
    if row is None:
        return None
    return SignRecord(
        number=row.number,
        changed_at=row.changed_at,
        watched=row.watched,
        watched_for=timedelta(seconds=row.watched_seconds),
        has_seen_life=row.has_seen_life,
    )


async def replace_sign_record(database: Database, old: SignRecord | None, new: SignRecord) -> bool:
    values = {
        "number": new.number,
        "changed_at": new.changed_at,
        "watched": new.watched,
        "watched_seconds": new.watched_for.total_seconds(),
        "has_seen_life": new.has_seen_life,
    }
    if old is None:
        adding = database.insert(SIGN_OF_LIFE).values(id=1, **values).on_conflict_do_nothing()
        return (await database.execute(adding.returning(_C.id))).first() is not None
    replacing = update(SIGN_OF_LIFE).where(_C.number == old.number, _C.changed_at == old.changed_at).values(values)
    return (await database.execute(replacing.returning(_C.id))).first() is not None

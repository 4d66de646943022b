"""The one order of locks on images, which keeps PostgreSQL from deadlocks. SQLite has one writer at a time.

A transaction locks in this order, and leaves out what it doesn't need:

1. All its image keys, with one statement.
2. Images.
3. An image's renditions, after that image, and in the order UPLOAD_FIRST.
4. The record of what was found at a source's origin, and the owner's quota.

An image *belongs* to the key that it has, had, waits for, or gets back from the trash. Which image of a key comes first
can't be told from their ids, so the key's lock decides: **only a transaction that has locked the keys of several images
waits for more than one of them**, or for the renditions of more than one. It may take them in any order.

A batch that locks no keys takes the rows that are free, and then waits for each other one in a transaction of its own.
Only a takedown or a change of a hold waits for several images that have no key, so these run one at a time. The
beginning of an erasure takes its turn among them, so that it sees every hold.

Whoever changes an image, adds or retries a rendition, or deletes one, locks the image. A worker's ordinary statements
lock only renditions. A new kind of change gets a row in tests/contract/test_lock_order.py.
"""

from collections.abc import Iterable
from typing import Any

from sqlalchemy import ARRAY, ColumnElement, Select, Text, bindparam, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import IMAGES

_C = IMAGES.c
# For PostgreSQL's advisory locks: any numbers that nothing else in the database uses.
_KEY_LOCK = 7_240_117
_TAKEDOWN_LOCK = 7_240_177
_KEY_COLUMNS = ("key", "trashed_key", "wanted_key", "former_key", "of_replaced", "of_trashed")

_LOCKING_KEY = select(func.pg_advisory_xact_lock(_KEY_LOCK, func.hashtext(bindparam("of_name", type_=Text))))
_LOCK_NUMBERS = (
    select(func.hashtext(func.unnest(bindparam("of_names", type_=ARRAY(Text)))).label("number"))
    .order_by("number")
    .subquery()
)
# The parameter is a list of names, each an owner, a space and a key.
LOCKING_KEYS = select(func.pg_advisory_xact_lock(_KEY_LOCK, _LOCK_NUMBERS.c.number).label("lock"))
LOCKING_TAKEDOWNS = select(func.pg_advisory_xact_lock(_TAKEDOWN_LOCK))


def locking(images: Select[Any]) -> Select[Any]:
    """Locks the selected images. Unlike FOR UPDATE, this lock lets the check of a rendition's foreign key pass."""
    return images.with_for_update(key_share=True)


def locking_free(images: Select[Any]) -> Select[Any]:
    """Does what `locking` does, but leaves out the images that it would have to wait for."""
    return images.with_for_update(key_share=True, skip_locked=True)


async def lock_key(db: Database, connection: AsyncConnection, owner: str, key: str) -> None:
    if db.is_postgres:
        await connection.execute(_LOCKING_KEY, {"of_name": f"{owner} {key}"})


def selecting_keys(is_chosen: ColumnElement[bool]) -> Select[Any]:
    """Selects the keys that a change of the chosen images must lock, for `key_names`. Only PostgreSQL needs it.

    An image that has given up its key keeps its earlier versions. So their key counts too: that of the image that it
    has replaced, and that of those that went to the trash with it.
    """
    other = IMAGES.alias("other").c
    of_replaced = select(other.former_key).where(other.id == _C.replaces).scalar_subquery()
    # They all have the same key. With LIMIT or the bare column, PostgreSQL might read a far longer index.
    went_along = select(func.min(other.former_key.concat(""))).where(other.trashed_with == _C.id, ~other.deleted)
    of_trashed = went_along.scalar_subquery()
    own = _C.key, _C.trashed_key, _C.wanted_key, _C.former_key
    return select(_C.owner, *own, of_replaced.label("of_replaced"), of_trashed.label("of_trashed")).where(is_chosen)


def key_names(rows: Iterable[Row]) -> set[str]:
    """Converts the rows of `selecting_keys` to names for LOCKING_KEYS."""
    return {f"{row['owner']} {row[column]}" for row in rows for column in _KEY_COLUMNS if row[column]}


async def lock_with_keys(
    connection: AsyncConnection, is_chosen: ColumnElement[bool], further_names: Iterable[str] = ()
) -> set[str] | None:
    """Locks any images with their keys on PostgreSQL, and returns the locked `key_names`, with the further ones.

    Returns None if an image has got another key meanwhile. Keys must be locked before images, so the caller has to
    begin a new transaction then.
    """

    async def read_names(keys: Select[Any]) -> set[str]:
        return key_names((await connection.execute(keys)).mappings())

    keys = selecting_keys(is_chosen)
    await connection.execute(LOCKING_TAKEDOWNS)
    locked_keys = await read_names(keys) | set(further_names)
    await connection.execute(LOCKING_KEYS, {"of_names": list(locked_keys)})
    # First without locking the rows, so that it doesn't wait for an image that has left the locked keys.
    for reading in (keys, locking(keys)):
        if not await read_names(reading) <= locked_keys:
            return None
    return locked_keys

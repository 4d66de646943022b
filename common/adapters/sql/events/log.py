"""Reads the events that triggers write: see migrations/versions/0011_events.py.

Also writes `image.invalidated`.

Transactions on PostgreSQL commit in another order than they began. Readers see an event only when every transaction
with a lower number has ended, so none can appear before it.
"""

from collections.abc import Collection, Iterable, Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import Column, Insert, Select, delete, func, insert, literal_column, select, text, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.moved_events import EventOrder
from common.adapters.sql.events.tables import EVENTS
from common.domain.delivery.cache_tags import key_digest
from common.domain.events.event import DEFAULT_TYPES, NO_IMAGE, Event, EventType
from common.domain.ids import uuid7
from common.domain.images.image import Upload
from common.errors import EventsExpired, Unavailable
from common.ports.store_slots import SlottedStore, changes, reads

# The position before the first event.
BEGINNING = UUID(int=0)

_C = EVENTS.c
_position = tuple_(_C.position, _C.id)
_ALL_BEFORE_HAVE_ENDED = text("position < pg_snapshot_xmin(pg_current_snapshot())::text::bigint")
# As in the partial indexes of revision 0032.
_IS_INVALIDATION = text("type = 'image.invalidated'")
_IS_OUTCOME = text("type <> 'image.invalidated'")


class EventLog(SlottedStore):
    """The events, in an order that never changes: once a reader has seen an event, none appears before it.

    The store writes an event in the same transaction that changes the image. Readers may see it a moment later.
    A reader's position is the id of the last event that they have seen, or BEGINNING.
    `owner`: whose events to read; None means everybody's. `types`: the only types that the reader sees.
    """

    def __init__(self, database: Database) -> None:
        self._db = database
        self._order = EventOrder(database)

    @changes
    async def restore_order(self) -> None:
        """Puts old events before new ones, if the database has moved to another server.

        Otherwise it is one quick query.

        The methods that read do that too. If there are many events, they raise Unavailable until all are in order.
        """
        while not await self._order.restore():
            pass

    async def _require_order(self) -> None:
        if not await self._order.restore():
            raise Unavailable("database", "it has moved to another server, and its events are being put in order")

    @changes
    async def add_invalidation(self, owner: str, image_id: UUID | None, keys: Sequence[str]) -> None:
        """Writes `image.invalidated` for a purge of the owner's image keys.

        `image_id`: None if the path has no image.

        The stores write it themselves when they trash, restore, move, replace, hide or delete an image, or change its
        focus.
        """
        async with self._db.transaction() as connection:
            await write_invalidation(self._db, connection, owner, image_id or NO_IMAGE, keys)

    @reads
    async def latest_event(self, owner: str | None, types: Collection[EventType] = DEFAULT_TYPES) -> UUID:
        """Returns the position after which only new events follow."""
        await self._require_order()
        latest = (
            self._visible(_of_types(select(_C.id), types), owner)
            .order_by(*(column.desc() for column in _order(owner)))
            .limit(1)
        )
        return (await self._db.execute(latest)).scalar_one_or_none() or BEGINNING

    @reads
    async def events_after(
        self,
        position: UUID,
        owner: str | None,
        limit: int,
        keep_for: timedelta,
        types: Collection[EventType] = DEFAULT_TYPES,
    ) -> Sequence[Event]:
        """Returns the next events, up to `limit`, or none if there are no new ones.

        Raises EventsExpired if the position isn't one of these events, or if the next one is older than `keep_for`,
        because others between them may be gone.
        """
        await self._require_order()
        is_old = (_C.created_at <= self._db.after(-keep_for)).label("is_old")
        following = _of_types(select(EVENTS, is_old), types).order_by(*_order(owner)).limit(limit)
        async with self._db.connected() as connection:
            seen = None
            if position != BEGINNING:
                seen = (
                    await connection.execute(self._visible(select(*_order(owner)), None).where(_C.id == position))
                ).first()
                if seen is None or (owner is not None and seen.owner != owner):
                    raise _expired()
            rows = (await connection.execute(self._visible(following, owner, seen))).mappings().all()
        if rows and rows[0]["is_old"]:
            raise _expired()
        return [
            Event(
                id=row["id"],
                type=EventType(row["type"]),
                image_id=row["image_id"],
                row_id=row["row_id"],
                owner=row["owner"],
                created_at=row["created_at"],
                key_digests=tuple((row["key_digests"] or "").split()),
            )
            for row in rows
        ]

    @changes
    async def forget_events(self, keep_for: timedelta, limit: int) -> int:
        """Deletes up to `limit` events that are older than `keep_for`, and returns how many.

        Of each owner's old events, the last one of each type stays. It is the position of readers who have missed
        nothing since.
        """
        before = self._db.after(-keep_for)
        # With this limit, the search ends at the first event that isn't old.
        first_to_keep = (
            select(_C.position).where(_C.created_at > before).order_by(_C.position, _C.id).limit(1).scalar_subquery()
        )
        end = func.coalesce(first_to_keep, literal_column(str(2**63 - 1)))
        later = EVENTS.alias()
        has_later_old_one = (
            select(later.c.id)
            .where(later.c.owner == _C.owner, tuple_(later.c.position, later.c.id) > _position, later.c.position <= end)
            .where(later.c.created_at <= before, later.c.type == _C.type)
            .exists()
        )
        old = (
            select(_C.id)
            .where(_C.created_at <= before, _C.position <= end)
            .where(has_later_old_one)
            .order_by(_C.position, _C.id)
            .limit(limit)
        )
        return (await self._db.execute(delete(EVENTS).where(_C.id.in_(old)))).rowcount

    def _visible(self, events: Select[Any], owner: str | None, after: Sequence[Any] | None = None) -> Select[Any]:
        """Narrows a query to the events that the reader may see.

        `after`: the values of an event's `_order`.
        """
        if after is not None:
            events = events.where(tuple_(*_order(owner)) > tuple(after))
        if owner is not None:
            # A range, so that only the owner's index has the order. With `=`, PostgreSQL may read all newer events of
            # others.
            events = events.where(_C.owner.between(owner, owner) if after is None else _C.owner <= owner)
        return events.where(_ALL_BEFORE_HAVE_ENDED) if self._db.is_postgres else events


async def write_invalidation(
    db: Database, connection: AsyncConnection, owner: str, image_id: UUID, keys: Iterable[str | None]
) -> None:
    """Writes `image.invalidated` in the caller's transaction.

    No trigger does it, because SQLite can't compute the digests.
    """
    await connection.execute(inserting_invalidation(db), invalidation_row(owner, image_id, keys))


async def write_invalidations(db: Database, connection: AsyncConnection, images: Sequence[Upload]) -> None:
    """Does the same for several images, without their keys."""
    rows = [{"id": uuid7(), "image_id": each.id, "row_id": each.id, "owner": each.owner} for each in images]
    await connection.execute(inserting_invalidation(db), rows)


def inserting_invalidation(db: Database) -> Insert:
    """Returns the statement whose parameters `invalidation_row` gives."""
    return insert(EVENTS).inline().values(type=EventType.IMAGE_INVALIDATED, created_at=db.current_time())


def invalidation_row(owner: str, image_id: UUID, keys: Iterable[str | None]) -> dict[str, Any]:
    digests = " ".join(dict.fromkeys(key_digest(owner, key) for key in keys if key))
    return {"id": uuid7(), "image_id": image_id, "row_id": image_id, "owner": owner, "key_digests": digests}


def _of_types(events: Select[Any], types: Collection[EventType]) -> Select[Any]:
    """Filters the events by type.

    The query repeats the condition of a partial index, so that invalidations and other events don't slow each other's
    readers.
    """
    if set(types) == {EventType.IMAGE_INVALIDATED}:
        return events.where(_IS_INVALIDATION)
    events = events.where(_C.type.in_(sorted(types)))
    return events if EventType.IMAGE_INVALIDATED in types else events.where(_IS_OUTCOME)


def _order(owner: str | None) -> list[Column[Any]]:
    return [_C.position, _C.id] if owner is None else [_C.owner, _C.position, _C.id]


def _expired() -> EventsExpired:
    return EventsExpired("The events after this position are no longer kept; begin again without a position.")

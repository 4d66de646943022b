"""The rows of tickets."""

import json
from collections.abc import Callable, Sequence
from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, bindparam, case, delete, func, insert, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.accounts.api_keys import has_key_ended
from common.adapters.sql.accounts.tables import TICKETS
from common.adapters.sql.columns import Row, UtcDateTime, first_as, first_or_none
from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.adding.owner_limits import check_quota, lock_quota
from common.domain.accounts.api_key import ApiKey
from common.domain.accounts.ticket import ENDED, LATE_UPLOADS, Ticket, TicketUsage
from common.errors import TicketExpired
from common.ports.store_slots import SlottedStore, changes, reads, searches

_T = TICKETS.c
_IS_IT = _T.id == bindparam("of_ticket")
_IS_COMPLETED = _T.sha256.is_not(None) & (_T.image_ids != "")
# The gateway's clock decides, as it does for the key's own requests.
_HAS_KEY_ENDED = has_key_ended(_T.key_hash, bindparam("now", type_=UtcDateTime(), callable_=lambda: datetime.now(UTC)))
SELECT_TICKETS = select(TICKETS, _HAS_KEY_ENDED.label("has_key_ended"))
_LOCK = SELECT_TICKETS.where(_IS_IT).with_for_update(of=TICKETS)
_CHANGE = update(TICKETS).where(_IS_IT)


class TicketStore(SlottedStore):
    """Stores tickets.

    A ticket counts as expired as soon as its API key is removed or expires.
    `ImageStore.add` uses a ticket in the transaction that stores the image.
    """

    def __init__(self, database: Database) -> None:
        self._db = database
        self._adding_ticket = database.prepared(insert(TICKETS))
        self._ticket_by_id = database.prepared(SELECT_TICKETS.where(_IS_IT))

    @changes
    async def add_ticket(self, ticket: Ticket, max_stored_bytes: int | None = None) -> None:
        """Stores a new ticket.

        With `max_stored_bytes`, raises TooManyTickets if the owner's tickets exceed their budget (see TicketUsage),
        even without the expired ones, which it forgets if that helps. If they are crowded, it forgets those that
        expired more than LATE_UPLOADS ago, except completed direct uploads.

        For a direct upload, also raises QuotaExceeded if the owner would have more than `max_stored_bytes` with its
        file and those of their other direct uploads that can still be completed.
        """
        if max_stored_bytes is None:
            await self._db.rows(self._adding_ticket, _to_row(ticket))
            return
        async with self._db.transaction() as connection:
            await lock_quota(connection, ticket.owner)
            if ticket.is_direct:
                is_open = _T.sha256.is_not(None) & (_T.image_ids == "") & ~self._has_ended()
                announced = await connection.scalar(
                    select(func.sum(_T.max_bytes)).where(_T.owner == ticket.owner, is_open)
                )
                await check_quota(connection, ticket.owner, ticket.max_bytes, max_stored_bytes, int(announced or 0))
            await self._evict_old_tickets(connection, ticket, max_stored_bytes)
            await connection.execute(self._adding_ticket.statement, _to_row(ticket))

    async def _evict_old_tickets(self, connection: AsyncConnection, ticket: Ticket, max_stored_bytes: int) -> None:
        usage = await _usage(connection, ticket.owner)
        if not usage.has_free_space_for(ticket, max_stored_bytes):
            await _forget(connection, ticket.owner, self._has_ended())
            (await _usage(connection, ticket.owner)).check_free_space_for(ticket, max_stored_bytes)
        elif usage.is_crowded:
            await _forget(connection, ticket.owner, (_T.expires_at <= self._db.after(-LATE_UPLOADS)) & ~_IS_COMPLETED)

    def _has_ended(self) -> ColumnElement[bool]:
        return (_T.expires_at <= self._db.current_time()) | _HAS_KEY_ENDED

    @reads
    async def ticket(self, ticket_id: UUID) -> Ticket | None:
        """Returns the ticket, also if it has expired."""
        row = first_or_none(await self._db.rows(self._ticket_by_id, {"of_ticket": ticket_id}))
        return to_ticket(row) if row else None

    @reads
    async def ticket_with(self, secret_hash: str) -> Ticket | None:
        """Returns the ticket, also if it has expired."""
        return first_as(
            to_ticket, (await self._db.execute(SELECT_TICKETS.where(_T.secret_hash == secret_hash))).mappings()
        )

    @searches
    async def open_tickets_of(self, key: ApiKey) -> Sequence[UUID]:
        """Returns the ids of the key's tickets whose time isn't over, the oldest first.

        The key may be removed already. Leaves out completed direct uploads.
        """
        is_open = (_T.expires_at > self._db.current_time()) & ~_IS_COMPLETED
        found = select(_T.id).where(_T.owner == key.account, _T.key_hash == key.secret_hash, is_open).order_by(_T.id)
        return (await self._db.scan(found)).scalars().all()

    @changes
    async def delete_ticket(self, ticket_id: UUID) -> None:
        """Marks the ticket as deleted, and ends its time now at the latest.

        It is then forgotten like any expired one.
        """
        now = self._db.current_time()
        end = case((_T.expires_at > now, now), else_=_T.expires_at)
        await self._db.execute(update(TICKETS).where(_T.id == ticket_id).values(is_deleted=True, expires_at=end))

    @changes
    async def reserve_upload(self, ticket_id: UUID, image_id: UUID, filename: str) -> None:
        """Uses up one upload for an image that isn't stored yet.

        Storing it doesn't count again. Raises TicketExpired.
        """
        async with self._db.transaction() as connection:
            await use_ticket(connection, ticket_id, image_id, filename)

    @changes
    async def release_upload(self, ticket_id: UUID, image_id: UUID) -> None:
        """Undoes `reserve_upload`, for an image that will never be stored.

        Raises TicketExpired if the ticket is gone.
        """
        async with self._db.transaction() as connection:
            await _change_uses(connection, ticket_id, lambda ticket: ticket.without(image_id))

    @changes
    async def forget_tickets(self, keep_for: timedelta, limit: int) -> int:
        """Deletes up to `limit` tickets that expired more than `keep_for` ago, and returns how many."""
        old = select(_T.id).where(_T.expires_at <= self._db.after(-keep_for)).limit(limit)
        return (await self._db.execute(delete(TICKETS).where(_T.id.in_(old)))).rowcount


async def use_ticket(connection: AsyncConnection, ticket_id: UUID, image_id: UUID, filename: str) -> None:
    """Counts the image.

    Other uploads with this ticket wait until the transaction ends. Raises TicketExpired.
    """
    await _change_uses(connection, ticket_id, lambda ticket: ticket.used_for(image_id, filename))


async def _change_uses(connection: AsyncConnection, ticket_id: UUID, change: Callable[[Ticket], Ticket]) -> None:
    row = (await connection.execute(_LOCK, {"of_ticket": ticket_id})).mappings().one_or_none()
    if row is None:
        raise TicketExpired(ENDED)
    used = _to_row(change(to_ticket(row)))
    await connection.execute(
        _CHANGE, {"of_ticket": ticket_id, "image_ids": used["image_ids"], "filename": used["filename"]}
    )


async def _usage(connection: AsyncConnection, owner: str) -> TicketUsage:
    # Terms are ASCII. PostgreSQL knows their bytes without reading them, and older versions of SQLite lack that
    # function.
    length = func.octet_length if connection.dialect.name == "postgresql" else func.length
    tickets, terms_bytes = (
        await connection.execute(select(func.count(), func.sum(length(_T.terms))).where(_T.owner == owner))
    ).one()
    return TicketUsage(tickets, int(terms_bytes or 0))


async def _forget(connection: AsyncConnection, owner: str, is_old: ColumnElement[bool]) -> None:
    # An upload that has locked its ticket may be waiting for the quota's lock, which this transaction holds.
    old = select(_T.id).where(_T.owner == owner, is_old).with_for_update(skip_locked=True)
    await connection.execute(delete(TICKETS).where(_T.id.in_(old)))


def _to_row(ticket: Ticket) -> dict[str, Any]:
    row: dict[str, Any] = asdict(ticket) | {"image_ids": " ".join(map(str, ticket.image_ids))}
    del row["has_key_ended"]
    if names := row.pop("sent_names"):
        row["filename"] = json.dumps({str(image_id): name for image_id, name in names.items()}, ensure_ascii=False)
    return row


def to_ticket(row: Row) -> Ticket:
    """Reads a row of SELECT_TICKETS."""
    values: dict[str, Any] = {column.name: row[column.name] for column in _T} | {
        "image_ids": tuple(map(UUID, row["image_ids"].split()))
    }
    if row["sha256"] is None:
        names = json.loads(values.pop("filename") or "{}")
        values["sent_names"] = {UUID(image_id): name for image_id, name in names.items()}
    return Ticket(**values, has_key_ended=row["has_key_ended"])

"""The rows of tickets. See TicketStore in common/ports/ticket_store.py."""

from dataclasses import asdict, fields
from datetime import timedelta
from functools import cached_property
from uuid import UUID

from sqlalchemy import bindparam, delete, func, insert, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.database import Database
from common.adapters.sql.owners import check_quota, lock_quota
from common.adapters.sql.prepared import PreparedStatement
from common.adapters.sql.rows import TICKETS, Row
from common.domain.ticket import Ticket
from common.errors import TicketExpired

_T = TICKETS.c
_IS_IT = _T.id == bindparam("of_ticket")
_LOCK = select(TICKETS).where(_IS_IT).with_for_update()
_CHANGE = update(TICKETS).where(_IS_IT)


class SqlTickets(Database):
    async def add_ticket(self, ticket: Ticket, max_stored_bytes: int | None = None) -> None:
        row = asdict(ticket) | {"image_ids": _ids_column(ticket)}
        if not ticket.is_direct or max_stored_bytes is None:
            await self.one_row(self._adding_ticket, row)
            return
        async with self.transaction() as connection:
            await lock_quota(connection, ticket.owner)
            is_open = _T.sha256.is_not(None) & (_T.image_ids == "") & (_T.expires_at > self.current_time())
            announced = await connection.scalar(select(func.sum(_T.max_bytes)).where(_T.owner == ticket.owner, is_open))
            await check_quota(connection, ticket.owner, ticket.max_bytes, max_stored_bytes, int(announced or 0))
            await connection.execute(self._adding_ticket.statement, row)

    async def ticket(self, ticket_id: UUID) -> Ticket | None:
        row = await self.one_row(self._ticket_by_id, {"of_ticket": ticket_id})
        return _to_ticket(row) if row else None

    async def ticket_with(self, secret_hash: str) -> Ticket | None:
        row = (await self.execute(select(TICKETS).where(_T.secret_hash == secret_hash))).mappings().one_or_none()
        return _to_ticket(row) if row else None

    async def forget_tickets(self, keep_for: timedelta, limit: int) -> int:
        old = select(_T.id).where(_T.expires_at <= self.after(-keep_for)).limit(limit)
        return (await self.execute(delete(TICKETS).where(_T.id.in_(old)))).rowcount

    @cached_property
    def _adding_ticket(self) -> PreparedStatement:
        return self.prepared(insert(TICKETS))

    @cached_property
    def _ticket_by_id(self) -> PreparedStatement:
        return self.prepared(select(TICKETS).where(_IS_IT))


async def use_ticket(connection: AsyncConnection, ticket_id: UUID, image_id: UUID) -> None:
    """Counts the image. Other uploads with this ticket wait until the transaction ends. Raises TicketExpired."""
    row = (await connection.execute(_LOCK, {"of_ticket": ticket_id})).mappings().one_or_none()
    if row is None:
        raise TicketExpired("This ticket has expired. Ask for a new ticket.")
    await connection.execute(_CHANGE, {"of_ticket": ticket_id, "image_ids": _ids_column(_to_ticket(row).used_for(image_id))})


def _ids_column(ticket: Ticket) -> str:
    return " ".join(map(str, ticket.image_ids))


def _to_ticket(row: Row) -> Ticket:
    values = {field.name: row[field.name] for field in fields(Ticket) if field.name != "image_ids"}
    return Ticket(**values, image_ids=tuple(map(UUID, row["image_ids"].split())))

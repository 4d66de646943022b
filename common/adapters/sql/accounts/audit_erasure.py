"""What an erasure does to the audit trail."""

from typing import Any

from sqlalchemy import ColumnElement, Select, bindparam, delete, or_, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.accounts.tables import AUDIT_ENTRIES
from common.adapters.sql.index_order import LeadingKey
from common.domain.accounts.audit import Action, erased_actor

_A = AUDIT_ENTRIES.c
_RENAME = update(AUDIT_ENTRIES).where(_A.id == bindparam("of_id")).values(actor=bindparam("hashed"), actor_account=None)


def is_in_trail(account: str) -> ColumnElement[bool]:
    """Returns the condition that an erasure of the account would change an entry."""
    # EXISTS would drop the order.
    firsts = (query.limit(1).scalar_subquery() for query in (_select_about(account), *_select_made_by(account)))
    return or_(*(first.is_not(None) for first in firsts))


async def erase_entries(connection: AsyncConnection, account: str, limit: int) -> int:
    """Removes up to `limit` entries about the account, or else hashes the actor of as many.

    Returns their number.
    """
    if ids := (await connection.scalars(_select_about(account).limit(limit))).all():
        await connection.execute(delete(AUDIT_ENTRIES).where(_A.id.in_(ids)))
        return len(ids)
    for query in _select_made_by(account):
        if rows := (await connection.execute(query.add_columns(_A.actor).limit(limit))).all():
            await connection.execute(
                _RENAME, [{"of_id": row.id, "hashed": erased_actor(row.actor, account)} for row in rows]
            )
            return len(rows)
    return 0


def _select_about(account: str) -> Select[Any]:
    # Otherwise, erasing an account that is named like a hash would remove the record of an erasure.
    return _select_by_index(_A.account, account).where(_A.action != Action.ACCOUNT_ERASE)


def _select_made_by(account: str) -> tuple[Select[Any], Select[Any]]:
    """Returns the queries for what was done in the account's name, and for what its person did in a shared library."""
    # A hashed actor has no account.
    in_libraries = _select_by_index(_A.actor, f"user:{account}").where(_A.actor_account != account)
    return _select_by_index(_A.actor_account, account), in_libraries


def _select_by_index(column: ColumnElement[str], value: str) -> Select[Any]:
    """Selects ids in the index's order.

    Without an order, PostgreSQL reads the whole table for a value that was once common.
    """
    return select(_A.id).where(column == LeadingKey(value)).order_by(column)

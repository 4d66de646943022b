"""Refuses the writes of a request that has overlapped its account's erasure.

`Database` runs this check for all stores.
"""

import hashlib
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta
from typing import Any

from sqlalchemy import ColumnElement, Select, bindparam, exists, select

from common.adapters.sql.accounts.tables import ERASURES, RECENT_ERASURES
from common.adapters.sql.columns import Row
from common.domain.accounts.erasure import writer_to_check
from common.errors import AccountErasing

_R = RECENT_ERASURES.c


def name_digest(account: str) -> str:
    return hashlib.sha256(f"erased {account}".encode()).hexdigest()


def select_erased(since: ColumnElement[datetime]) -> Select[Any]:
    """Returns the query whether an account is being erased, or was at any time from `since` on."""
    return select(is_erased(bindparam("of_account"), bindparam("of_digest"), since).label("is_erased"))


def is_erased(
    account: ColumnElement[str], digest: ColumnElement[str], since: ColumnElement[datetime]
) -> ColumnElement[bool]:
    """Returns the condition of `select_erased`.

    `digest`: the account's `name_digest`.
    """
    is_erasing = exists().where(ERASURES.c.account == account)
    was_erased = exists().where(_R.name_digest == digest, _R.erased_at >= since)
    return is_erasing | was_erased


async def refuse_erased(
    query: Callable[[dict[str, Any]], Awaitable[Row | None]], due_in: Callable[[timedelta], object]
) -> None:
    """Checks that the running request may write, or raises AccountErasing.

    `query` executes `select_erased`. `due_in`: as in Database.
    """
    if writer := writer_to_check():
        account, age = writer
        found = await query({"of_account": account, "of_digest": name_digest(account), "due_in": due_in(-age)})
        if found and found["is_erased"]:
            raise AccountErasing("This account was being erased during this request. Try again when that is done.")

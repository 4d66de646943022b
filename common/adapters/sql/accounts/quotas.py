"""The rows of accounts' own quotas."""

import asyncio
from collections.abc import Sequence
from contextlib import nullcontext

from sqlalchemy import bindparam, delete, select

from common.adapters.sql.accounts.tables import QUOTAS
from common.adapters.sql.connections.database import Database
from common.ports.store_slots import SlottedStore, changes, no_slot, reads, searches
from common.runtime.cache import Cache

CACHED_SECONDS = 4
MAX_CACHED_ACCOUNTS = 5000
# A gateway reads this many rows every second.
MAX_PRELOADED = 200
_Q = QUOTAS.c


class QuotaStore(SlottedStore):
    """The quotas that replace MAX_STORED_BYTES for single accounts. All are in bytes."""

    def __init__(self, database: Database) -> None:
        self._db = database
        self._first = database.prepared(select(QUOTAS).limit(MAX_PRELOADED + 1))
        self._by_account = database.prepared(select(QUOTAS).where(_Q.account == bindparam("of_account")))
        # The key None has the preloaded rows.
        self._cache: Cache[str | None, dict[str, int]] = Cache(MAX_CACHED_ACCOUNTS, CACHED_SECONDS)

    @changes
    async def set_quota(self, account: str, max_stored_bytes: int | None) -> None:
        """Sets the account's own quota.

        None removes it.
        """
        if max_stored_bytes is None:
            await self._db.execute(delete(QUOTAS).where(_Q.account == account))
        else:
            size = {"max_stored_bytes": max_stored_bytes}
            new = self._db.insert(QUOTAS).values(account=account, **size)
            await self._db.execute(new.on_conflict_do_update(index_elements=[_Q.account], set_=size))
        self._cache.discard(account)
        self._cache.discard(None)

    @reads
    async def own_quotas(self, accounts: Sequence[str]) -> dict[str, int]:
        """Returns the present quota of each of these accounts that has its own."""
        rows = await self._db.execute(select(QUOTAS).where(_Q.account.in_(accounts)))
        return {row.account: row.max_stored_bytes for row in rows}

    @no_slot
    async def quota_of(self, account: str, default: int | None) -> int | None:
        """Returns the account's own quota, or else `default`.

        The value is cached for less than 5 seconds.
        """
        quotas = self._cache.get(None)
        if quotas is None or len(quotas) > MAX_PRELOADED:
            quotas = self._cache.get(account)
        if quotas is None:
            quotas = await self._load(account)
        return quotas.get(account, default)

    @searches
    async def preload_quotas(self) -> None:
        """Caches all quotas if there are few, so that `quota_of` needs no query for any account."""
        await self._load(None)

    async def _load(self, account: str | None) -> dict[str, int]:
        async def read() -> dict[str, int]:
            statement, parameters = (
                (self._first, {}) if account is None else (self._by_account, {"of_account": account})
            )
            return {row["account"]: row["max_stored_bytes"] for row in await self._db.rows(statement, parameters)}

        return await self._cache.load(account, read, nullcontext(asyncio.Event()))

"""Stores that the operator has switched off.

They take nothing new. Upkeep can still remove what was stored before.
"""

from collections.abc import Collection, Sequence
from datetime import datetime

from common.domain.accounts.audit import AuditEntry
from common.ports.audit_log import AuditFilter, AuditLog, AuditPosition
from common.ports.name_store import NameStore


class SwitchedOffAuditLog:
    """The audit trail with AUDIT_DAYS=0."""

    is_on = False
    keeps_picture_names = False

    def __init__(self, audit: AuditLog) -> None:
        self._audit = audit

    async def add_entries(self, entries: Sequence[AuditEntry]) -> None:
        """Drops the entries."""

    async def list_entries(self, only: AuditFilter, before: AuditPosition | None, limit: int) -> Sequence[AuditEntry]:
        return await self._audit.list_entries(only, before, limit)

    async def forget_entries(self, before: datetime, limit: int) -> int:
        return await self._audit.forget_entries(before, limit)


class SwitchedOffNameStore:
    """People's names with REMEMBER_NAMES=false. It shows none, even before upkeep has removed them."""

    def __init__(self, names: NameStore) -> None:
        self._names = names

    async def remember_name(self, subject: str, name: str, account: str | None = None) -> bool:
        return False

    async def names_of(self, subjects: Collection[str]) -> dict[str, str]:
        return {}

    async def find_names(self, beginning: str, limit: int) -> dict[str, str]:
        return {}

    async def expire_names(self, now: datetime, limit: int) -> int:
        return await self._names.expire_names(now, limit)

    async def forget_names(self, limit: int) -> int:
        return await self._names.forget_names(limit)

"""The port to the audit trail.

An erasure changes it through AccountStore.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol
from uuid import UUID

from common.domain.accounts.audit import AuditEntry

# An entry's time and id, by which entries are ordered.
AuditPosition = tuple[datetime, UUID]


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditFilter:
    """An entry must have one value of each set that isn't empty.

    `since` is inclusive, and `until` exclusive.

    `picture`: a whole image key, or a whole file name in any letter case. It matches the entries with that name, and
    all entries of the images that were moved or renamed from it.
    """

    accounts: frozenset[str] = frozenset()
    actors: frozenset[str] = frozenset()
    targets: frozenset[str] = frozenset()
    picture: str | None = None
    since: datetime | None = None
    until: datetime | None = None


class AuditLog(Protocol):
    @property
    def is_on(self) -> bool:
        """Whether entries are kept. A store that writes them with its own change must be told so."""

    @property
    def keeps_picture_names(self) -> bool:
        """Whether new entries may hold the hashes of a picture's file name and keys."""

    async def add_entries(self, entries: Sequence[AuditEntry]) -> None:
        """Stores up to 2,900 entries with one statement, or none if the trail is switched off."""

    async def list_entries(self, only: AuditFilter, before: AuditPosition | None, limit: int) -> Sequence[AuditEntry]:
        """Returns the entries before that position, newest first."""

    async def forget_entries(self, before: datetime, limit: int) -> int:
        """Removes up to `limit` entries from before that time, and returns how many."""

"""Which entries of the audit trail a list has."""

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

# An entry's time and id, by which entries are ordered.
AuditPosition = tuple[datetime, UUID]


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditFilter:
    """An entry must have one value of each set that isn't empty.

    `since` is inclusive, and `until` exclusive.

    `short_id`: the last eight characters of an id. An entry whose target ends so counts as having one of `targets`.

    `picture`: a whole image key, or a whole file name in any letter case. It matches the entries with that name, and
    all entries of the images that were moved or renamed from it.
    """

    accounts: frozenset[str] = frozenset()
    actors: frozenset[str] = frozenset()
    targets: frozenset[str] = frozenset()
    short_id: str | None = None
    picture: str | None = None
    since: datetime | None = None
    until: datetime | None = None

"""The port for periodic cleanup and for measuring the backlog."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from pathlib import Path
from typing import Protocol
from uuid import UUID

from common.domain.images.deletion import DeletedImage
from common.domain.images.entry import Entry
from common.domain.images.rendition import ImageStatus
from common.domain.sign_of_life import SignRecord
from common.domain.sources.variant import VariantId
from common.domain.wrong_clock import RetentionClock


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """How much waits.

    It has the number of images with each unfinished status, and how many seconds ago the oldest of them was uploaded.

    `overdue_seconds`: how long the most overdue image has been due; 0 if none is. `undelivered_seconds`: the age of the
    oldest event that an enabled webhook is still to get, or 0. `claimable`: how many jobs a worker could take now.
    """

    images: dict[ImageStatus, int]
    oldest_seconds: dict[ImageStatus, float]
    overdue_seconds: float
    undelivered_seconds: float = 0.0
    claimable: int = 0
    is_exact: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Standby:
    """The standbys that commits wait for, and whether a commit was confirmed.

    `names` has them as the server's configuration does.
    """

    names: str
    confirms: bool


class DueWork(StrEnum):
    """JOBS: a job is due for a message, or a deletion is due.

    WAITING: a job waits for a worker, so its message may be lost.
    FILES: a file is due to be read for its embedded facts.
    """

    JOBS = "jobs"
    WAITING = "waiting"
    DELIVERIES = "deliveries"
    ERASURES = "erasures"
    FILES = "files"


class Upkeep(Protocol):
    """Cleans up the rows and measures them.

    Each method is one transaction.
    """

    async def scan(self, after: UUID | None, limit: int) -> Sequence[Entry]:
        """Returns up to `limit` entries of images and jobs in the order of their ids, the oldest first."""

    async def scan_deletions(self, after: UUID | None, limit: int) -> Sequence[UUID]:
        """Returns the ids of up to `limit` unfinished deletions, in order."""

    async def scan_variants(self, after: VariantId | None, limit: int) -> Sequence[VariantId]:
        """Returns up to `limit` recorded variants in the order of their ids, also of images that are gone."""

    async def pinned(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of these images are pinned."""

    async def known_images(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of these images exist, also in the trash, and aren't marked as deleted."""

    async def deleted_images(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of these images were deleted, as far as their events are still kept.

        It may read all events, so ask about many images at once.
        """

    async def trashed_before(self, before: datetime, limit: int) -> Sequence[UUID]:
        """Returns up to `limit` images that have been in the trash since before that time, the earliest first."""

    async def purge(self, image_id: UUID, before: datetime) -> DeletedImage | None:
        """Does what `ImageStore.mark_deleted` does, due now, if the image is still one of those.

        So a concurrent restore wins.
        """

    async def forget_expired_keys(self, limit: int) -> int:
        """Deletes up to `limit` expired idempotency keys, and returns how many."""

    async def forget_deliveries(self, keep_for: timedelta, limit: int) -> int:
        """Deletes up to `limit` deliveries of events that are older than `keep_for`, and returns how many."""

    async def remove_rollback_files(self, before: datetime) -> list[Path]:
        """Removes the rollback files that a single server saved before that time for its upgrades.

        Returns their paths.
        """

    async def claim_chore(self, name: str, every: timedelta) -> bool:
        """Returns True to one caller in each period of length `every`, so that one of many workers does the chore.

        If the next time is more than two periods away, it comes from a wrong clock or an earlier setting, and is
        ignored.
        """

    async def retention_clock(self) -> RetentionClock | None:
        """Returns the state that was set last, or None for a new database."""

    async def set_retention_clock(self, clock: RetentionClock) -> None:
        """Replaces the state.

        Only a single server calls this, so there is one writer.
        """

    async def estimated_rows(self) -> int:
        """Returns about how many jobs and variants there are."""

    async def database_id(self) -> str:
        """Returns the random letters and digits that tell this database from others. Its clones share them."""

    async def record_place(self) -> None:
        """Records that the database belongs where it is now, so that it no longer counts as a clone."""

    async def record_claim(self, token: bytes) -> None:
        """Records the token of a claim of the object store, beside the earlier ones."""

    async def has_claim(self, token: bytes) -> bool:
        """Returns whether the token was recorded."""

    async def instance(self) -> str:
        """Returns letters and digits that all programs of this database share, but no snapshot or standby of it.

        They change when the database's server restarts, which for SQLite is the machine.
        """

    async def sign_record(self) -> SignRecord | None:
        """Returns what the database knows about its sign of life, or None if it has never looked."""

    async def replace_sign_record(self, old: SignRecord | None, new: SignRecord) -> bool:
        """Replaces the record if it is still `old`, and returns whether it was."""

    async def was_transferred(self) -> bool:
        """Returns whether `transfer` has copied a server's rows into this database."""

    async def due_work(self) -> set[DueWork]:
        """Returns which kinds of work there are now.

        It is one query, whose time doesn't grow with the amount of work.
        """

    async def connection_usage(self) -> tuple[int, int] | None:
        """Returns how many connections the database's server has, and how many it allows.

        None if there is no server.
        """

    async def databases_with_changed_collation(self) -> list[str]:
        """Returns the names of the server's databases that have the same outdated collation version as this one.

        This database's name comes first.

        The names are quoted for SQL. If this database's version is current, the list is empty.
        """

    async def has_search_index(self) -> bool:
        """Returns False if the index for searches by text is missing or unfinished."""

    async def probe_standby(self, seconds: float) -> Standby | None:
        """Waits up to `seconds` for a commit that changes nothing.

        Returns None at once if commits wait for no standby.
        """

    async def backlog(self) -> Backlog:
        """Measures the backlog, in several transactions.

        All programs share the count of a large one.

        Unless the result `is_exact`, its numbers of images may be minutes old.
        """

    async def now(self) -> datetime:
        """The store's clock."""

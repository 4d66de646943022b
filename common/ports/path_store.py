"""The port that orders the fetches and purges of sources' paths.

common/domain/sources/fetch.py has the rule.

A finding *counts* unless its path was purged since the fetch began, or a fetch that began later has found something
else. Nor does it count if its file is *refused*: it is hidden, or was trashed at that path.
`ImageStore.add_source_copy` adds a copy only if its finding counts.
`JobStore.complete` gives a copy its key only then, too.
"""

from datetime import datetime, timedelta
from typing import NamedTuple, Protocol
from uuid import UUID

from common.domain.images.image import Image, OriginCopy, Upload
from common.domain.sources.fetch import Finding
from common.domain.visibility.viewers import Viewed

# Far longer than a fetch can take, and short enough that requests for missing paths can't fill the table.
FETCHES_KEPT = timedelta(hours=1)
# Gateways remember some failures for long, and notice a purge only when they look the path up.
PURGES_KEPT = timedelta(days=1)


class PathState(NamedTuple):
    """What the database knows of a path. Times are by its clock.

    Attributes:
        holder: The image that has the path's key.
        purged_at: The path's last purge.
        has_takedown: A file was taken down at this path.
        remembers_files: Some file was closed at this path. `refused_hashes` tells which.
        has_labels: The owner has labelled the holder.
    """

    holder: Viewed | None
    now: datetime
    purged_at: datetime | None
    has_takedown: bool
    remembers_files: bool
    has_labels: bool

    @property
    def has_upload(self) -> bool:
        return self.holder is not None and not self.holder.is_copy

    @property
    def is_blocked(self) -> bool:
        """Whether the path shows nothing, whatever the origin has. Only an upload can take a takedown's place."""
        return self.has_takedown and not self.has_upload

    @property
    def binds_all_spellings(self) -> bool:
        """Whether this state holds however the path is written, with any query, and wherever a link leads from it."""
        is_restricted = self.holder is not None and self.holder.standing.restricts_path
        return self.has_upload or self.has_takedown or is_restricted


class Committed(NamedTuple):
    """The outcome of a fetch that counted, or that has found a refused file and so changed nothing.

    `holder`: the image that has the key afterwards. `withdrawn`: the copy that was deleted or retired.
    """

    holder: Upload | None
    withdrawn: Image | None = None
    is_refused: bool = False


class PathStore(Protocol):
    async def look_up(self, owner: str, key: str) -> PathState:
        """Reads the path's state in one query."""

    async def refused_hashes(self, owner: str, key: str, size_bytes: int | None) -> set[str]:
        """Returns the hashes of the files of this size that the path refuses. Without a size, those it remembers."""

    async def is_closed(self, owner: str, key: str | None, sha256: str) -> bool:
        """Whether a repeated import of this file would publish what its owner has closed.

        That is so if the key's path remembers the file, and no upload of it has the key. It is also so if the owner has
        the file only in the trash, or had it there when that was emptied. A file that was moved away from the key is
        closed unless the owner still has it plain and public.

        A hidden file doesn't count. Every upload of it is refused, with an error that says how to lift that.
        """

    async def forget_closed(self, owner: str, key: str) -> None:
        """Lets the path show the files again that were closed there."""

    async def commit(self, finding: Finding) -> Committed | None:
        """Applies a finding to the copy that has the key, in one transaction.

        Returns None if a purge or a later fetch has outdated the finding.

        If the file is gone, this does what `ImageKeyStore.discard_copy` does. If it is only withheld, the copy is
        retired and never deleted. It leaves an upload alone.
        """

    async def sample_copies(self, owner: str, key_prefix: str, lookback: timedelta, limit: int) -> list[Upload]:
        """Returns up to `limit` copies under the prefix whose origin has shown them within `lookback`, at random.

        It leaves out retired and purged copies, and those by query or by spelling.
        """

    async def note_purge(self, owner: str, key: str) -> None:
        """Records that the path is purged now, with its copies by query or by spelling.

        Earlier findings no longer count.
        """

    async def mark_purged(self, image_id: UUID, copy: OriginCopy) -> None:
        """Stores the state of a purged copy.

        The version stays. Does nothing if the image is gone, retired, or no copy.
        """

    async def forget_paths(self, fetches_kept: timedelta, purges_kept: timedelta, limit: int) -> int:
        """Forgets up to `limit` old fetches, and as many old purges.

        Returns the larger of the two counts.
        """

"""What a source's path shows, and what restricts it."""

from datetime import datetime
from typing import NamedTuple

from common.domain.visibility.viewers import Viewed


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

"""How long images are kept."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from common.domain.image import Image

TRASH_DAYS = 30


@dataclass(frozen=True, slots=True, kw_only=True)
class Retention:
    """`trash_for` counts from when an image was trashed. `keep_for` counts from its upload, also in the trash; None is for ever."""

    trash_for: timedelta = timedelta(days=TRASH_DAYS)
    keep_for: timedelta | None = None

    def purge_at(self, image: Image) -> datetime | None:
        """Returns from when on a trashed image may be deleted. Returns None for any other."""
        if image.trashed_at is None:
            return None
        end = image.trashed_at + self.trash_for
        return end if self.keep_for is None else min(end, image.created_at + self.keep_for)

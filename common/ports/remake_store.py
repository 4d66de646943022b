"""The port through which renditions are remade and removed.

image_edit.py and remake.py in common/domain have the decisions.
"""

from collections.abc import Callable, Collection
from datetime import timedelta
from typing import Protocol
from uuid import UUID

from common.domain.images.image_edit import ImageEdit


class RemakeStore(Protocol):
    async def edit(
        self,
        image_id: UUID,
        decide: Callable[[ImageEdit], object],
        due_in: timedelta = timedelta(0),
        quota: int | None = None,
    ) -> ImageEdit | None:
        """Locks the image's renditions, lets `decide` change them, and stores them with events and retired results.

        The `queued` job gets a turn, and is due after `due_in`. A copy stays pinned. Returns None if the image is gone.
        A `deleted` rendition counts for no limit, and is due after DELETION_GRACE.
        Raises QuotaExceeded if `more_bytes` would take the owner over `quota`, also among concurrent calls.
        `decide` may run in another thread, and more than once. If it raises an error, nothing changes.
        """

    async def retired(self, keys: Collection[str]) -> set[str]:
        """Returns those of a few hundred keys that are retired results."""

    async def retired_of(self, image_id: UUID) -> list[str]:
        """Returns the keys of an image's retired results."""

    async def retired_for(self, age: timedelta, limit: int) -> list[str]:
        """Returns the keys of results that were retired at least so long ago."""

    async def forget_retired(self, keys: Collection[str]) -> None:
        """Call this after their objects are deleted."""

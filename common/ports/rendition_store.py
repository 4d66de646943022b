"""The port to the renditions that are added to an image after its upload."""

from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from typing import NamedTuple, Protocol
from uuid import UUID

from common.domain.images.image import Original
from common.domain.images.image_edit import ImageEdit
from common.domain.images.rendition import Rendition
from common.domain.jobs.job import Job
from common.domain.visibility.viewers import Standing

# How long the objects of an evicted rendition stay, for downloads in progress.
DELETION_GRACE = timedelta(seconds=10)

# Points a name at the rendition, in the transaction that has stored or found it.
GiveName = Callable[[ImageEdit, Rendition], None]


class LinkedRendition(NamedTuple):
    """A rendition, with as much of its image's standing as concerns a link."""

    rendition: Rendition
    standing: Standing


class RenditionStore(Protocol):
    """Each method is one transaction."""

    async def add_rendition(
        self,
        new: Job,
        name: str | None,
        due_in: timedelta,
        max_renditions: int,
        max_stored_bytes: int | None = None,
        *,
        give: GiveName | None = None,
    ) -> Job | None:
        """Stores a further rendition of an upload, and gives it the name, if any, through `give` or else `give_name`.

        Returns its job, or the one that the name has if `give` has chosen another. If `give` raises, nothing changes.

        If the upload has a rendition with the same processing already, this returns that one. If it is asked for by
        name and `may_be_retried`, it is first queued as by `JobStore.retry_failed`. Returns None if the upload is gone,
        or is trashed and `even_in_trash` is False.
        Raises TooManyRenditions if the upload would have more than `max_renditions`, and QuotaExceeded as
        `ImageStore.add` does, also for a retry. Raises RemakePending as `give_name` does.
        """

    async def retry_renditions(
        self, upload: Original, expected_bytes: Mapping[UUID, int], now: datetime, max_stored_bytes: int | None
    ) -> list[Job]:
        """Queues those of the upload's jobs in `expected_bytes` that `may_be_retried`, and returns them.

        Queues none if the upload is gone or trashed. Raises QuotaExceeded unless all fit.
        """

    async def rendition(self, image_id: UUID, processing: str) -> Rendition | None:
        """Returns an image's rendition with this canonical processing.

        Returns None while the image is in the trash.
        """

    async def linked(self, image_id: UUID, processing: str) -> LinkedRendition | None:
        """Returns the same rendition in one query, also while the image is in the trash."""

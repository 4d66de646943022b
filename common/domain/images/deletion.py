"""What is left to remove from the object store after an image or a rendition was deleted."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Self
from uuid import UUID

from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.domain.jobs.job import Job

# How long the objects of an evicted rendition stay, for downloads in progress.
DELETION_GRACE = timedelta(seconds=10)
# An original may come back under the same object key. So only one process at a time may remove it, and a request to the
# object store must have ended before another takes over. This is far longer than any such request.
ORIGINAL_DELETION_LEASE = timedelta(minutes=5)


@dataclass(frozen=True, slots=True, kw_only=True)
class Deletion:
    """The objects of one deleted rendition. It is stored until they are gone.

    `id`: the rendition's, with which the keys of its objects begin.
    `is_image`: that is also the id of a deleted image, so its original, variants and retired results go too.
    `must_list`: an attempt may have left an object that `result_key` doesn't name.
    `original_of`: only the original of this image goes, and the image stays. The `id` is then no rendition's.
    """

    id: UUID
    is_image: bool
    must_list: bool
    owner: str
    result_key: str | None
    original_of: UUID | None = None

    @classmethod
    def of_job(cls, job: Job) -> Self:
        result = job.rendition.result
        # Each claim, retry and remake raises the fence. A result accounts for one claim.
        explained_fence = 1 if result else 0
        return cls(
            id=job.id,
            is_image=job.id == job.image_id,
            must_list=job.fence > explained_fence,
            owner=job.owner,
            result_key=result.key if result else None,
        )

    @classmethod
    def of_original(cls, image_id: UUID, owner: str) -> Self:
        """Returns the deletion of an image that has no rendition with its id."""
        return cls(id=image_id, is_image=True, must_list=False, owner=owner, result_key=None)

    @classmethod
    def of_original_alone(cls, image_id: UUID, owner: str) -> Self:
        """Returns the deletion of an original whose image stays."""
        return cls(id=uuid7(), is_image=False, must_list=False, owner=owner, result_key=None, original_of=image_id)


@dataclass(frozen=True, slots=True)
class DeletedImage:
    """An image as it was deleted, and its deletions, which begin with the image's own."""

    image: Image
    deletions: list[Deletion]

    @classmethod
    def of(cls, last_seen: Image, jobs: Sequence[Job]) -> Self:
        """`jobs` are all of the image's, and begin with the one that has its id, if any."""
        deletions = [Deletion.of_job(job) for job in jobs]
        if not any(each.is_image for each in deletions):
            deletions.insert(0, Deletion.of_original(last_seen.id, last_seen.owner))
        return cls(replace(last_seen, deleted=True, version=last_seen.version + 1), deletions)

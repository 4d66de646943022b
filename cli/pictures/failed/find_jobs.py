"""Finds the jobs that `image-processor failed` lists, shows and retries.

An image has a job for each rendition. The job of its first rendition has the image's own id. The other
renditions are called further renditions, and their jobs have ids of their own.
"""

from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from common.domain.images.image import NO_PROCESSING, Image, Upload
from common.domain.images.rendition import FailureCode, Rendition
from common.domain.jobs.job import Job, new_job
from common.ports import Ports

PAGE = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedFilter:
    """Selects the failed jobs that match every field. An empty field matches all jobs.

    Attributes:
        ids: The ids of images, or of single renditions.
        newer_than: The longest time since the failure, by the database's clock.
        skips_cancelled: Leaves out cancelled jobs, unless `ids` or `codes` name them.
    """

    ids: frozenset[UUID] = frozenset()
    codes: frozenset[str] = frozenset()
    owner: str | None = None
    newer_than: timedelta | None = None
    skips_cancelled: bool = False

    def matches(self, job: Job, now: datetime) -> bool:
        """Returns whether a job has failed and matches. This ignores `ids`, by which the query has filtered."""
        failure = job.rendition.failure
        if failure is None:
            return False
        if self.codes and failure.code not in self.codes:
            return False
        is_explicitly_selected = bool(self.ids or self.codes)
        if failure.code is FailureCode.CANCELLED and self.skips_cancelled and not is_explicitly_selected:
            return False
        if self.owner is not None and job.owner != self.owner:
            return False
        return self.newer_than is None or now - job.rendition.updated_at < self.newer_than


async def find_jobs(ports: Ports, image_id: UUID) -> list[Job[Upload]]:
    """Returns an image's jobs, beginning with the job that has the image's id.

    For the id of a further rendition, returns its job alone. Raises Unavailable.
    """
    image = await ports.images.get(image_id)
    first_job = await ports.images.job(image_id)
    if image is None:  # the id is unknown, or belongs to a further rendition
        return await _with_uploads(ports, [first_job]) if first_job else []

    further_jobs = []
    for rendition in image.renditions:
        job = None if rendition.is_first else await ports.images.job(rendition.id)
        if job:
            further_jobs.append(job)
    if first_job:
        return await _with_uploads(ports, [first_job, *further_jobs])
    return [_placeholder_job(image), *await _with_uploads(ports, further_jobs)]


async def _with_uploads(ports: Ports, jobs: Sequence[Job]) -> list[Job[Upload]]:
    """Reads the uploads that the jobs lack. Leaves out the jobs of an image that has just been deleted."""
    uploads = {job.image_id: job.original for job in jobs if isinstance(job.original, Upload)}
    if unread_ids := [job.image_id for job in jobs if job.image_id not in uploads]:
        uploads |= {upload.id: upload for upload, _ in await ports.catalog.uploads_by_id(unread_ids)}
    return [job.with_upload(uploads[job.image_id]) for job in jobs if job.image_id in uploads]


def _placeholder_job(image: Image) -> Job[Upload]:
    """Returns a job that stands for an image without processing, so that commands can show it like any other."""
    rendition = Rendition(
        id=image.id,
        image_id=image.id,
        owner=image.owner,
        filename=image.filename,
        processing=NO_PROCESSING,
        status=image.status,
        # An image's version is a sum. This is what remains without the shares of its labels and listed renditions.
        version=image.version - image.own_version - sum(each.version for each in image.renditions),
        updated_at=image.changed_at or image.updated_at,
        completed_at=image.completed_at,
    )
    return new_job(image, rendition, image.priority, image.created_at, has_others=bool(image.renditions))


async def find_failed(ports: Ports, criteria: FailedFilter) -> AsyncGenerator[Job[Upload]]:
    """Yields the matching jobs, the newest upload first.

    Raises Unavailable.
    """
    now = await ports.upkeep.now()
    # The catalog is asked about one id at a time. None asks about all images.
    wanted_ids: Sequence[UUID | None] = sorted(criteria.ids, reverse=True) if criteria.ids else [None]
    for wanted_id in wanted_ids:
        before: UUID | None = None
        while page := await ports.catalog.failures(owner=criteria.owner, before=before, limit=PAGE, of_id=wanted_id):
            matching = [job for job in page if criteria.matches(job, now)]
            for job in await _with_uploads(ports, matching):
                yield job
            before = page[-1].id

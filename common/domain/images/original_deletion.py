"""When an image may lose its original and keep its results."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from uuid import UUID

from common.domain.images.deletion import Deletion
from common.domain.images.image import Image, Upload
from common.domain.images.image_edit import processings_by_name
from common.domain.images.page_names import page_in
from common.domain.images.rendition import AskedBy
from common.domain.jobs.job import Job


class Obstacle(StrEnum):
    """Why an original wasn't deleted."""

    NO_IMAGE = "no-image"
    DELETED_ALREADY = "deleted-already"
    HELD = "held"
    COPY = "copy"
    NO_RENDITION = "no-rendition"
    UNFINISHED = "unfinished"
    FAILED = "failed"
    UNCOUNTED_PAGES = "uncounted-pages"
    MISSING_PAGES = "missing-pages"
    WATERMARK = "watermark"
    RESULT_LOST = "result-lost"


@dataclass(slots=True)
class DeletedOriginals:
    """What became of a batch of images.

    Attributes:
        images: Those that have lost their originals just now.
        deletions: Their objects, which are still to be removed.
        skipped: The ids of all others, with the reasons.
    """

    images: list[Image] = field(default_factory=list)
    deletions: list[Deletion] = field(default_factory=list)
    skipped: dict[UUID, Obstacle] = field(default_factory=dict)


def obstacle_in(upload: Upload, jobs: Sequence[Job]) -> Obstacle | None:
    """Returns why an image's own state doesn't let its original go, or None. `jobs` are all of the image's."""
    if not upload.has_original:
        return Obstacle.DELETED_ALREADY
    if upload.hold:
        return Obstacle.HELD
    if upload.is_copy:
        return Obstacle.COPY
    named = set(processings_by_name(upload, (job.rendition for job in jobs)).values())
    if not named:
        return Obstacle.NO_RENDITION
    if any(job.rendition.failure and job.rendition.asked_by is not AskedBy.LINK for job in jobs):
        return Obstacle.FAILED
    if any(job.state for job in jobs):
        return Obstacle.UNFINISHED
    if upload.has_uncounted_pages:
        return Obstacle.UNCOUNTED_PAGES
    finished = {job.rendition.processing for job in jobs if job.rendition.result}
    if _lacks_a_page(upload.pages or 1, named & finished):
        return Obstacle.MISSING_PAGES
    return None


def _lacks_a_page(page_count: int, processings: Collection[str]) -> bool:
    """Whether a file has several pages, and none of the canonical processings shows one of them."""
    shown = {page_in(processing) or 1 for processing in processings}
    return page_count > 1 and any(page not in shown for page in range(1, page_count + 1))

"""What the database has under one id, which begins the keys of stored objects."""

from dataclasses import dataclass
from datetime import datetime
from typing import Self
from uuid import UUID

from common.domain.images.image import Original
from common.domain.images.rendition import Result
from common.domain.jobs.job import Job


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """An image with the job that has its id, an image without such a job, or a further job.

    `created_at` is the image's, unless this is a further job.
    """

    original: Original
    job: Job | None
    created_at: datetime

    @classmethod
    def of(cls, job: Job) -> Self:
        return cls(original=job.original, job=job, created_at=job.created_at)

    @property
    def id(self) -> UUID:
        return self.job.id if self.job else self.original.id

    @property
    def is_image(self) -> bool:
        return self.id == self.original.id

    @property
    def result(self) -> Result | None:
        return self.job.rendition.result if self.job else None

    @property
    def is_final(self) -> bool:
        """Whether readers need its objects, which they do during a remake too."""
        return self.job is None or self.job.rendition.status.is_final

    @property
    def has_outcome(self) -> bool:
        """Whether no worker is about to store or remove one of its objects."""
        return self.job is None or self.job.has_outcome

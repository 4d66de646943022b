"""Which jobs an operator lists, retries or cancels."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal, NamedTuple
from uuid import UUID

from common.domain.images.rendition import FailureCode


@dataclass(frozen=True, slots=True, kw_only=True)
class JobSelection:
    """The jobs that match every field that isn't None.

    `JobStore.cancel` says which jobs are `cancellable`.
    """

    state: Literal["failed", "delayed", "cancellable"]
    job_id: UUID | None = None
    owner: str | None = None
    code: FailureCode | None = None  # without it or `job_id`, `failed` leaves out cancelled jobs
    failed_since: datetime | None = None
    failed_until: datetime | None = None  # both include a failure at that very time
    tag: str | None = None
    since: datetime | None = None  # the image was uploaded then or later
    until: datetime | None = None  # the image was uploaded earlier
    existing_at: datetime | None = None


class JobPosition(NamedTuple):
    """A job's place in a list.

    Only lists in the order of `due_at` have that. A delayed job's is its next attempt.
    """

    due_at: datetime | None
    id: UUID

"""The figures of the overview."""

from dataclasses import dataclass, field
from datetime import datetime

from common.domain.jobs.report import Report


# The fields of these three are part of the API's contract.
@dataclass(frozen=True, slots=True, kw_only=True)
class JobCounts:
    """A worker could take a `waiting` job now. A `delayed` one waits for its next attempt."""

    waiting: int
    running: int
    delayed: int
    failed: int
    oldest_wait_seconds: int


@dataclass(frozen=True, slots=True, kw_only=True)
class FailureCount:
    """The jobs that failed with one code, and how many images they belong to."""

    code: str
    jobs: int
    images: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Minute:
    """The work of one minute. `waiting` includes delayed jobs: the most that were measured, or in the running \
minute, those now."""

    at: datetime
    completed: int
    failed: int
    variants: int
    waiting: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """The state of the work at `now`.

    `reports`: each worker's last report, with the time when it arrived.

    `delayed_since`: the earliest error of a delayed job. `delay_reason`: that job's last error.
    `accounts`: the owners with the most waiting jobs, and how many, the highest first.
    `is_locked`: no worker has reported lately, and a lock on the whole database may have kept them from it.
    """

    now: datetime
    reports: dict[Report, datetime]
    jobs: JobCounts
    failures: list[FailureCount]
    minutes: list[Minute]
    delayed_since: datetime | None = None
    delay_reason: str | None = None
    accounts: dict[str, int] = field(default_factory=dict)
    is_locked: bool = False

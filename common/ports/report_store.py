"""The port for workers' reports, and for the other figures of the overview."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import NamedTuple, Protocol
from uuid import UUID

from common.domain.jobs.job import Job
from common.domain.jobs.report import ListedState, Report


class JobPosition(NamedTuple):
    """A job's place in a list.

    Only lists in the order of `due_at` have that. A delayed job's is its next attempt.
    """

    due_at: datetime | None
    id: UUID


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


class ReportStore(Protocol):
    """Stores workers' reports, and reads them with the numbers of jobs."""

    async def save_report(self, report: Report) -> None:
        """Stores the report with one statement.

        A report that arrives twice, or after a later one, adds nothing.
        """

    async def live_reports(self, within: timedelta) -> list[Report]:
        """Returns each worker's last report, if it is this recent and the worker hasn't stopped."""

    async def forget_reports(self) -> None:
        """Deletes the reports that are older than KEEP_REPORTS_FOR."""

    async def list_jobs(
        self, state: ListedState, owner: str | None, start: JobPosition | None, limit: int
    ) -> dict[JobPosition, Job]:
        """Returns the jobs that `figures` counts in this state, in order, from `start` on.

        Failed ones begin with the newest.
        """

    async def figures(self) -> Figures:
        """Reads the figures, also on a replica.

        Its time grows with the failed jobs, not with completed ones.

        The count of a large backlog is shared with `Upkeep.backlog`, and may be minutes old.
        """

"""The port for workers' reports, and for the other figures of the overview."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Protocol

from common.domain.report import Report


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
    """The work of one minute. `waiting` includes delayed jobs: the most that were measured, or in the running minute, those now."""

    at: datetime
    completed: int
    failed: int
    variants: int
    waiting: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """The state of the work at `now`. `reports`: each worker's last report, with the time when it arrived.

    `delayed_since`: the earliest error of a delayed job."""

    now: datetime
    reports: dict[Report, datetime]
    jobs: JobCounts
    failures: list[FailureCount]
    minutes: list[Minute]
    delayed_since: datetime | None = None


class ReportStore(Protocol):
    """Stores workers' reports, and reads them with the numbers of jobs."""

    async def save_report(self, report: Report) -> None:
        """Stores the report with one statement. A report that arrives twice, or after a later one, adds nothing."""

    async def live_reports(self, within: timedelta) -> list[Report]:
        """Returns each worker's last report, if it is this recent and the worker hasn't stopped."""

    async def forget_reports(self) -> None:
        """Deletes the reports that are older than KEEP_REPORTS_FOR."""

    async def figures(self) -> Figures:
        """Reads the figures, also on a replica. Its time grows with the failed jobs, not with completed ones.

        The count of a large backlog is shared with `Upkeep.backlog`, and may be minutes old."""

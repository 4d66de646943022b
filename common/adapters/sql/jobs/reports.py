"""Stores workers' reports, and gathers the figures of the overview."""

from dataclasses import asdict, fields
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any

from sqlalchemy import RowMapping, Select, case, delete, func, select, type_coerce

from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import PreparedStatement
from common.adapters.sql.connections.sqlite_lock import is_write_locked
from common.adapters.sql.jobs.backlog import busiest_accounts, count_backlog, minute_of
from common.adapters.sql.jobs.history import read_history
from common.adapters.sql.jobs.job_counts import count_failures, count_jobs, longest_delayed
from common.adapters.sql.jobs.listing import list_jobs
from common.adapters.sql.jobs.tables import WORKER_REPORTS
from common.domain.jobs.figures import Figures
from common.domain.jobs.job import Job
from common.domain.jobs.job_selection import JobPosition
from common.domain.jobs.report import GONE_AFTER, KEEP_REPORTS_FOR, ListedState, Report
from common.ports.store_slots import SlottedStore, changes, reads, searches

_REPORTS = WORKER_REPORTS.c
_REPORT_FIELDS = [field.name for field in fields(Report)]


class ReportStore(SlottedStore):
    """Keeps one row for each worker and minute, with the worker's last report of that minute."""

    def __init__(self, database: Database) -> None:
        self._db = database
        self._seen_locked_at: datetime | None = None

    @changes
    async def save_report(self, report: Report) -> None:
        """Stores the report with one statement.

        A report that arrives twice, or after a later one, adds nothing.
        """
        await self._db.rows(self._upsert_report, asdict(report), durable=False)

    @reads
    async def live_reports(self, within: timedelta) -> list[Report]:
        """Returns each worker's last report, if it is this recent and the worker hasn't stopped."""
        is_recent = _REPORTS.seen_at > self._db.after(-within)
        rows = await self._db.execute(_select_last_reports().where(is_recent, ~_REPORTS.has_stopped))
        return [_to_report(row) for row in rows.mappings()]

    @changes
    async def forget_reports(self) -> None:
        """Deletes the reports that are older than KEEP_REPORTS_FOR."""
        is_expired = _REPORTS.seen_at < self._db.after(-KEEP_REPORTS_FOR)
        await self._db.execute(delete(WORKER_REPORTS).where(is_expired))

    @searches
    async def list_jobs(
        self, state: ListedState, owner: str | None, start: JobPosition | None, limit: int
    ) -> dict[JobPosition, Job]:
        """Returns the jobs that `figures` counts in this state, in order, from `start` on.

        Failed ones begin with the newest.
        """
        return await list_jobs(self._db, state, owner, start, limit)

    @searches
    async def figures(self) -> Figures:
        """Reads the figures, also on a replica.

        Its time grows with the failed jobs, not with completed ones.

        The count of a large backlog is shared with `Upkeep.backlog`, and may be minutes old.
        """
        # Workers recount after one lifetime, so a request waits for a long count only if no worker runs.
        backlog = await count_backlog(self._db, lifetimes=2)
        failures = await count_failures(self._db)
        now = await self._read_clock()
        rows = await self._db.scan(_select_last_reports())
        reports = {_to_report(row): row["seen_at"] for row in rows.mappings()}
        are_silent = all(each.has_stopped or now - at >= GONE_AFTER for each, at in reports.items())
        delayed = longest_delayed(backlog.groups)

        return Figures(
            now=now,
            reports=reports,
            jobs=count_jobs(backlog.groups, failures, now),
            failures=failures,
            minutes=await read_history(self._db, backlog.groups, now),
            delayed_since=delayed.delayed_since if delayed else None,
            delay_reason=delayed.reason if delayed else None,
            accounts=busiest_accounts(backlog.groups),
            is_locked=are_silent and await self._was_locked_lately(now),
        )

    async def _was_locked_lately(self, now: datetime) -> bool:
        """After a lock, the workers need a moment for their next reports."""
        if await is_write_locked(self._db):
            self._seen_locked_at = now
        return self._seen_locked_at is not None and now - self._seen_locked_at < GONE_AFTER

    async def _read_clock(self) -> datetime:
        result = await self._db.scan(select(type_coerce(self._db.current_time(), UtcDateTime())))
        now: datetime = result.scalar_one()
        return now

    @cached_property
    def _upsert_report(self) -> PreparedStatement:
        """Inserts a report, or replaces the worker's earlier report of the same minute."""
        now = self._db.current_time()
        insert = self._db.insert(WORKER_REPORTS).inline().values(minute=minute_of(self._db, now), seen_at=now)
        new = insert.excluded

        changes: dict[str, Any] = {name: new[name] for name in _REPORT_FIELDS if name != "id"}
        changes["seen_at"] = new.seen_at
        # The history shows each minute's highest backlog.
        changes["waiting"] = case((_REPORTS.waiting > new.waiting, _REPORTS.waiting), else_=new.waiting)

        upsert = insert.on_conflict_do_update(
            index_elements=[_REPORTS.id, _REPORTS.minute], set_=changes, where=new.number > _REPORTS.number
        )
        return self._db.prepared(upsert)


def _select_last_reports() -> Select[Any]:
    """Selects each worker's last report, beginning with the worker that started first."""
    last = select(_REPORTS.id, func.max(_REPORTS.number).label("number")).group_by(_REPORTS.id).subquery()
    return (
        select(WORKER_REPORTS)
        .join(last, (last.c.id == _REPORTS.id) & (last.c.number == _REPORTS.number))
        .order_by(_REPORTS.started_at, _REPORTS.id)
    )


def _to_report(row: RowMapping) -> Report:
    return Report(**{name: row[name] for name in _REPORT_FIELDS})

"""Works out the overview's history: how much work was done, and how much waited, in each minute of the last hour.

A worker reports its totals since it started, so a minute's work is the growth of those totals. Minutes are numbered
from 1970.
"""

from datetime import UTC, datetime
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Select, case, func, select

from common.adapters.sql.connections.database import Database
from common.adapters.sql.jobs.backlog import JobGroup
from common.adapters.sql.jobs.tables import WORKER_REPORTS
from common.domain.jobs.figures import Minute
from common.domain.jobs.report import KEEP_REPORTS_FOR, MINUTES_SHOWN

_REPORTS = WORKER_REPORTS.c


class _Work(NamedTuple):
    """What all workers together have reported for one minute."""

    completed: int = 0
    failed: int = 0
    variants: int = 0
    max_waiting: int = 0


async def read_history(db: Database, backlog: list[JobGroup], now: datetime) -> list[Minute]:
    """Returns the minutes of the last hour, oldest first. The last one is still running."""
    rows = await db.scan(_select_work_by_minute(db))
    # PostgreSQL's sums are decimals.
    reported = {row.minute: _Work(*map(int, row[1:])) for row in rows}
    queued = [group for group in backlog if group.state in ("waiting", "delayed")]
    current_minute = int(now.timestamp()) // 60

    history = []
    for minute in range(current_minute - MINUTES_SHOWN + 1, current_minute + 1):
        work = reported.get(minute, _Work())
        if minute == current_minute:
            waiting = sum(group.jobs for group in queued)
        else:
            # The jobs that are still queued show the backlog of a minute in which no worker measured it.
            queued_since_then = sum(group.jobs for group in queued if group.minute <= minute)
            waiting = max(work.max_waiting, queued_since_then)
        start = datetime.fromtimestamp(60 * minute, UTC)
        history.append(
            Minute(at=start, completed=work.completed, failed=work.failed, variants=work.variants, waiting=waiting)
        )
    return history


def _select_work_by_minute(db: Database) -> Select[*tuple[Any, ...]]:
    """Selects each minute's number, followed by the fields of `_Work`."""
    by_worker = select(
        _REPORTS.minute,
        _growth(db, _REPORTS.completed).label("completed"),
        _growth(db, _REPORTS.failed).label("failed"),
        _growth(db, _REPORTS.variants).label("variants"),
        _REPORTS.waiting,
    ).subquery()
    return select(
        by_worker.c.minute,
        _sum_of_positive(by_worker.c.completed),
        _sum_of_positive(by_worker.c.failed),
        _sum_of_positive(by_worker.c.variants),
        func.max(by_worker.c.waiting),
    ).group_by(by_worker.c.minute)


def _growth(db: Database, total: ColumnElement[int]) -> ColumnElement[int]:
    """Returns by how much a worker's total has grown since its earlier rows."""
    earlier_total = func.max(total).over(partition_by=_REPORTS.id, order_by=_REPORTS.minute, rows=(None, -1))
    # A new worker began at 0. An old worker's first reports have expired, so its first row shows no growth.
    is_new_worker = _REPORTS.started_at > db.after(-KEEP_REPORTS_FOR)
    initial_total = case((is_new_worker, 0), else_=total)
    return total - func.coalesce(earlier_total, initial_total)


def _sum_of_positive(growth: ColumnElement[int]) -> ColumnElement[int]:
    # A growth is negative if the database's clock was set back, so that a later report has an earlier minute.
    return func.sum(case((growth > 0, growth), else_=0))

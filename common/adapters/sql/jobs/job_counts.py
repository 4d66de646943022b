"""Counts the jobs in each state, for the overview."""

from collections import Counter
from datetime import datetime

from sqlalchemy import func, select

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.jobs.backlog import JobGroup
from common.adapters.sql.jobs.states import HAS_FAILED
from common.domain.jobs.figures import FailureCount, JobCounts


async def count_failures(db: Database) -> list[FailureCount]:
    """Counts the failed jobs by their code, beginning with the most frequent code."""
    code = RENDITIONS.c.failure_code.label("code")
    jobs = func.count().label("jobs")
    images = func.count(RENDITIONS.c.image_id.distinct()).label("images")
    rows = await db.scan(select(code, jobs, images).where(HAS_FAILED).group_by(code).order_by(jobs.desc(), code))
    return [FailureCount(**row) for row in rows.mappings()]


def count_jobs(backlog: list[JobGroup], failures: list[FailureCount], now: datetime) -> JobCounts:
    jobs_by_state: Counter[str] = Counter()
    waiting_since = now
    for group in backlog:
        jobs_by_state[group.state] += group.jobs
        if group.state == "waiting":
            waiting_since = min(waiting_since, group.earliest)

    return JobCounts(
        waiting=jobs_by_state["waiting"],
        running=jobs_by_state["running"],
        delayed=jobs_by_state["delayed"],
        failed=sum(failure.jobs for failure in failures),
        oldest_wait_seconds=int((now - waiting_since).total_seconds()),
    )


def longest_delayed(backlog: list[JobGroup]) -> JobGroup | None:
    delayed = [group for group in backlog if group.state == "delayed"]
    return min(delayed, key=lambda group: group.delayed_since, default=None)

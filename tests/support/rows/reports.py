"""Builds workers' reports, and the figures of the overview."""

from datetime import UTC, datetime, timedelta

from common.domain.ids import uuid7
from common.domain.jobs.figures import Figures, JobCounts, Minute
from common.domain.jobs.report import Report

NOW = datetime(2026, 1, 1, 12, tzinfo=UTC)


def ago(seconds):
    return NOW - timedelta(seconds=seconds)


def a_report(**changes):
    worker = {
        "id": uuid7(),
        "host": "worker-1",
        "version": "1.12.0",
        "processes": 2,
        "is_sandboxed": True,
        "started_at": ago(600),
    }
    counts = dict.fromkeys(("number", "busy", "jobs_per_second", "completed", "failed", "variants", "waiting"), 0)
    return Report(**worker | counts | {"has_stopped": False} | changes)


def figures_of(reports=(), waiting=0, waited=0, delayed=0, **more):
    jobs = JobCounts(waiting=waiting, running=0, delayed=delayed, failed=0, oldest_wait_seconds=waited)
    minutes = [Minute(at=ago(60 * n), completed=0, failed=0, variants=0, waiting=0) for n in reversed(range(60))]
    return Figures(now=NOW, reports=dict(reports), jobs=jobs, failures=[], minutes=minutes, **more)

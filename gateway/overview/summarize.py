"""Decide which workers run, and say in one sentence whether they keep up."""

import math
from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Literal

from common.domain.jobs.figures import Figures
from common.domain.jobs.report import GONE_AFTER, REPORT_EVERY, Report
from common.domain.jobs.scaling import BACKLOG_SECONDS, CLEAR_WITHIN_SECONDS, IDLE_BELOW, Need, estimate_need

# Jobs are a backlog if one has waited BACKLOG_SECONDS, or if there are so many for each process.
BACKLOG_PER_PROCESS = 10
# `busy` needs two reports to show new work, so a shorter wait says nothing about idle workers.
STALLED_AFTER = 4 * REPORT_EVERY
LONG_DELAY = LONG_WAIT = timedelta(minutes=1)
# A large import needs hundreds of workers, and people paste commands. So one names at most this many, or twice the
# running ones.
MAX_ADVISED = 8

_DOCTOR = "Check the services with `image-processor doctor`, and read the log."
_DELAYED = f"`image-processor jobs list --state delayed` shows the jobs. {_DOCTOR}"
_UNLOCK = "End the program that holds the lock, such as a `sqlite3` shell with an open transaction."
# By whether everything runs in one process.
_START = {
    False: "Start one, as with `docker compose up -d worker`. If one runs, read its log.",
    True: "The worker is part of `image-processor serve` or `standalone`. Start that, or read its log if it runs.",
}
_ADD = {
    False: "The workers are busy. Add some, as with `WORKERS={}` in Compose's `.env`. Each needs a free core.",
    True: (
        "The server is busy. Raise WORKER_PROCESSES. Each process needs a free core, so the server may need more cores."
    ),
}


@dataclass(frozen=True, slots=True)
class Summary:
    """Says whether the workers keep up. `text` and `advice` are for people, and may change."""

    state: Literal["keeping-up", "busy", "stalled", "no-workers"]
    text: str
    advice: str | None


def running_workers(figures: Figures) -> dict[Report, datetime]:
    """Returns the last reports of the workers that have neither stopped nor gone silent."""
    return {
        each: at for each, at in figures.reports.items() if not each.has_stopped and abs(figures.now - at) < GONE_AFTER
    }


def workers_wanted(figures: Figures) -> int | None:
    """Returns how many workers are needed, or None if none reports."""
    return max(1, math.ceil(_need(figures).workers)) if running_workers(figures) else None


def _need(figures: Figures) -> Need:
    workers = running_workers(figures)
    return estimate_need(workers, figures.jobs.waiting + max((each.calls for each in workers), default=0))


def differences(figures: Figures) -> dict[Report, dict[str, str]]:
    """Returns the abilities of each running worker that another lacks."""
    workers = running_workers(figures)
    kinds = {each.abilities for each in workers if each.abilities}
    return {each: each.abilities_beyond(*kinds) for each in workers}


def summarize(figures: Figures, *, is_one_process: bool) -> Summary:
    """Says whether the workers keep up, in what they differ, and which are unfit."""
    summary = _summarize_jobs(figures, is_one_process=is_one_process)
    if _has_lasting_backlog(figures):
        summary = _with_shortage(summary, figures, is_one_process=is_one_process)
    if names := sorted({name for each in differences(figures).values() for name in each}):
        summary = replace(summary, text=f"{summary.text}; the workers differ in {', '.join(names)}")
    unfit = [each for each in running_workers(figures) if each.why_unfit]
    if not unfit:
        return summary
    hosts = [each.host for each in unfit if each.why_unfit == unfit[0].why_unfit]
    named = hosts[0] if len(hosts) == 1 else f"{hosts[0]} and {len(hosts) - 1:,} more"
    advice = f"Run `image-processor doctor` on {hosts[0]}, and read its log."
    return Summary(summary.state, f"{summary.text}; {named} {unfit[0].why_unfit}", advice)


def _summarize_jobs(figures: Figures, *, is_one_process: bool) -> Summary:
    """Tells busy workers from idle ones and from none, with advice that suits the installation."""
    jobs = figures.jobs
    workers = running_workers(figures)
    long_delay = _delay(figures, LONG_DELAY)
    also = f"; {long_delay}" if long_delay else ""
    if figures.is_locked:
        return Summary("stalled", f"No worker can report while the database is locked{also}", _UNLOCK)
    if not workers:
        return Summary("no-workers", f"No worker is running{also}", _START[is_one_process])
    processes = sum(each.processes for each in workers) or 1
    is_busy = _busy_share(workers) >= IDLE_BELOW
    is_idle = not is_busy and all(at - each.started_at >= 2 * REPORT_EVERY for each, at in workers.items())
    if is_idle and jobs.oldest_wait_seconds >= STALLED_AFTER.total_seconds():
        return Summary("stalled", f"{jobs.waiting:,} waiting, although the workers are mostly idle{also}", _DOCTOR)
    rate = sum(each.jobs_per_second for each in workers)
    if is_idle and not rate and (delay := _delay(figures, STALLED_AFTER)):
        return Summary("stalled", f"{delay}, and the workers are idle", _DELAYED)
    if jobs.oldest_wait_seconds < BACKLOG_SECONDS and jobs.waiting <= BACKLOG_PER_PROCESS * processes:
        return Summary("stalled", long_delay, _DELAYED) if long_delay else Summary("keeping-up", "Keeping up", None)
    if not is_busy:
        return Summary("busy", f"{jobs.waiting:,} waiting{also}", None)
    seconds = _seconds_to_clear(figures)
    forecast = "" if seconds is None else f", done in {_roughly(seconds)}"
    would_more_help = not _clears_soon(figures) and _need(figures).workers > len(workers)
    advice = _ADD[is_one_process].format(2 * len(workers)) if would_more_help else None
    return Summary("busy", f"{jobs.waiting:,} waiting{forecast}{also}", advice)


def _seconds_to_clear(figures: Figures) -> float | None:
    """Returns how long the waiting jobs will take, or None if no job has ended lately."""
    rate = sum(each.jobs_per_second for each in running_workers(figures))
    rate = rate or figures.minutes[-2].completed / 60  # slow jobs don't end every few seconds
    return figures.jobs.waiting / rate if rate else None


def _clears_soon(figures: Figures) -> bool:
    """Whether the waiting jobs will be done before a new worker could help."""
    seconds = _seconds_to_clear(figures)
    return seconds is not None and seconds < CLEAR_WITHIN_SECONDS


def _has_lasting_backlog(figures: Figures) -> bool:
    """Whether work has waited for a minute, and isn't nearly done.

    No render call waits that long, so their queue's age counts.
    """
    calls_since = min((each.calls_since for each in running_workers(figures) if each.calls_since), default=figures.now)
    have_jobs_waited = figures.jobs.oldest_wait_seconds >= LONG_WAIT.total_seconds()
    return figures.now - calls_since >= LONG_WAIT or (have_jobs_waited and not _clears_soon(figures))


def _with_shortage(summary: Summary, figures: Figures, *, is_one_process: bool) -> Summary:
    """Adds how many workers are needed, or on one server how many processes, if fewer run."""
    workers = running_workers(figures)
    need = _need(figures)
    if is_one_process:
        unit = "processes"
        running = sum(each.processes for each in workers)
        needed = math.ceil(need.processes)
    else:
        unit = "workers"
        running = len(workers)
        needed = math.ceil(need.workers)
    if needed <= running or _busy_share(workers) < IDLE_BELOW:
        return summary
    text = "New pictures are waiting" if summary.state == "keeping-up" else summary.text
    advice = _ADD[is_one_process].format(min(needed, max(MAX_ADVISED, 2 * running)))
    return Summary("busy", f"{text}; about {needed:,} {unit} are needed", advice)


def _busy_share(workers: Collection[Report]) -> float:
    return sum(each.busy * each.processes for each in workers) / (sum(each.processes for each in workers) or 1)


def _delay(figures: Figures, at_least: timedelta) -> str | None:
    """Describes the delayed jobs, if one has been delayed for so long."""
    if not figures.delayed_since or figures.now - figures.delayed_since < at_least:
        return None
    reason = f"({figures.delay_reason.removesuffix('.')})" if figures.delay_reason else "by errors"
    return f"{figures.jobs.delayed:,} delayed {reason}"


def _roughly(seconds: float) -> str:
    for unit, length in (("days", 86400), ("hours", 3600), ("minutes", 60)):
        if (count := round(seconds / length)) >= 2:
            return f"about {count:,} {unit}"
    return "about a minute" if seconds >= 45 else "less than a minute"

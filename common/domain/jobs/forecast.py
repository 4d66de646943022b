"""How much work a worker takes ahead, so that no render process waits for the store."""

from collections.abc import Sequence
from statistics import fmean


def pictures_per_process(fetch_seconds: float, render_seconds: float) -> float:
    """Returns how many pictures keep a process busy.

    They are the one that it renders, and those that it renders during one fetch.
    """
    return (fetch_seconds + render_seconds) / render_seconds if render_seconds else 1


def needs_job(processes: int, occupied: int, quick_seconds: Sequence[float], fetch_seconds: float) -> bool:
    """Whether a process would soon be idle without another job.

    `quick_seconds`: the other jobs' render times, oldest first.

    Nothing is claimed ahead for the `occupied` processes. A slow job occupies one. So does an image with waiting links,
    because a job that was claimed ahead would get the process between two of them. If no process is occupied, one job
    always waits.
    """
    free = processes - occupied
    if len(quick_seconds) < (free if occupied else free + 1):
        return True
    ahead = quick_seconds[free:] or quick_seconds
    return free > 0 and len(quick_seconds) < free * pictures_per_process(fetch_seconds, fmean(ahead))

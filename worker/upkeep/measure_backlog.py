"""Measure the whole system: how much waits, for how long, and how many workers it needs.

Every worker measures the same.
"""

import math

from common.domain.images.image import Priority
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.report import GONE_AFTER, Tally
from common.domain.jobs.scaling import estimate_need
from common.errors import Unavailable
from common.observability.telemetry import (
    BACKLOG,
    DISPATCH_LAG_SECONDS,
    OLDEST_SECONDS,
    QUEUE_DEPTH,
    UNDELIVERED_SECONDS,
    UNFINISHED,
    WORKERS_WANTED,
    log,
)
from common.ports import Ports

QUEUES = [*Priority, "dead"]


async def measure(ports: Ports, tally: Tally) -> int:
    """Sets the metrics once.

    If a service is unavailable, its metrics become NaN, so that nobody takes an old number for a new one.

    Returns how many more messages the queues have than there are unfinished images, or 0 if that isn't known.
    """
    unfinished = None
    try:
        backlog = await ports.health.backlog()
        render_calls = await ports.renders.waiting()
        await _measure_need(ports, tally, backlog.claimable, render_calls)
    except Unavailable as error:
        log.debug("backlog not measured", reason=error.reason)
        WORKERS_WANTED.set(0)
        UNDELIVERED_SECONDS.set(math.nan)
        DISPATCH_LAG_SECONDS.set(math.nan)
        for status in UNFINISHED:
            BACKLOG.labels(status).set(math.nan)
            OLDEST_SECONDS.labels(status).set(math.nan)
    else:
        counted = sum(backlog.images.values())
        tally.waiting = counted - backlog.images[ImageStatus.PROCESSING]
        # An old count lacks the newest jobs, whose messages would seem to have no job.
        unfinished = counted if backlog.is_exact else None
        DISPATCH_LAG_SECONDS.set(backlog.overdue_seconds)
        UNDELIVERED_SECONDS.set(backlog.undelivered_seconds)
        for status in UNFINISHED:
            BACKLOG.labels(status).set(backlog.images[status] + (render_calls if status is ImageStatus.QUEUED else 0))
            OLDEST_SECONDS.labels(status).set(backlog.oldest_seconds[status])
    try:
        depths = {} if ports.gauge is None else await ports.gauge.depths()
    except Unavailable as error:
        log.debug("queues not measured", reason=error.reason)
        depths = {}
    for queue in QUEUES:
        QUEUE_DEPTH.labels(queue).set(depths.get(queue, math.nan))
    return 0 if unfinished is None else max(0, sum(depths.get(queue, 0) for queue in Priority) - unfinished)


async def _measure_need(ports: Ports, tally: Tally, jobs: int, render_calls: int) -> None:
    """Sets the wanted workers.

    The waiting calls go into the next report, because the overview reads only the database.
    """
    workers = await ports.reports.live_reports(GONE_AFTER)
    # The calls include those that are being rendered.
    tally.calls = max(0, render_calls - sum(each.processes for each in workers))
    tally.calls_since = (tally.calls_since or await ports.upkeep.now()) if tally.calls else None
    WORKERS_WANTED.set(estimate_need(workers, jobs + tally.calls).workers)

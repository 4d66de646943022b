"""The operator's times and limits for a worker's jobs."""

from dataclasses import dataclass, field
from datetime import timedelta

from common.domain.jobs.job import RetryPolicy
from common.formats import Limits


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessPolicy:
    """The times and limits for processing a job.

    Attributes:
        lease: How long a claim holds, unless the worker renews it.
        stale_after: How long an image waits in the queue before its message may be lost.
        database_timeout: How long a worker waits for an unavailable database, to record that an outage ended its
            attempt. If it gives up, the job waits until its lease ends, and the attempt counts as a crash.
        limits: The renderer's limits. A remake frees no picture that it couldn't make again within them.
        render_seconds: The renderer's time limit, for the same purpose.
    """

    lease: timedelta
    retry: RetryPolicy
    stale_after: timedelta
    database_timeout: timedelta = timedelta(0)
    limits: Limits = field(default_factory=Limits)
    render_seconds: float = 30

"""Keeps a worker's claims valid while it works on them.

A claim holds for a limited time, its lease. If the worker dies, the lease ends, and another worker gets the job.
"""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from datetime import timedelta
from typing import TYPE_CHECKING
from uuid import UUID

from common.domain.jobs.job import Job
from common.errors import Unavailable
from common.observability.telemetry import LEASES_LOST, log

if TYPE_CHECKING:
    from common.adapters.sql.jobs.store import JobStore

RENEWALS_PER_LEASE = 3


@asynccontextmanager
async def renewing_leases(store: JobStore, jobs: Collection[Job], lease: timedelta) -> AsyncIterator[None]:
    """Renews the leases of these jobs during the block. The collection may change meanwhile.

    If a lease is lost, the block goes on, and the database refuses that job's result.
    """
    pause_seconds = lease.total_seconds() / RENEWALS_PER_LEASE
    task: asyncio.Task[None] | None = None

    def start_renewing() -> None:
        nonlocal task
        task = asyncio.create_task(_keep_renewing(store, jobs, lease, pause_seconds))

    # Most jobs end before the first renewal, and a timer costs less than a task.
    timer = asyncio.get_running_loop().call_later(pause_seconds, start_renewing)
    try:
        yield
    finally:
        timer.cancel()
        if task:
            task.cancel()
            await asyncio.wait([task])


async def _keep_renewing(store: JobStore, jobs: Collection[Job], lease: timedelta, pause_seconds: float) -> None:
    lost: set[UUID] = set()
    while True:
        held = [job for job in jobs if job.id not in lost]
        for job in held:
            try:
                if not await store.renew(job.id, job.fence, lease):
                    lost.add(job.id)
                    LEASES_LOST.inc()
                    log.warning("lease lost", attempt=job.rendition.attempts)
            except Unavailable as error:
                log.warning("lease not renewed", reason=error.reason)
        await asyncio.sleep(pause_seconds)

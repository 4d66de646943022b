"""Keeps a worker's claims valid while it works on them.

A claim holds for a limited time, its lease. If the worker dies, the lease ends, and another worker gets the job.
"""

import asyncio
from collections.abc import Collection
from contextlib import AbstractAsyncContextManager
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING
from uuid import UUID

from common.domain.jobs.job import Job
from common.errors import Unavailable
from common.observability.telemetry import LEASES_LOST, log
from worker.jobs.delayed import starting_after

if TYPE_CHECKING:
    from common.adapters.sql.jobs.store import JobStore

RENEWALS_PER_LEASE = 3


def renewing_leases(store: JobStore, jobs: Collection[Job], lease: timedelta) -> AbstractAsyncContextManager[None]:
    """Renews the leases of these jobs during the block. The collection may change meanwhile.

    If a lease is lost, the block goes on, and the database refuses that job's result.
    """
    pause_seconds = lease.total_seconds() / RENEWALS_PER_LEASE
    return starting_after(pause_seconds, partial(_keep_renewing, store, jobs, lease, pause_seconds))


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

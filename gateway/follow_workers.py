"""Lets a gateway send as many render calls at once as its workers can use."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context

from common.domain.jobs.report import GONE_AFTER, REPORT_EVERY
from common.errors import Unavailable
from common.ports import Ports


class WorkerFollower:
    """Tells the workers how many new pictures wait, and counts their render processes while some do."""

    def __init__(self, ports: Ports, on_processes: Callable[[int], None]) -> None:
        self._ports = ports
        self._on_processes = on_processes
        self._counting: asyncio.Task[None] | None = None
        self._due_at = 0.0

    def report_demand(self, count: int) -> None:
        self._ports.renders.report_queued(count)
        if count and (now := asyncio.get_running_loop().time()) >= self._due_at:
            self._due_at = now + REPORT_EVERY.total_seconds()
            self._counting = asyncio.create_task(self._count(), context=Context())

    async def _count(self) -> None:
        with suppress(Unavailable):
            live = await self._ports.reports.live_reports(GONE_AFTER)
            if processes := sum(each.processes for each in [each for each in live if not each.why_unfit] or live):
                self._on_processes(processes)

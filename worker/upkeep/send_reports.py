"""Report this worker's state every few seconds, for the overview.

The worker goes on whether or not a report arrives.
"""

import asyncio
import os
import socket
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import asdict
from datetime import datetime

from common.domain.ids import uuid7
from common.domain.jobs.report import REPORT_EVERY, Report, Tally
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.renderer import Renderer
from common.runtime.distribution import installed_version
from common.usecases.guard_database import sleep_or_stop
from worker.renders.render_slots import RenderSlots

# A report that hangs occupies a connection that jobs may need.
TIMEOUT_SECONDS = 3.0
LAST_REPORT_SECONDS = 1.0


class Reporter:
    """Sends one worker's reports."""

    def __init__(
        self, ports: Ports, renderer: Renderer, slots: RenderSlots, claim_ids: Callable[[], list[str]], tally: Tally
    ) -> None:
        self._tally = tally
        self._ports = ports
        self._renderer = renderer
        self._slots = slots
        self._claim_ids = claim_ids
        self.id = uuid7()
        self._number = 0
        self._is_failing = False
        self._started_at: datetime | None = None
        self.reaches_store: bool | None = None
        self.fault: str | None = None
        # The clock, the busy seconds and the ended jobs at each of the last reports.
        self._samples: deque[tuple[float, float, int]] = deque(maxlen=3)

    @asynccontextmanager
    async def reporting(self) -> AsyncIterator[None]:
        """Reports while the block runs, and then that the worker has stopped."""
        stopped = asyncio.Event()
        task = asyncio.create_task(self._run(stopped))
        try:
            yield
        finally:
            stopped.set()
            try:
                await asyncio.wait([task], timeout=LAST_REPORT_SECONDS)
            finally:
                while task.cancel():  # again, because closing a silent connection hangs too
                    await asyncio.wait([task], timeout=0.1)

    def record_check(self, fault: str | None, *, reaches_store: bool) -> None:
        self.fault = fault
        self.reaches_store = reaches_store

    async def _run(self, stopped: asyncio.Event) -> None:
        while not stopped.is_set():
            await self.send(has_stopped=False)
            await sleep_or_stop(stopped, REPORT_EVERY.total_seconds())
        await self.send(has_stopped=True)

    async def send(self, *, has_stopped: bool) -> None:
        """Sends a report now.

        Raises nothing.
        """
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                self._started_at = self._started_at or await self._ports.upkeep.now()
                await self._ports.reports.save_report(self._next_report(self._started_at, has_stopped=has_stopped))
            self._is_failing = False
        except Exception as error:  # noqa: BLE001 - no report is worth stopping a worker
            if not self._is_failing:
                log.warning("worker's report not stored", reason=getattr(error, "reason", repr(error)))
            self._is_failing = True

    def _next_report(self, started_at: datetime, *, has_stopped: bool) -> Report:
        tally = self._tally
        self._samples.append(
            (asyncio.get_running_loop().time(), self._slots.busy_seconds(), tally.completed + tally.failed)
        )
        seconds, busy_seconds, jobs = (
            last - first for first, last in zip(self._samples[0], self._samples[-1], strict=True)
        )
        counts = asdict(tally)
        tally.waiting = 0
        load, renders_per_second = self._slots.averages()
        self._number += 1
        return Report(
            id=self.id,
            number=self._number,
            host=socket.gethostname(),
            version=installed_version(),
            processes=self._slots.count,
            is_sandboxed=self._renderer.is_sandboxed,
            started_at=started_at,
            has_stopped=has_stopped,
            busy=min(1.0, round(busy_seconds / seconds / self._slots.count, 2)) if seconds else 0.0,
            jobs_per_second=jobs / seconds if seconds else 0.0,
            reaches_store=self.reaches_store,
            fault=self.fault,
            abilities=self._renderer.abilities(),
            pid=os.getpid(),
            claims=" ".join(self._claim_ids()),
            load=round(load, 4),
            renders_per_second=round(renders_per_second, 4),
            **counts,
        )

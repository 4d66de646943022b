"""Ask the database in one query which work is due, and wake the loops that do it.

Each loop is a task of its own, so a service that is unavailable delays only the work that needs it.
"""

import asyncio
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from common.domain.jobs.due_work import DueWork
from common.errors import Unavailable
from common.observability.telemetry import DISPATCHED, log

if TYPE_CHECKING:
    from common.adapters.sql.jobs.upkeep import Upkeep


class DueWatcher:
    def __init__(self, upkeep: Upkeep) -> None:
        self._upkeep = upkeep
        self._due: set[DueWork] = set()
        self._polled = asyncio.Event()
        self._is_stopping = False

    async def poll(self) -> None:
        try:
            self._due = await self._upkeep.due_work()
        except Unavailable as error:
            DISPATCHED.labels("unavailable").inc()
            log.warning("dispatching postponed", service=error.service, reason=error.reason)
        else:
            self._polled.set()
            self._polled.clear()

    def stop(self) -> None:
        self._is_stopping = True
        self._polled.set()

    async def wakeups(self, kind: DueWork) -> AsyncIterator[None]:
        """Yields after each poll that finds such work, until `stop`.

        A loop that is still busy skips that poll.
        """
        while not self._is_stopping:
            await self._polled.wait()
            if kind in self._due and not self._is_stopping:
                yield

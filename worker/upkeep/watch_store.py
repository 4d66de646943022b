"""Leave gateways' calls to other workers while only they reach the object store."""

import asyncio
from contextlib import suppress
from uuid import UUID

from common.domain.report import REPORT_EVERY
from common.errors import BlobNotFound, Unavailable
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.coalescer import Coalescer
from worker.upkeep.send_reports import TIMEOUT_SECONDS, Reporter

CHECK_SECONDS = CHECK_EVERY_SECONDS = 5.0
# Calls may have no worker until one that stands aside sees that its last peer has failed too.
TICK_SECONDS = 1.0
# No image has this key. `BlobStore.check` wouldn't do: it uses other connections than transfers, and can't be cancelled.
PROBE_KEY = str(UUID(int=0))


class StoreWatcher:
    """A WorkerHealth. Without a healthy peer, the worker goes on: some calls need no store, and the others should fail soon."""

    def __init__(self, ports: Ports, reporter: Reporter) -> None:
        self._ports, self._reporter = ports, reporter
        self._probes = Coalescer(self._probe, cancel_abandoned=True)
        self.stands_aside, self._due_at = False, 0.0

    async def run(self) -> None:
        """Checks until it is cancelled. An idle worker checks too, because its peers rely on its reports."""
        clock = asyncio.get_running_loop().time
        while True:
            await asyncio.sleep(TICK_SECONDS)
            if self.stands_aside or clock() >= self._due_at:
                self._due_at = clock() + CHECK_EVERY_SECONDS
                with self._probes.join(PROBE_KEY) as probe:
                    while not probe.done():
                        await asyncio.wait([probe], timeout=TICK_SECONDS)
                        await self._decide()

    async def should_release(self, error: Unavailable) -> bool:
        if error.service != "object store":
            return False
        self._due_at = 0
        # The fault may be one object's. Such a call would pass from worker to worker.
        if self._reporter.reaches_store is not False and await self._has_healthy_peer():
            await self._probes.run(PROBE_KEY)
        await self._decide()
        return self.stands_aside

    async def _probe(self, key: str) -> None:
        fault = None
        try:
            with suppress(BlobNotFound):
                await asyncio.wait_for(self._ports.blobs.head(Bucket.RAW, key, 1), CHECK_SECONDS)
        except Exception as error:  # noqa: BLE001 - no probe is worth stopping a worker
            fault = getattr(error, "reason", repr(error))
        before, self._reporter.reaches_store = self._reporter.reaches_store, fault is None
        if fault is not None and before is not False:
            log.warning("this worker can't reach the object store", reason=fault)
            # Before it reads its peers' reports, so that two workers don't stand aside for each other.
            await self._reporter.send(has_stopped=False)

    async def _decide(self) -> None:
        self.stands_aside = self._reporter.reaches_store is False and await self._has_healthy_peer()

    async def _has_healthy_peer(self) -> bool:
        with suppress(Unavailable, TimeoutError):
            async with asyncio.timeout(TIMEOUT_SECONDS):
                return await self._ports.reports.has_healthy_peer(self._reporter.id, 1.6 * REPORT_EVERY)
        return False

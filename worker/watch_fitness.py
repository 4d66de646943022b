"""Check that this worker can use the object store and its temporary folder.

If not, leave jobs and calls to workers that can.
"""

import asyncio
import shutil
import tempfile
from contextlib import suppress
from uuid import UUID

from common.domain.jobs.report import REPORT_EVERY
from common.errors import BlobNotFound, Full, Unavailable
from common.observability.telemetry import UNFIT, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.coalescer import Coalescer
from common.runtime.scratch import restore_scratch_folder
from common.usecases.guard_database import sleep_or_stop
from worker.jobs.fitness import Fitness
from worker.jobs.resume_jobs import Recovery
from worker.upkeep.send_reports import TIMEOUT_SECONDS, Reporter

CHECK_SECONDS = CHECK_EVERY_SECONDS = 5.0
# Calls may have no worker until one that defers to its peers sees that the last of them has failed too.
TICK_SECONDS = 1.0
# No image has this key. `BlobStore.check` wouldn't do: it uses other connections than transfers, and can't be
# cancelled.
PROBE_KEY = str(UUID(int=0))
# Space for a large photo and its result.
MIN_FREE_BYTES = 32 << 20
NO_STORE = "can't reach the object store"
NO_FOLDER = "can't write its temporary folder"
NO_WRITES = "can't write to the object store"


class FitnessWatcher:
    """A WorkerHealth.

    Without a fit peer, the worker goes on: the verdict may be wrong, and not all work needs what it lacks.

    `is_alone`: there are no peers, so any other report is of an earlier run.
    """

    def __init__(
        self, ports: Ports, reporter: Reporter, fitness: Fitness, recovery: Recovery, *, is_alone: bool
    ) -> None:
        self._ports = ports
        self._reporter = reporter
        self._fitness = fitness
        self._is_alone = is_alone
        self._probes = Coalescer(self._probe, cancel_abandoned=True)
        self._recovery = recovery
        self.has_decided = asyncio.Event()

    @property
    def defers_to_peers(self) -> bool:
        return self._fitness.defers_to_peers

    async def run(self) -> None:
        """Checks until it is cancelled.

        An idle worker checks too, because its peers rely on its reports.
        """
        while True:
            with self._probes.join(PROBE_KEY) as probe:
                while not probe.done():
                    await asyncio.wait([probe], timeout=TICK_SECONDS)
                    await self._decide()
            if not self._reporter.fault:
                await self._recovery.resume_after_outage(self._ports)
            await asyncio.sleep(TICK_SECONDS)
            if not self.defers_to_peers:
                await sleep_or_stop(self._fitness.met_outage, CHECK_EVERY_SECONDS - TICK_SECONDS)

    async def should_release(self, error: Unavailable) -> bool:
        # The fault may be one object's. Such a call would pass from worker to worker.
        self._fitness.record_outage()
        if not self._reporter.fault and await self._has_fit_peer():
            await self._probes.run(PROBE_KEY)
        await self._decide()
        return self.defers_to_peers

    async def _probe(self, key: str) -> None:
        reporter = self._reporter
        before = self._reporter.fault
        fault, reason = await self._find_fault(key)
        reporter.record_check(fault, reaches_store=fault != NO_STORE)
        self._fitness.record_check(is_unfit=fault is not None)
        UNFIT.set(fault is not None)
        if fault != before:
            (log.warning if fault else log.info)(f"this worker {fault or 'is fit again'}", reason=reason)
            # Before it reads its peers' reports, so that two workers don't defer to each other.
            await reporter.send(has_stopped=False)

    async def _find_fault(self, key: str) -> tuple[str | None, str]:
        """Returns the fault, if any, and its reason for the log."""
        blobs = self._ports.blobs
        fault = NO_STORE
        try:
            with suppress(BlobNotFound):
                await asyncio.wait_for(blobs.head(Bucket.RAW, key, 1), CHECK_SECONDS)
            fault = NO_FOLDER
            await asyncio.to_thread(_try_folder)
            # Only after a failure, because stores charge for writes, and may keep every version.
            if self._fitness.met_outage.is_set() or self._reporter.fault == NO_WRITES:
                self._fitness.forget_outage()
                fault, key = NO_WRITES, f"{self._reporter.id}/1"  # like a result's key, so the sweep removes a leftover
                await asyncio.wait_for(blobs.put(Bucket.PROCESSED, key, b"probe", "text/plain"), CHECK_SECONDS)
                with suppress(Unavailable):
                    await blobs.delete(Bucket.PROCESSED, key)
        except Exception as error:  # noqa: BLE001 - no probe is worth stopping a worker
            return fault, getattr(error, "reason", repr(error))
        return None, ""

    async def _decide(self) -> None:
        self._fitness.defer_to_peers(self._reporter.fault is not None and await self._has_fit_peer())
        self.has_decided.set()

    async def _has_fit_peer(self) -> bool:
        with suppress(Unavailable, TimeoutError):
            async with asyncio.timeout(TIMEOUT_SECONDS):
                live = [] if self._is_alone else await self._ports.reports.live_reports(1.6 * REPORT_EVERY)
                return any(
                    each.id != self._reporter.id and not each.fault and each.reaches_store is not False for each in live
                )
        return False


def _try_folder() -> None:
    restore_scratch_folder()
    with tempfile.TemporaryFile() as file:
        file.write(b"probe")
    usage = shutil.disk_usage(folder := tempfile.gettempdir())
    if usage.total and usage.free < MIN_FREE_BYTES:  # some file systems report no size at all
        raise Full(
            "disk of the worker", f"{folder} has {usage.free >> 20} MiB free, and needs {MIN_FREE_BYTES >> 20} MiB"
        )

"""A stand-in for the kubelet, which runs as many native workers as the Deployment has replicas."""

import signal
import time
from collections.abc import Callable

import aiohttp

from bench.autoscale.cluster import responds
from bench.autoscale.pod import Pod

# Assumed for scheduling, the container and Python's imports, on a node that has the image.
POD_START_SECONDS = 10


class Kubelet:
    def __init__(self, start_worker: Callable[[], Pod], http: aiohttp.ClientSession) -> None:
        self._start_worker = start_worker
        self._http = http
        self._start_times: list[float] = []
        self.workers: list[Pod] = []
        self.stopped_in_render = 0

    async def reconcile(self, replicas: int) -> int:
        """Starts or stops workers, and returns how many are ready.

        Call it about once a second.
        """
        while len(self.workers) + len(self._start_times) < replicas:
            self._start_times.append(time.monotonic() + POD_START_SECONDS)
        while len(self.workers) + len(self._start_times) > replicas:
            self._remove_one()
        while self._start_times and self._start_times[0] <= time.monotonic():
            del self._start_times[0]
            self.workers.append(self._start_worker())
        for worker in self.workers:
            if not worker.is_running():
                raise RuntimeError(f"a worker ended by itself:\n{worker.log.read_text()[-2000:]}")
            worker.has_been_ready = worker.has_been_ready or await responds(self._http, worker.probe_url)
        return sum(worker.has_been_ready for worker in self.workers)

    def _remove_one(self) -> None:
        """Removes a pending worker, or else a busy one, which is the worst choice that Kubernetes could make."""
        if self._start_times:
            self._start_times.pop()
            return
        worker = max(self.workers, key=Pod.is_rendering)
        self.workers.remove(worker)
        self.stopped_in_render += worker.is_rendering()
        worker.send(signal.SIGTERM)

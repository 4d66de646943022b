"""Workers under Kubernetes' autoscaler, on a simulated clock.

The slots, the reports and the measurement are the real ones.

The formula is that of Kubernetes' "Horizontal Pod Autoscaling", with the `behavior` of our manifest.
"""

import asyncio
import math
import random
from collections import deque
from pathlib import Path
from types import SimpleNamespace

import yaml

from common.adapters.sql.health import Backlog
from common.domain.jobs.job import Lane
from common.domain.jobs.report import Tally
from common.observability.telemetry import UNFINISHED, WORKERS_WANTED
from tests.support.rows.reports import NOW
from tests.support.virtual_time import now
from tests.support.worlds.fakes import FakeBlobStore
from worker.renders.render_slots import RenderSlots
from worker.upkeep.measure_backlog import measure
from worker.upkeep.send_reports import Reporter

MANIFEST = Path(__file__).parents[3] / "k8s/components/backlog-hpa/horizontal-pod-autoscaler.yaml"
MIN_REPLICAS = 2
TOLERANCE = 0.1
# Of a worker's measurements, Prometheus' scrapes and the autoscaler's decisions.
PERIOD_SECONDS = 15
POD_START_SECONDS = 15
DEADLINE_SECONDS = 20
SHED_COUNTS_SECONDS = 15


class Cluster:
    """A simulated cluster that scales its replicas.

    `replicas` has the time and the result of each decision, `refusals` their times, and `waits` each picture's seconds.
    """

    def __init__(self, seed, render_seconds, *, by_path):
        self.replicas = [(0, MIN_REPLICAS)]
        self.refusals = []
        self.waits = []
        self.store_fails_at = math.inf
        self._random = random.Random(seed)
        self._render_seconds = render_seconds
        self._by_path = by_path
        self._spec = yaml.safe_load(MANIFEST.read_text())["spec"]
        self._queue = deque()
        self._arrived = asyncio.Event()
        self._rendering = 0
        self._reports = {}
        self._pods = []
        self._tasks = []

    async def run(self, rate_at, seconds, *, is_poisson=False):
        """Sends `rate_at(second)` pictures a second."""
        self._began = now()
        self._scale(MIN_REPLICAS, start_seconds=0)
        self._start(self._autoscale())
        while self._time < seconds:
            await asyncio.sleep((self._random.expovariate(1) if is_poisson else 1) / rate_at(self._time))
            while self._by_path and self._queue and self._time - self._queue[0] > DEADLINE_SECONDS:
                self._queue.popleft()
                self.refusals.append(self._time)
            self._queue.append(self._time)
            self._arrived.set()
            self._arrived.clear()
        for task in self._tasks:
            task.cancel()
        assert not [
            each for each in await asyncio.gather(*self._tasks, return_exceptions=True) if isinstance(each, Exception)
        ]
        return self

    async def backlog(self):
        nothing = dict.fromkeys(UNFINISHED, 0)
        jobs = 0 if self._by_path else len(self._queue)
        return Backlog(images=nothing, oldest_seconds=nothing, overdue_seconds=0, claimable=jobs)

    async def waiting(self):
        shed = sum(self._time - at < SHED_COUNTS_SECONDS for at in self.refusals)
        return len(self._queue) + self._rendering + shed if self._by_path else 0

    async def save_report(self, report):
        self._reports[report.id] = report

    async def live_reports(self, within):
        return [each for each in self._reports.values() if not each.has_stopped]

    async def now(self):
        return NOW

    @property
    def _time(self):
        return now() - self._began

    def _start(self, work):
        self._tasks.append(asyncio.create_task(work))

    def _scale(self, count, start_seconds=POD_START_SECONDS):
        while len(self._pods) > count:
            self._pods.pop().is_stopping = True
        while len(self._pods) < count:
            self._pods.append(SimpleNamespace(is_stopping=False, exported=0, scraped=0))
            self._start(self._work(self._pods[-1], start_seconds))

    async def _work(self, pod, start_seconds):
        await asyncio.sleep(start_seconds)
        ports = SimpleNamespace(upkeep=self, health=self, renders=self, reports=self, blobs=FakeBlobStore(), gauge=None)
        slots = RenderSlots(1)
        tally = Tally()
        self._start(self._measure(pod, ports, tally))
        self._start(self._scrape(pod))
        async with Reporter(ports, SimpleNamespace(is_sandboxed=True, abilities=str), slots, list, tally).reporting():
            while not pod.is_stopping:
                if not self._queue or self._time >= self.store_fails_at:
                    await self._arrived.wait()
                    continue
                self.waits.append(self._time - self._queue.popleft())
                self._rendering += 1
                async with slots.slot(Lane("shop")):
                    await asyncio.sleep(self._render_seconds)
                self._rendering -= 1

    async def _measure(self, pod, ports, tally):
        while not pod.is_stopping:
            await measure(ports, tally)
            pod.exported = WORKERS_WANTED.collect()[0].samples[0].value
            await asyncio.sleep(PERIOD_SECONDS * self._random.uniform(0.5, 1.5))

    async def _scrape(self, pod):
        await asyncio.sleep(self._random.uniform(0, PERIOD_SECONDS))
        while not pod.is_stopping:
            pod.scraped = pod.exported
            await asyncio.sleep(PERIOD_SECONDS)

    async def _autoscale(self):
        up = self._spec["behavior"]["scaleUp"]
        down = self._spec["behavior"]["scaleDown"]
        advised = deque(maxlen=down["stabilizationWindowSeconds"] // PERIOD_SECONDS)
        await asyncio.sleep(self._random.uniform(0, PERIOD_SECONDS))
        while True:
            current = len(self._pods)
            wanted = max(pod.scraped for pod in self._pods)
            advised.append(current if abs(wanted / current - 1) <= TOLERANCE else math.ceil(wanted))
            if advised[-1] > current:
                count = min(advised[-1], max(self._bounds(up, 1)), self._spec["maxReplicas"])
            else:
                count = min(current, max(*advised, min(self._bounds(down, -1)), MIN_REPLICAS))
            self._scale(count)
            self.replicas.append((self._time, count))
            await asyncio.sleep(PERIOD_SECONDS)

    def _bounds(self, rules, sign):
        for policy in rules["policies"]:
            _, before = self.replicas[-policy["periodSeconds"] // PERIOD_SECONDS :][0]
            yield before + sign * (
                policy["value"] if policy["type"] == "Pods" else math.ceil(before * policy["value"] / 100)
            )

"""Two gateways that share their ports, with an origin and a worker that stand still until the test lets them go on.

Each step returns when the service has done all that it can. So the test alone decides the order, however busy the
machine is.
"""

import asyncio
import inspect
import time
from contextlib import AsyncExitStack, asynccontextmanager
from copy import copy
from dataclasses import dataclass, field, replace
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import patch

import httpx
import structlog
from starlette.datastructures import State

from common.adapters.memory import MemoryRenderCalls
from common.adapters.rate_limiter import WindowRateLimiter
from common.domain.jobs.job import RetryPolicy
from common.domain.jobs.message import JobMessage
from common.domain.jobs.report import Tally
from common.errors import OriginFailed
from gateway.sources import find_image, recent_failures, records
from gateway.state import Gateway
from tests.support.api.gateway import ALICE
from tests.support.by_path.origins import FakeOrigin
from tests.support.by_path.sources import NEW, OLD, TellingRenderer, made, shop, signed
from tests.support.files.pictures import photo_jpeg
from tests.support.worlds.job_runner import new_claimer, process_job
from worker.jobs.policy import ProcessPolicy
from worker.renders.render_slots import RenderSlots
from worker.renders.serve_call import RequestRenderer

# What the origin may have at a path, by name.
FILES = {"old": OLD, "new": NEW, "third": photo_jpeg(56, 42), "fourth": photo_jpeg(52, 36)}
GONE = "gone"
FAILING = "failing"
# Longer than a gateway keeps a path's image in memory. Only that memory sees this time pass.
STEP_SECONDS = 6
# Longer than any test.
LONG_SECONDS = 3600
# More turns of the event loop than any task needs to come to its next call of a store.
TURNS = 60
_NAMES = {made(content, "resize:32|quality:80"): name for name, content in FILES.items()}
_POLICY = ProcessPolicy(lease=timedelta(minutes=10), retry=RetryPolicy(), stale_after=timedelta(minutes=10))


@dataclass(eq=False)
class HeldFetch:
    """A fetch that waits until the test lets it end.

    `saw`: what the origin had when it was asked.

    `began` and `ended` are numbers of steps.
    """

    saw: str
    request_id: str
    began: int
    ended: int | None = None
    may_end: asyncio.Event = field(default_factory=asyncio.Event)


class HeldOrigin(FakeOrigin):
    """Reads its file when it is asked, and responds when it is told to.

    All paths have the same file.
    """

    def __init__(self):
        super().__init__()
        self.has = "old"
        self.step = 0
        self.fetches: list[HeldFetch] = []

    @asynccontextmanager
    async def open(self, path, validator="", target=""):
        fetch = HeldFetch(self.has, structlog.contextvars.get_contextvars()["request_id"], self.step)
        self.fetches.append(fetch)
        await fetch.may_end.wait()
        if fetch.saw == FAILING:
            raise OriginFailed("the test has turned it off")
        async with FakeOrigin({} if fetch.saw == GONE else {path: FILES[fetch.saw]}).open(path, validator) as file:
            yield file


class _Activity:
    """Knows the work that goes on outside the event loop: in a database, or in a thread."""

    def __init__(self):
        self._running: set[asyncio.Future[object]] = set()
        self._turns = 0

    def watch(self, future):
        self._running.add(future)
        self._turns = 0
        future.add_done_callback(self._running.discard)
        return future

    async def until_idle(self):
        self._turns = 0
        while self._turns < TURNS:
            if self._running:
                await asyncio.wait(self._running)
                self._turns = 0
            self._turns += 1
            await asyncio.sleep(0)


class _WatchedStore:
    def __init__(self, store, activity):
        self._store = store
        self._activity = activity

    def __getattr__(self, name):
        member = getattr(self._store, name)

        async def call(*arguments, **named):
            ended = self._activity.watch(asyncio.get_running_loop().create_future())
            try:
                return await member(*arguments, **named)
            finally:
                ended.set_result(None)

        return call if inspect.iscoroutinefunction(member) else member


def outcome(request):
    """Returns the name of the file that a finished request shows, or GONE, or else its status."""
    assert request.done(), "the request still waits"
    response = request.result()
    if response.status_code == 200:
        return _NAMES[response.text]
    return GONE if response.status_code == 404 else response.status_code


class HeldService:
    """One path of the source `shop`.

    `replacements`: the jobs that wait for the worker. `gateway` is always 0 or 1.
    """

    def __init__(self, world, stores):
        self.name = "cat.jpg"
        self.origin = HeldOrigin()
        self.activity = _Activity()
        self.replacements: list[JobMessage] = []
        self.requests: list[asyncio.Task[httpx.Response]] = []
        self.clients: list[httpx.AsyncClient] = []
        self.ports = replace(
            world.ports,
            **{name: _WatchedStore(store, self.activity) for name, store in stores.ports.items()},
            queue=SimpleNamespace(publish=self._hold),
            renders=MemoryRenderCalls(),
            origins={"shop": self.origin},
            budgets={"shop": WindowRateLimiter(10**9, 60)},
        )

    @property
    def held(self):
        return [each for each in self.origin.fetches if each.ended is None]

    async def request(self, gateway=0, version="", *, is_signed=False):
        """Returns the request's task, which may still wait."""
        url = f"/s/shop/{self.name}?w=32" + (f"&v={version}" if version else "")
        async with self._step():
            self.requests.append(asyncio.create_task(self.clients[gateway].get(signed(url) if is_signed else url)))
        return self.requests[-1]

    async def begin(self, gateway=0, version=""):
        """Sends a request that must ask the origin.

        Returns it with its fetch.
        """
        count = len(self.origin.fetches)
        request = await self.request(gateway, version)
        assert len(self.origin.fetches) == count + 1, "the request has no fetch of its own"
        return request, self.origin.fetches[-1]

    async def end(self, fetch):
        async with self._step():
            fetch.ended = self.origin.step
            fetch.may_end.set()

    async def work(self, number=0):
        async with self._step():
            await process_job(self.ports, TellingRenderer(), _POLICY, self.replacements.pop(number), new_claimer(1))

    async def finish(self, *, leaving=()):
        """Ends all other fetches and all replacements, the oldest first."""
        for _ in range(100):
            if self.replacements:
                await self.work()
            elif held := [each for each in self.held if each not in leaving]:
                await self.end(held[0])
            else:
                return
        raise AssertionError("the service doesn't stop asking the origin")

    async def get(self, gateway=0, version="", *, leaving=()):
        """Returns the outcome of a request for which nothing else is held."""
        request = await self.request(gateway, version)
        await self.finish(leaving=leaving)
        return outcome(request)

    async def holder(self):
        return await self.ports.keys.by_key("alice", f"shop/{self.name}")

    async def purge(self, gateway=0):
        await self._change(gateway, "POST", "purges", {"key": f"shop/{self.name}"})

    async def delete(self, gateway=0):
        await self._change(gateway, "DELETE", f"images/{(await self.holder()).id}")

    async def pin(self, gateway=0):
        await self._change(gateway, "PATCH", f"images/{(await self.holder()).id}", {"tags": ["cat"]})

    async def _change(self, gateway, method, path, body=None):
        async with self._step():
            response = await self.clients[gateway].request(method, f"/api/v1/{path}", json=body, headers=ALICE)
            assert response.is_success, response.text

    async def _hold(self, message, priority):
        # Without a queue's name, the message makes the worker claim this very job.
        self.replacements.append(JobMessage(job_id=message.job_id, request_id=message.request_id))

    @asynccontextmanager
    async def _step(self):
        self.origin.step += 1
        yield
        await self.activity.until_idle()


def _patches(service):
    loop = asyncio.get_running_loop()
    in_thread = loop.run_in_executor
    clock = SimpleNamespace(monotonic=lambda: service.origin.step * STEP_SECONDS, time=time.time)
    return [
        patch.object(loop, "run_in_executor", lambda *arguments: service.activity.watch(in_thread(*arguments))),
        patch.object(records, "time", clock),
        patch.object(find_image, "REVALIDATION_SECONDS", LONG_SECONDS),
        patch.object(recent_failures, "FAILURE_SECONDS", LONG_SECONDS),
        patch.object(recent_failures, "MISSING_SECONDS", LONG_SECONDS),
    ]


@asynccontextmanager
async def held_service(stores=None, max_age=LONG_SECONDS):
    """Without `stores`, it runs on fakes."""
    async with shop(max_age=max_age) as world, AsyncExitStack() as stack:
        service = HeldService(world, stores or world.images)
        for each in _patches(service):
            stack.enter_context(each)
        renderer = RequestRenderer(service.ports, world.renderer, RenderSlots(1), world.marks, Tally())
        serving = asyncio.create_task(service.ports.renders.serve(renderer.render, 1, stop := asyncio.Event()))
        stack.push_async_callback(asyncio.wait, [serving])
        stack.callback(stop.set)
        for _ in range(2):
            app, gateway = copy(world.app), Gateway(world.settings, service.ports)
            app.state = State({"gateway": gateway, "dependencies": world.app.state.dependencies})
            client = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://gateway", trust_env=False)
            service.clients.append(await stack.enter_async_context(client))
            stack.push_async_callback(gateway.sources.flush)
        stack.push_async_callback(service.finish)
        yield service

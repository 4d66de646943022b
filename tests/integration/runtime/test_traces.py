"""A picture's life is one trace: from the request through the queue to the completed row, whoever sends its message."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest

from cli.one_process.settings import standalone_settings
from common.config.settings import Settings, load
from common.domain.accounts.principal import Principal
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage
from common.errors import Unavailable
from common.ports import Ports
from common.wiring import open_ports
from gateway.app import create_app
from gateway.uploads import store_upload
from tests.e2e.conftest import own_services
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import eventually
from tests.support.servers.databases import sqlite_database
from tests.support.spans import Recorder, Tree, recorded, tree
from tests.support.worlds.fakes import FakeTokenVerifier
from worker.app import open_renderer, run_worker

pytestmark = pytest.mark.slow

PICTURE = photo_jpeg(1000, 750)
PROCESS: Tree = {"claim": {}, "fetch": {}, "render": {}, "put": {}, "complete": {}}
PUBLISHED: Tree = {"process": PROCESS}
CLIENTS_TRACE = "0af7651916cd43dd8448eb211c80319c"
CLIENTS_SPAN = "b7ad6b7169203331"


@pytest.fixture(params=["embedded", "services"])
def running(request: pytest.FixtureRequest, settings: Settings, tmp_path: Path) -> Iterator[Settings]:
    often: dict[str, Any] = {"dispatch_interval_seconds": 0.1, "worker_processes": 1, "rate_limit": "off"}
    if request.param == "embedded":
        sqlite_database(tmp_path)
        yield standalone_settings(data=tmp_path).model_copy(update=often)
        return
    with own_services(settings) as addresses:
        yield load(**often, **{name.lower(): url for name, url in addresses.items()})


@asynccontextmanager
async def service(settings: Settings, *, queue_is_unavailable_for: int = 0) -> AsyncIterator[httpx.AsyncClient]:
    """A gateway and a worker in this process.

    The queue is unavailable for the given number of messages.
    """
    async with open_ports(settings) as opened, open_renderer(settings) as renderer:
        caller = Principal(subject="alice")
        ports = replace(
            opened,
            tokens=FakeTokenVerifier({"token": caller}),
            queue=UnavailableAtFirst(opened, queue_is_unavailable_for),
        )
        stop = asyncio.Event()
        working = asyncio.create_task(run_worker(settings, ports, renderer, stop, with_health=False))
        transport = httpx.ASGITransport(create_app(settings, ports))
        try:
            async with httpx.AsyncClient(
                transport=transport, base_url="http://localhost", headers={"Authorization": "Bearer token"}, timeout=60
            ) as http:
                yield http
        finally:
            stop.set()
            await working


class UnavailableAtFirst:
    def __init__(self, ports: Ports, messages: int) -> None:
        self._queue = ports.queue
        self._left = messages

    async def publish(self, job: JobMessage, priority: Priority) -> None:
        self._left -= 1
        if self._left >= 0:
            raise Unavailable("queue", "not there yet")
        await self._queue.publish(job, priority)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._queue, name)


async def upload_and_wait(http: httpx.AsyncClient, recorder: Recorder, **headers: str) -> None:
    response = await http.post("/api/v1/images", files={"image": ("cat.jpg", PICTURE)}, headers=headers)
    assert response.status_code == 202, response.text
    final = await http.get(response.headers["Location"], headers={"Prefer": "wait=30"})
    assert final.json()["status"] == "completed", final.text

    async def is_over() -> bool:
        return any(span.name == "process" for span in recorder.spans())

    await eventually(is_over, "the worker's span to end")


async def test_one_tree_from_the_upload_to_the_result(running: Settings) -> None:
    with recorded() as recorder:
        async with service(running) as http:
            await upload_and_wait(http, recorder)

    spans = recorder.of("POST /api/v1/images")
    assert tree(spans) == {"POST /api/v1/images": {"store original": {}, "commit row": {}, "publish": PUBLISHED}}
    # and what is within another is so in time as well
    times = {span.name: (span.since, span.until) for span in spans}
    assert times["process"][0] <= times["render"][0] <= times["render"][1] <= times["process"][1]
    assert times["publish"][0] <= times["process"][0]


async def test_what_the_dispatcher_sends_goes_on_with_the_trace(
    running: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given
    monkeypatch.setattr(store_upload, "FIRST_DISPATCH", timedelta(seconds=0.2))

    # when
    with recorded() as recorder:
        async with service(running, queue_is_unavailable_for=1) as http:
            await upload_and_wait(http, recorder)

    # then
    assert tree(recorder.of("POST /api/v1/images")) == {
        "POST /api/v1/images": {
            "store original": {},
            "commit row": {},
            "publish": {},
            "dispatch": {"publish": PUBLISHED},
        }
    }


@pytest.mark.parametrize("running", ["services"], indirect=True)
async def test_a_clients_trace_goes_on(running: Settings) -> None:
    with recorded() as recorder:
        async with service(running) as http:
            await upload_and_wait(http, recorder, traceparent=f"00-{CLIENTS_TRACE}-{CLIENTS_SPAN}-01")

    spans = recorder.of("POST /api/v1/images")
    assert {span.trace for span in spans} == {CLIENTS_TRACE}
    assert {span.name: span.parent for span in spans}["POST /api/v1/images"] == CLIENTS_SPAN
    assert "complete" in {span.name for span in spans}

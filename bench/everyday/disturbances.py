"""Things that happen beside a scenario's traffic.

Their own requests aren't judged.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Coroutine, Iterator
from contextlib import asynccontextmanager
from dataclasses import replace
from itertools import count
from typing import Any
from uuid import uuid4

from bench.everyday.pictures import send_patiently
from bench.everyday.sites import STALLED, Site
from bench.everyday.uploads import client_of, store_originals
from bench.running import Running
from bench.spike.clients import Request, at_moments, at_random, kept_connection, send
from bench.spike.requests import get, uploads
from common.resources import IMAGES
from tests.support.files.pictures import coloured_pdf
from tests.support.servers.sockets import Server

# A disturbance ends with its scenario, and at the latest after this time.
MAX_SECONDS = 60
# How long a disturbance lasts before the judged traffic begins.
LEAD_SECONDS = 2
STALLED_PER_SECOND = 30
VISIT_EVERY_SECONDS = 3
LEAVE_AFTER_SECONDS = 1
RESTART_AFTER_SECONDS = 3
WAITING_PDFS = 24
IMPORTED_IMAGES = 30
IMPORT_RENDER_MS = 3000
BUSY_CONNECTIONS = 16


@asynccontextmanager
async def leaving_visitors(site: Site, pictures: Iterator[Request]) -> AsyncIterator[None]:
    moments = [float(second) for second in range(1, MAX_SECONDS, VISIT_EVERY_SECONDS)]
    async with _meanwhile(
        at_moments(moments, time.monotonic(), lambda: send(site.port, next(pictures), LEAVE_AFTER_SECONDS))
    ):
        yield


@asynccontextmanager
async def stalled_origin(site: Site) -> AsyncIterator[None]:
    """Visitors ask the owner's other source for pictures.

    Its origin accepts connections, and never responds.
    """

    async def stall(reader: asyncio.StreamReader, _: asyncio.StreamWriter) -> None:
        await reader.read()

    paths = (get(f"/s/{STALLED}/{uuid4()}.jpg?w=64") for _ in count())
    async with (
        Server(stall, site.origin_port),
        _meanwhile(at_random(site.port, paths, STALLED_PER_SECOND, time.monotonic(), MAX_SECONDS)),
    ):
        await asyncio.sleep(LEAD_SECONDS)
        yield


@asynccontextmanager
async def worker_restart(site: Site) -> AsyncIterator[None]:
    async def restart(stack: Running) -> None:
        await asyncio.sleep(RESTART_AFTER_SECONDS)
        await asyncio.to_thread(stack.workers[-1].stop)
        await asyncio.to_thread(stack.start_worker)

    async with asyncio.TaskGroup() as group:
        group.create_task(restart(_stack_of(site)))
        yield


@asynccontextmanager
async def pdfs_without_worker(site: Site) -> AsyncIterator[None]:
    """A PDF's upload waits for a worker to measure it."""
    stack = _stack_of(site)
    pdfs = uploads(site.api_key, coloured_pdf("red"))
    await asyncio.to_thread(stack.workers[-1].stop)
    async with _meanwhile(at_moments([0] * WAITING_PDFS, time.monotonic(), lambda: send_patiently(site, next(pdfs)))):
        await asyncio.sleep(LEAD_SECONDS)
        yield
    await asyncio.to_thread(stack.start_worker)


@asynccontextmanager
async def waiting_import(site: Site) -> AsyncIterator[None]:
    """The owner's slow uploads wait for the worker.

    They are deleted afterwards, or they would delay the next scenario.
    """
    image_ids = await store_originals(site, IMPORTED_IMAGES, f"costly:{IMPORT_RENDER_MS}")
    yield
    async with client_of(site) as http:
        for image_id in image_ids:
            (await http.delete(f"{IMAGES}/{image_id}")).raise_for_status()
    await asyncio.sleep(IMPORT_RENDER_MS / 1000)


@asynccontextmanager
async def busy_connections(site: Site, request: Request) -> AsyncIterator[None]:
    began = time.monotonic()

    async def keep_asking() -> None:
        async with kept_connection(site.port) as send_next:
            while time.monotonic() < began + MAX_SECONDS:
                if not (reply := await send_next(request)).served:
                    raise RuntimeError(f"{site.folder.name}: a busy connection got {reply.status}")

    async with _meanwhile(at_moments([0] * BUSY_CONNECTIONS, began, keep_asking)):
        await asyncio.sleep(LEAD_SECONDS)
        yield


@asynccontextmanager
async def new_gateway(site: Site) -> AsyncIterator[Site]:
    """Yields the site behind a further gateway, which remembers no picture."""
    gateway = await asyncio.to_thread(_stack_of(site).start_gateway)
    yield replace(site, url=gateway.url)
    await asyncio.to_thread(gateway.stop)


def _stack_of(site: Site) -> Running:
    if site.stack is None:
        raise ValueError("only the full stack has programs that start and stop separately")
    return site.stack


@asynccontextmanager
async def _meanwhile(traffic: Coroutine[Any, Any, object]) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as group:
        task = group.create_task(traffic)
        yield
        task.cancel()

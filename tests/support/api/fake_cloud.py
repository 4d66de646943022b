"""A source that speaks Cloudinary's API, on fakes.

Its pictures are really rendered, in this process.
"""

import asyncio
import hashlib
import itertools
import time
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from io import BytesIO
from pathlib import Path

import pytest
from PIL import Image

from common.adapters.rate_limiter import WindowRateLimiter
from common.domain.jobs.job import RetryPolicy
from common.domain.jobs.message import decode
from common.domain.jobs.report import Tally
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.usecases.fetch_file import MarkFiles
from common.wiring.sources import open_budgets
from gateway.cloudinary import upload_picture
from tests.support.api.gateway import running
from tests.support.files.pictures import png
from tests.support.imaging.rendering import LIMITS, is_near
from tests.support.worlds.fakes import FakeRenderer
from tests.support.worlds.job_runner import new_claimer, process_job
from worker.imaging.pdf.pages import measure_page
from worker.imaging.rendering import Files, render
from worker.jobs.policy import ProcessPolicy
from worker.renders.render_slots import RenderSlots
from worker.renders.serve_call import RequestRenderer

KEY = "123456789012345"
SECRET = "Zq3-hunter2_0123456789abcde"
API = "/cloudinary/v1_1/demo"
LOGIN = KEY, SECRET
RED, BLUE = (png(Image.new("RGB", (60, 40), colour)) for colour in ("red", "blue"))


def signed(fields, *, algorithm="sha1", escapes=True, secret=SECRET):
    """Returns the fields with what an SDK adds to them."""
    fields = {"timestamp": str(int(time.time()))} | fields
    pairs = [f"{name}={value}" for name, value in sorted(fields.items())]
    text = "&".join(pair.replace("&", "%26") if escapes else pair for pair in pairs)
    return fields | {"api_key": KEY, "signature": hashlib.new(algorithm, (text + secret).encode()).hexdigest()}


def refusal(response):
    """Returns the status and the message of an error in Cloudinary's shape."""
    assert list(response.json()) == ["error"], response.text
    assert SECRET not in response.text
    return response.status_code, response.json()["error"]["message"]


def _read(file):
    return file if isinstance(file, bytes) else file.read_bytes()


class _Renderer(FakeRenderer):
    async def render(self, source, target, processing, owner, marks=(), shared=None, *, options=DEFAULT_OPTIONS):
        written = BytesIO()
        rendered = render(
            Files(BytesIO(_read(source)), written, None, [BytesIO(_read(each)) for each in marks]),
            processing.canonical,
            LIMITS,
            RenderOptions(optimizations=options.optimizations),
        )
        if isinstance(target, Path):
            target.write_bytes(written.getvalue())
        else:
            target.content = written.getvalue()
        return rendered

    async def measure(self, source, owner, cpu_seconds, page=1, original_size=None):
        return measure_page(_read(source), page)


class Shop:
    """A gateway on fakes, with a source that takes Cloudinary's calls.

    `world`: the gateway.

    The source `shop` belongs to alice, and has the cloud `demo` and the preset `visitors`.
    """

    def __init__(self, world):
        self.world = world
        self.http = world.http
        self.gateway = world.app.state.gateway

    async def post(self, fields, content=RED, name="red.png", path="image/upload", **how):
        return await self.http.post(f"{API}/{path}", data=fields, files={"file": (name, content)}, **how)

    async def upload(self, content=RED, name="red.png", **fields):
        response = await self.post(signed(fields), content, name)
        assert response.status_code == 200, response.text
        return response.json()

    async def call(self, action, **fields):
        return await self.http.post(f"{API}/image/{action}", data=signed(fields))

    async def shown(self, url):
        response = await self.http.get(url.removeprefix(self.world.settings.base_url))
        assert response.status_code == 200, response.text
        return Image.open(BytesIO(response.content))

    async def colour(self, url):
        pixel = (await self.shown(url)).convert("RGB").getpixel((0, 0))
        return "red" if is_near(pixel, (255, 0, 0)) else "blue" if is_near(pixel, (0, 0, 255)) else pixel

    async def images(self, query=""):
        return (await self.world.get(f"/api/v1/images{query}")).json()["items"]


async def _work(world):
    policy = ProcessPolicy(lease=timedelta(minutes=1), retry=RetryPolicy(), stale_after=timedelta(minutes=10))
    async for delivery in world.queue.deliveries(1):
        job = decode(delivery.body, delivery.request_id, delivery.priority)
        await process_job(world.ports, _Renderer(), policy, job, new_claimer(1))
        await delivery.ack()


@asynccontextmanager
async def cloud(settings=None, beside=None, ports=None, **fields):
    """Runs a gateway with the source `shop`.

    `fields`: of the source.

    `beside`: further sources. `ports`: those that replace the fakes' own.
    """
    own = {
        "owner": "alice",
        "public": True,
        "cloudinary_url": f"cloudinary://{KEY}:{SECRET}@demo",
        "upload_presets": ["visitors"],
    }
    async with running(sources={"shop": own | fields, **(beside or {})}, **(settings or {})) as world:
        world.ports = replace(
            world.ports, budgets=open_budgets(world.ports.sources.all(), WindowRateLimiter), **(ports or {})
        )
        world.app.state.gateway = type(world.app.state.gateway)(world.settings, world.ports)
        requests = RequestRenderer(world.ports, _Renderer(), RenderSlots(1), MarkFiles(), Tally())
        shop = Shop(world)
        shop.worker = asyncio.create_task(_work(world))
        tasks = [shop.worker, asyncio.create_task(world.ports.renders.serve(requests.render, 1, asyncio.Event()))]
        try:
            yield shop
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)


A, B = (f"/cloudinary/demo/image/upload/{name}.png" for name in "ab")


SVG = b'<svg xmlns="http://www.w3.org/2000/svg" width="8" height="8"><rect width="8" height="8" fill="red"/></svg>'


@pytest.fixture
def same_second(monkeypatch):
    """Spares an overwrite its wait for the next second."""
    seconds = itertools.count()
    monkeypatch.setattr(upload_picture, "version_of", lambda _: next(seconds))

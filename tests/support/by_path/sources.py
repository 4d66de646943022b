"""A gateway with the source `shop`, whose origin and worker are in memory."""

import asyncio
import hashlib
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta

from prometheus_client import REGISTRY

from common.adapters.rate_limiter import WindowRateLimiter
from common.config.settings import DEVELOPMENT_LINK_KEY
from common.domain.delivery.link import signature_of
from common.domain.images.rendition import FailureCode
from common.domain.jobs.job import RetryPolicy
from common.domain.jobs.message import decode
from common.domain.jobs.report import Tally
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.errors import PictureRefused
from common.usecases.fetch_file import MarkFiles
from gateway.state import Gateway
from tests.support.api.gateway import ALICE, running
from tests.support.by_path.origins import FakeOrigin
from tests.support.files.pictures import photo_jpeg
from tests.support.worlds.fakes import FakeRenderer
from tests.support.worlds.job_runner import new_claimer, process_job
from worker.jobs.policy import ProcessPolicy
from worker.renders.render_slots import RenderSlots
from worker.renders.serve_call import RequestRenderer

KEY = bytes.fromhex(DEVELOPMENT_LINK_KEY)
OLD = photo_jpeg(64, 48)
NEW = photo_jpeg(60, 40)
DAMAGED = photo_jpeg(50, 30)
CAT = "/s/shop/cat.jpg"


def made(original, processing):
    return f"{hashlib.sha256(original).hexdigest()[:8]} {processing}"


class TellingRenderer(FakeRenderer):
    async def render(self, source, target, processing, owner, marks=(), shared=None, *, options=DEFAULT_OPTIONS):
        source = source if isinstance(source, bytes) else source.read_bytes()
        if source == DAMAGED:
            raise PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged.")
        self.content = made(source, processing.canonical).encode()
        return await super().render(source, target, processing, owner)


async def work(world, tally=None):
    policy = ProcessPolicy(lease=timedelta(minutes=1), retry=RetryPolicy(), stale_after=timedelta(minutes=10))
    async for delivery in world.queue.deliveries(1):
        job = decode(delivery.body, delivery.request_id, delivery.priority)
        await process_job(world.ports, TellingRenderer(), policy, job, new_claimer(1), tally=tally)
        await delivery.ack()


@asynccontextmanager
async def shop(settings=None, beside=None, stores=None, **fields):
    """`stores` are real ones, in place of the fakes."""
    source = {"origin": "http://127.0.0.1:9/media/", "public": True, "owner": "alice"} | fields
    async with running(sources={"shop": source, **(beside or {})}, **(settings or {})) as world:
        if stores:
            world.images = stores
            world.ports = replace(world.ports, **stores.ports)
            world.app.state.gateway = Gateway(world.settings, world.ports)
        world.origin = world.ports.origins["shop"] = FakeOrigin()
        world.origin.files["cat.jpg"] = OLD
        world.ports.budgets["shop"] = WindowRateLimiter(600, 60)
        world.renderer, world.marks = TellingRenderer(), MarkFiles()
        world.tally = Tally()
        requests = RequestRenderer(world.ports, world.renderer, RenderSlots(1), world.marks, world.tally)
        tasks = [
            asyncio.create_task(each)
            for each in (work(world, world.tally), world.ports.renders.serve(requests.render, 1, asyncio.Event()))
        ]
        try:
            yield world
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)


def signed(url):
    return f"{url}{'&' if '?' in url else '?'}s={signature_of(KEY, url)}"


async def shown(world, url=f"{CAT}?w=32"):
    response = await world.http.get(url)
    assert response.status_code == 200, response.text
    return response.text


async def flush(world):
    await world.app.state.gateway.sources.flush()


async def images(world):
    return (await world.get("/api/v1/images")).json()["items"]


def counted(name, **labels):
    return REGISTRY.get_sample_value(f"image_processor_source_{name}_total", {"source": "shop", **labels}) or 0


LABELS = {"tags": ["cat"], "metadata": {"alt": "A cat"}, "focus": [0.25, 0.75]}


async def label(world):
    (image,) = await images(world)
    response = await world.http.patch(f"/api/v1/images/{image['id']}", json=LABELS, headers=ALICE)
    assert response.status_code == 200
    return image["id"]


async def labels(world):
    return [{name: image[name] for name in LABELS} for image in await images(world)]


async def status(world, url=f"{CAT}?w=32"):
    return (await world.http.get(url)).status_code


def report_cost(world, cpu_seconds):
    """Adds the CPU time to each reply, because a fake renderer has no process that a worker could measure."""
    call = world.ports.renders.call

    async def metered(request):
        return replace(await call(request), cpu_seconds=cpu_seconds)

    world.ports.renders.call = metered

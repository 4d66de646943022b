"""Watches a source's render calls and stored variants."""

import random
from contextlib import asynccontextmanager

import pytest

from common.domain.sources.variant import SMALL_BYTES
from common.ports.blob_store import Bucket
from gateway.state import Gateway
from tests.support.by_path.sources import flush, shop
from tests.support.worlds.fakes import FakeRenderer

LARGE = random.Random(1).randbytes(SMALL_BYTES + 1000)
small_and_large = pytest.mark.parametrize("picture", [b"a small picture", LARGE], ids=["small", "large"])


@asynccontextmanager
async def watched(picture=None, **fields):
    """Yields a shop whose `calls` are its render requests.

    `picture`: what each render makes.
    """
    async with shop(**fields) as world:
        if picture:
            world.renderer.render = FakeRenderer(content=picture).render
        call = world.ports.renders.call
        world.calls = []
        world.ports.renders.call = lambda request: world.calls.append(request) or call(request)
        yield world


async def another_gateway(world):
    await flush(world)
    world.app.state.gateway = Gateway(world.settings, world.ports)


def objects(world, bucket=Bucket.PROCESSED):
    return {key: content for (place, key), content in world.blobs.objects.items() if place is bucket}

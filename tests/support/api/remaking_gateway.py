"""A gateway in front of a library that can remake, with one completed image."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace

import httpx

from tests.support.api.gateway import ALICE, DEFAULTS, World, _app
from tests.support.worlds.remakes import library


@asynccontextmanager
async def served_library(folder, original=b"a picture", blobs=None):
    async with library(folder) as shelf:
        shelf.ports = replace(shelf.ports, blobs=blobs or shelf.blobs)
        shelf.image = await shelf.submit(shelf.upload_of(original))
        await shelf.work()
        app = _app(DEFAULTS, replace(shelf.ports, tokens=World().tokens))
        shelf.gateway, shelf.path = app.state.gateway, f"/api/v1/images/{shelf.image.id}"
        shelf.app = app
        async with httpx.AsyncClient(
            transport=httpx.ASGITransport(app), base_url="http://gateway", headers=ALICE, trust_env=False
        ) as shelf.http:
            yield shelf


async def with_worker(shelf, request):
    """Returns the response.

    A worker runs whenever a request waits.
    """
    response = asyncio.ensure_future(request)
    while not response.done():
        if shelf.gateway.limits.waits.running:
            await shelf.work()
        await asyncio.wait([response], timeout=0.01)
    return response.result()

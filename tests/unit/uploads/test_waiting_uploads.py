"""An upload that waits for a worker or the broker holds up no other."""

import asyncio

import pytest

from common.errors import ImageNotFound, Unavailable
from tests.support.api.gateway import ALICE, PICTURE, running
from tests.support.virtual_time import in_virtual_time, now


@in_virtual_time
async def test_a_jpeg_is_accepted_while_pdfs_wait_for_a_worker():
    async with running() as world:
        pdfs = asyncio.gather(*(world.upload(b"%PDF-1.7\n" + bytes(100), "a.pdf") for _ in range(24)))
        await asyncio.sleep(1)

        assert (await asyncio.wait_for(world.upload(), 1)).status_code == 202
        assert {each.status_code for each in await pdfs} == {503}


@in_virtual_time
async def test_uploads_wait_for_a_silent_broker_side_by_side():
    async with running() as world:
        world.queue.publish = lambda *_: asyncio.sleep(60)
        began = now()

        responses = await asyncio.gather(*(world.upload() for _ in range(60)))

        assert {each.status_code for each in responses} == {202}
        assert now() - began < 3


@pytest.mark.parametrize("error", [Unavailable("database", "away"), ImageNotFound()], ids=["outage", "deletion"])
async def test_an_upload_stays_accepted_if_the_wait_for_its_results_fails(error, monkeypatch):
    async def fails(*_):
        raise error

    monkeypatch.setattr("gateway.responses.uploads.awaited", fails)
    async with running() as world:
        response = await world.http.post(
            "/api/v1/upload", headers=ALICE | {"Prefer": "wait=5"}, files={"image": ("a.jpg", PICTURE)}
        )

        assert response.status_code == 202
        assert response.json()["status"] == "uploaded"

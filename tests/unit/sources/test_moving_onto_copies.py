"""A moved or restored image takes the path of a source's copy only once a worker has read its file."""

import asyncio
from unittest.mock import patch

import pytest

from tests.support.api.gateway import ALICE, slug
from tests.support.by_path.sources import DAMAGED, NEW, OLD, made, shop, shown

KEY = "shop/cat.jpg"
ways = pytest.mark.parametrize(
    ("away", "back"), [({"trashed": True}, {"trashed": False}), ({"key": "a.jpg"}, {"key": KEY})]
)


async def displaced(world, content, away):
    """Returns the address and the ETag of an unread upload, whose former key a copy has taken."""
    url = f"/api/v1/images/{await world.uploaded(content=content, key=KEY, processing='none')}"
    etag = (await world.http.patch(url, json=away, headers=ALICE)).headers["ETag"]
    assert await shown(world) == made(OLD, "resize:32|quality:80")
    return url, etag


@ways
@pytest.mark.parametrize(
    ("content", "status", "winner"), [(NEW, 200, NEW), (DAMAGED, 409, OLD)], ids=["good", "damaged"]
)
async def test_an_unread_file_is_read_first(away, back, content, status, winner):
    async with shop() as world:
        url, etag = await displaced(world, content, away)

        response = await world.http.patch(url, json=back, headers=ALICE | {"If-Match": etag})

        assert response.status_code == status, response.text
        assert await shown(world) == made(winner, "resize:32|quality:80")
        assert (await world.get(url)).json()["renditions"] == {}


async def test_the_copy_stays_while_no_worker_reads_the_file(monkeypatch):
    monkeypatch.setattr("gateway.images.change_image.WAIT_SECONDS", 0)
    async with shop() as world:
        url, _ = await displaced(world, NEW, {"key": "a.jpg"})

        with patch.object(world.ports.renders, "call", lambda _: asyncio.Event().wait()):
            assert slug(await world.http.patch(url, json={"key": KEY}, headers=ALICE))[0] == 503
        assert await shown(world) == made(OLD, "resize:32|quality:80")


async def test_a_move_holds_no_slot_for_changes_while_a_worker_reads_the_file():
    async with shop() as world:
        url, _ = await displaced(world, NEW, {"key": "a.jpg"})
        call = world.ports.renders.call
        held = []
        world.ports.renders.call = lambda request: (
            held.append(world.app.state.gateway.limits.changes.running) or call(request)
        )

        assert (await world.http.patch(url, json={"key": KEY}, headers=ALICE)).status_code == 200
        assert held == [0]

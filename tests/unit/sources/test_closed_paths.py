"""What is closed at a path stays closed: for an unchanged file, and wherever a folder's link leads."""

from contextlib import asynccontextmanager

import pytest

from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import NEW, OLD, shop, status

LINK = "/s/shop/latest.jpg?w=20"


async def upload(world, key, content=OLD, **form):
    response = await world.upload(content, key=f"shop/{key}", **form)
    assert response.status_code == 202, response.text
    return f"/api/v1/images/{response.json()['id']}"


async def trash(world, image):
    assert (await world.http.patch(image, json={"trashed": True}, headers=ALICE)).is_success


async def take_down(world, image):
    assert (await world.http.post(f"{image}/takedown", json={}, headers=ALICE)).is_success


@pytest.mark.parametrize(("close", "other_file"), [(trash, 200), (take_down, 404)])
async def test_a_link_does_not_lead_past_what_was_closed_at_its_path(tmp_path, close, other_file):
    async with shop(origin=str(tmp_path), max_age=0) as world:
        world.origin.files["dog.jpg"] = NEW
        await close(world, await upload(world, "latest.jpg"))
        world.origin.links["latest.jpg"] = "cat.jpg"
        assert await status(world, LINK) == 404
        world.origin.links["latest.jpg"] = "dog.jpg"
        assert await status(world, LINK) == other_file


async def test_a_link_does_not_lead_to_an_unchanged_file_behind_an_upload(tmp_path):
    async with shop(origin=str(tmp_path), files=["pdf"]) as world:
        world.origin.files |= {"a.pdf": b"old", "latest.pdf": b"old"}
        world.origin.links["latest.pdf"] = "a.pdf"
        assert await status(world, "/s/shop/latest.pdf") == 200
        await upload(world, "a.pdf")
        assert await status(world, "/s/shop/latest.pdf") == 404


@pytest.mark.parametrize(("content", "expected"), [(OLD, 404), (NEW, 200)], ids=["same", "other"])
async def test_a_remembered_file_is_refused_if_the_origin_tells_no_size(monkeypatch, content, expected):
    async with shop(files=["pdf"]) as world:
        open_part = world.origin.open_part

        @asynccontextmanager
        async def without_size(request):
            async with open_part(request) as file:
                yield file._replace(file_bytes=None)

        monkeypatch.setattr(world.origin, "open_part", without_size)
        world.origin.files["a.pdf"] = content
        await trash(world, await upload(world, "a.pdf"))
        assert await status(world, "/s/shop/a.pdf") == expected

"""Holds, as clients and the upkeep see them.

tests/contract/test_holds.py has the store's part.
"""

from datetime import timedelta

import pytest

from tests.support.api.gateway import ADMIN, ALICE, BOB, slug
from tests.support.api.replacements import IMAGE, KEY, final
from tests.support.by_path.sources import NEW, OLD, shop
from worker.upkeep.expire_images import empty_trash, expire_images


@pytest.fixture
async def world():
    async with shop(origin=None) as world:
        world.image = await final(world, await world.upload(OLD, key=KEY))
        world.address = IMAGE.format(world.image["id"])
        yield world


async def patch(world, headers=ADMIN, **body):
    return await world.http.patch(world.address, headers=headers, json=body)


async def listed(world, **query):
    page = (await world.http.get("/api/v1/images", params=query, headers=ALICE)).json()
    return [each["id"] for each in page["items"]]


async def test_a_hold_refuses_every_request_to_delete(world):
    assert (await patch(world, hold=True)).json()["hold"] is True
    trashed = (await patch(world, ALICE, trashed=True)).json()
    assert (trashed["hold"], trashed["purge_at"]) == (True, None)

    for path in (world.address, f"{world.address}?trashed=true", f"{world.address}/original"):
        refusal = await world.http.delete(path, headers=ADMIN)
        assert slug(refusal) == (409, "on-hold"), path
    assert (await world.get(f"{world.address}/original")).content == OLD

    await patch(world, hold=False)
    assert (await world.http.delete(world.address, headers=ALICE)).status_code == 200


async def test_a_hold_refuses_the_erasure_of_its_account(world):
    uploaded = await world.http.post("/api/v1/upload", headers=BOB, files={"image": ("cat.jpg", NEW)})
    address = IMAGE.format(uploaded.json()["id"])
    await world.http.patch(address, headers=ADMIN, json={"hold": True})

    assert slug(await world.http.delete("/api/v1/accounts/bob", headers=ADMIN)) == (409, "on-hold")
    assert await world.images.erasures() == {}


async def test_only_an_admin_sets_or_ends_a_hold_and_the_trail_says_who(world):
    for hold in (True, False):
        assert (await patch(world, ALICE, hold=hold, tags=["x"])).status_code == 403
        for _ in range(2):
            image = (await patch(world, hold=hold)).json()
            assert (image["hold"], image["tags"]) == (hold, [])
    assert (await patch(world, hold=None)).status_code == 422

    entries = (await world.http.get("/api/v1/audit", params={"target": image["id"]}, headers=ADMIN)).json()["items"]
    assert [each["action"] for each in entries] == ["image.release", "image.hold"]
    assert "user:alice" not in {each["actor"] for each in entries}


async def test_retention_and_the_trash_keep_an_image_until_its_hold_ends(world):
    other = await final(world, await world.upload(NEW))
    await patch(world, hold=True, trashed=True)

    assert await expire_images(world.ports, -timedelta(days=1)) == 1
    await empty_trash(world.ports, -timedelta(days=1))
    assert (await world.get(IMAGE.format(other["id"]))).status_code == 404
    assert (await world.get(world.address)).status_code == 200

    await patch(world, hold=False)
    await empty_trash(world.ports, -timedelta(days=1))
    assert (await world.get(world.address)).status_code == 404


async def test_lists_filter_by_hold(world):
    other = await final(world, await world.upload(NEW))
    await patch(world, hold=True)

    assert [await listed(world, hold=each) for each in (True, False)] == [[world.image["id"]], [other["id"]]]
    await patch(world, trashed=True)
    assert [await listed(world, hold=True, trashed=each) for each in (True, False)] == [[world.image["id"]], []]

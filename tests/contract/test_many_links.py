"""Links for many images at once, through the gateway on every adapter and the fake."""

import pytest

from tests.support.api.gateway import ADMIN, ALICE, slug
from tests.support.rows.builders import image
from tests.support.rows.image_stores import HOUR

LINKS = "/api/v1/links"
HASH = "a" * 64


async def added(world, **fields):
    return str((await world.images.add(image(**fields), HOUR)).image.id)


async def asked(world, headers=ALICE, **body):
    return await world.http.post(LINKS, headers=headers, json={"processing": "resize:10", **body})


async def test_it_finds_only_the_callers_images_outside_the_trash(world):
    by_key = await added(world, key="a")
    by_hash = await added(world, sha256=HASH)
    by_both = await added(world, key="b", sha256=HASH)
    await added(world, key="c")
    await added(world, owner="bob", key="a", sha256=HASH)
    trashed = await added(world, key="d", sha256=HASH)
    await world.http.patch(f"/api/v1/images/{trashed}", headers=ALICE, json={"trashed": True})
    wanted = {"keys": ["b", "a", "d", "missing"], "sha256s": [HASH]}

    items = (await asked(world, **wanted)).json()["items"]

    assert [item["image"]["id"] for item in items] == [by_key, by_hash, by_both]
    single = await world.http.post(f"/api/v1/images/{by_key}/links", headers=ALICE, json={"processing": "resize:10"})
    assert items[0]["url"] == single.json()["url"]
    assert (await asked(world, ADMIN, **wanted)).json()["items"] == []
    assert (await asked(world)).json()["items"] == []


async def test_it_goes_on_by_its_cursor(world, monkeypatch):
    monkeypatch.setattr("gateway.links.routes.AT_ONCE", 2)
    ids = [await added(world, sha256=HASH) for _ in range(3)]

    first = (await asked(world, sha256s=[HASH])).json()
    second = (await asked(world, sha256s=[HASH], cursor=first["next_cursor"])).json()

    assert [item["image"]["id"] for item in first["items"] + second["items"]] == ids
    assert second["next_cursor"] is None


@pytest.mark.parametrize("body", [{"keys": ["a"] * 101}, {"keys": ["a\0"]}, {"sha256s": ["x"]}, {"cursor": "x"}])
async def test_wrong_fields_are_refused(world, body):
    assert slug(await asked(world, **body)) == (422, "validation")


async def test_it_takes_a_hundred_of_the_longest_keys(world):
    assert (await asked(world, keys=["😀" * 512] * 100)).status_code == 200

"""Replacing the picture of a key, and the focus, as clients ask for them.

tests/contract has the store's part.
"""

import asyncio

import pytest

from tests.support.api.gateway import ALICE, BOB, slug
from tests.support.api.replacements import IMAGE, KEY, announce, directly, final
from tests.support.by_path.sources import DAMAGED, NEW, OLD, made, shop, shown


@pytest.fixture
async def world():
    async with shop(origin=None) as world:
        world.old = await final(world, await world.upload(OLD, key=KEY, tag="cats"))
        yield world


async def holder(world):
    (image,) = (await world.get(f"/api/v1/images?key={KEY}")).json()["items"]
    return image["id"]


async def by_form(world, content, **options):
    return await world.upload(content, **options)


async def set_focus(world, focus):
    return await world.http.patch(IMAGE.format(world.old["id"]), headers=ALICE, json={"focus": focus})


@pytest.mark.parametrize("send", [by_form, directly])
@pytest.mark.parametrize("processing", ["resize:9", "none"])
async def test_the_key_and_the_path_pass_to_the_new_picture(world, send, processing):
    assert await shown(world) == made(OLD, "resize:32|quality:80")

    response = await send(world, NEW, key=KEY, replace=True, processing=processing)

    assert (response.json()["key"], response.json()["replaces"]) == (None, world.old["id"])
    new = await final(world, response)
    assert (new["key"], new["tags"], new["replaces"]) == (KEY, ["cats"], world.old["id"])
    assert await shown(world) == made(NEW, "resize:32|quality:80")
    old = (await world.get(IMAGE, world.old["id"])).json()
    assert (old["key"], old["result"]) == (None, world.old["result"])


async def test_a_damaged_file_leaves_the_old_picture(world):
    new = await final(world, await world.upload(DAMAGED, key=KEY, replace="true", processing="none"))

    assert (new["status"], new["key"], await holder(world)) == ("failed", None, world.old["id"])


async def test_of_several_the_last_one_ends_with_the_key(world):
    responses = [await world.upload(NEW + bytes(more), key=KEY, replace="true") for more in range(3)]
    await asyncio.gather(*(final(world, response) for response in responses))

    assert await holder(world) == responses[-1].json()["id"]


async def test_a_switch_is_read_however_it_is_spelt(world):
    async def status(spelling):
        return (await world.upload(NEW + spelling.encode(), key=KEY, replace=spelling)).status_code

    assert {await status(each) for each in ("True", " 1 ", "YES", "on")} == {202}
    assert {await status(each) for each in ("False", "0", "no", "off", "")} == {409}
    assert await status("perhaps") == 422
    assert "replace=true" in (await world.upload(NEW, key=KEY)).json()["detail"]


async def test_replacing_needs_a_key_and_a_token(world):
    for response in (await world.upload(NEW, replace="true"), await announce(world, NEW, replace=True)):
        assert slug(response) == (422, "validation")
        assert "needs a key" in response.json()["detail"]
    assert slug(await world.http.post("/api/v1/tickets", headers=ALICE, json={"replace": True})) == (422, "validation")

    url = (await world.http.post("/api/v1/tickets", headers=ALICE)).json()["url"]
    response = await world.http.post(url, files={"file": NEW}, data={"key": KEY, "replace": "true"})

    assert (await final(world, response))["replaces"] is None
    assert not {"replaces", "focus", "is_copy"} & set(response.json())
    assert await holder(world) == world.old["id"]


async def test_a_repeated_request_replaces_nothing_again(world):
    async def send(**form):
        headers = ALICE | {"Idempotency-Key": "1"}
        return await world.http.post("/api/v1/upload", headers=headers, files={"image": NEW}, data={"key": KEY} | form)

    first = await final(world, await send(replace="true"))
    later = await final(world, await world.upload(OLD, key=KEY, replace="true"))

    assert (await final(world, await send(replace="true")))["id"] == first["id"]
    assert await holder(world) == later["id"]
    assert slug(await send())[1] == "idempotency-mismatch"


async def test_the_quota_needs_room_for_both_pictures():
    async with shop({"max_stored_bytes": len(OLD) + len(NEW) - 1}, origin=None) as world:
        old = await final(world, await world.upload(OLD, key=KEY, processing="none"))

        assert slug(await world.upload(NEW, key=KEY, replace="true", processing="none"))[1] == "quota-exceeded"
        assert await holder(world) == old["id"]


async def test_the_focus_moves_the_crops_of_paths_at_once_and_no_link(world):
    crop = "/s/shop/cat.jpg?w=32&h=32&fit=crop"
    link = world.old["result"]["url"]
    middle = await shown(world, crop)
    linked = await shown(world, link)
    before = await world.get(IMAGE, world.old["id"])

    response = await set_focus(world, [0, 0.70049])

    assert response.json()["focus"] == (await world.get(IMAGE, world.old["id"])).json()["focus"] == [0, 0.7]
    assert before.headers["ETag"] != response.headers["ETag"] == (await set_focus(world, [-0.0, 0.7])).headers["ETag"]
    assert await shown(world, crop) == made(OLD, "resize:32x32:fill:left|quality:80")
    assert await shown(world, link) == linked
    assert (await world.http.patch(IMAGE.format(world.old["id"]), headers=ALICE, json={"tags": []})).json()[
        "focus"
    ] == [0, 0.7]
    assert (await set_focus(world, None)).json()["focus"] is None
    assert await shown(world, crop) == middle


async def test_a_focus_is_two_fractions(world):
    for focus in (
        [],
        [0.5],
        [0.1, 0.2, 0.3],
        [30, 70],
        [-0.1, 0],
        [True, False],
        ["nan", 0],
        [None, 0],
        "top",
        {"x": 0, "y": 0},
    ):
        response = await set_focus(world, focus)
        assert slug(response) == (422, "validation"), focus
        assert "[0.3, 0.7]" in response.json()["detail"]


async def test_only_its_owner_finds_a_source_in_the_list(world):
    source = {"name": "shop", "url": "http://localhost:3000/s/shop", "key_prefix": "shop/", "public": True}
    source |= {"pdf": False, "video": False, "raw": False}

    assert (await world.get("/api/v1/sources")).json() == {"items": [source]}
    assert (await world.http.get("/api/v1/sources", headers=BOB)).json() == {"items": []}

"""A PATCH with `replace` gives an image a key that is taken, as clients and visitors see it."""

import pytest

from tests.support.api.gateway import ALICE, slug
from tests.support.api.replacements import IMAGE, KEY, final
from tests.support.by_path.sources import CAT, NEW, OLD, shop


@pytest.fixture
async def world():
    async with shop(origin=None) as world:
        world.old = await final(world, await world.upload(OLD, key=KEY, tag="old"))
        world.old_picture = await by_path(world)
        world.new = await final(world, await world.upload(NEW, key=KEY, tag="new", replace="true"))
        yield world


async def by_path(world):
    return (await world.http.get(f"{CAT}?w=32")).content


async def patch(world, image, **body):
    return await world.http.patch(IMAGE.format(image["id"]), headers=ALICE, json=body)


async def read(world, image):
    return (await world.get(IMAGE.format(image["id"]))).json()


async def test_an_earlier_version_comes_back_as_it_was(world):
    assert await by_path(world) != world.old_picture
    assert slug(await patch(world, world.old, key=KEY)) == (409, "key-taken")

    restored = (await patch(world, world.old, key=KEY, replace=True)).json()

    assert restored == world.old | {"updated_at": restored.get("updated_at"), "replaces": world.new["id"]}
    displaced = await read(world, world.new)
    assert (displaced["key"], displaced["former_key"], displaced["tags"]) == (None, KEY, ["new"])
    assert await by_path(world) == world.old_picture
    assert (await patch(world, world.old, key=KEY, replace=True)).json() == restored


async def test_a_hidden_original_is_refused(world):
    await world.http.put(f"/api/v1/hidden-files/{world.old['id']}", headers=ALICE)

    assert slug(await patch(world, world.old, key=KEY, replace=True)) == (409, "hidden-file")
    assert (await read(world, world.new))["key"] == KEY


@pytest.mark.parametrize("body", [{}, {"key": None}])
async def test_it_needs_a_key(world, body):
    refused = await patch(world, world.new, replace=True, **body)

    assert refused.status_code == 422
    assert "needs a key" in refused.text


async def test_a_version_in_the_trash_has_to_leave_it(world):
    await patch(world, world.old, trashed=True)

    refused = await patch(world, world.old, key=KEY, replace=True)

    assert refused.status_code == 422
    assert "out of the trash" in refused.text
    assert (await patch(world, world.old, key=KEY, replace=True, trashed=False)).json()["key"] == KEY


async def test_a_change_for_the_current_image_leaves_an_earlier_version_alone(world):
    async def move(image):
        address = IMAGE.format(image["id"])
        return await world.http.patch(address, params={"current": True}, headers=ALICE, json={"key": "new/place"})

    assert slug(await move(world.old)) == (412, "precondition-failed")
    assert (await move(world.new)).json()["key"] == "new/place"

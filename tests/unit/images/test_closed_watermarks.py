"""The service doesn't draw a watermark again by itself while that isn't public."""

import pytest

from common.ports.blob_store import Bucket
from tests.support.api.gateway import ALICE, slug
from tests.support.by_path.sources import OLD, shop

IMAGE = "/api/v1/images/{}"
WAITING = ALICE | {"Prefer": "wait=10"}
CROP = "resize:10x10:fill:focus"
CLOSINGS = {
    "takedown": ("POST", "/takedown", {}),
    "trash": ("PATCH", "", {"trashed": True}),
    "window": ("PATCH", "", {"public_until": "2020-01-01T00:00:00Z"}),
    "deletion": ("DELETE", "", None),
}


async def close(world, mark, how):
    method, path, body = CLOSINGS[how]
    assert (await world.http.request(method, IMAGE.format(mark) + path, headers=ALICE, json=body)).is_success


async def finished(world, **form):
    image_id = await world.uploaded(**form)
    return (await world.get(IMAGE, image_id, Prefer="wait=10")).json()


@pytest.mark.parametrize("how", CLOSINGS)
async def test_a_new_focus_leaves_the_marked_picture_as_it_is(how):
    async with shop() as world:
        mark = await world.uploaded(content=OLD + b"mark", processing="none")
        image = await finished(world, rendition=[f"marked={CROP}|watermark:{mark}", f"plain={CROP}"])
        await close(world, mark, how)

        changed = await world.http.patch(IMAGE.format(image["id"]), headers=ALICE, json={"focus": [0.1, 0.9]})
        await world.http.put(f"{IMAGE.format(image['id'])}/renditions/new", headers=WAITING, json={"processing": CROP})

        assert changed.json()["renditions"]["plain"]["remaking"]
        marked = (await world.get(IMAGE, image["id"])).json()["renditions"]["marked"]
        assert (marked["processing"], marked["remaking"], marked["remake_error"]) == (image["processing"], False, None)


async def test_a_lost_picture_is_repaired_only_once_its_watermark_is_back():
    async with shop() as world:
        mark = await world.uploaded(content=OLD + b"mark", processing="none")
        image = await finished(world, processing=f"watermark:{mark}")
        await close(world, mark, "trash")
        for key in [key for key in world.blobs.objects if key[0] is Bucket.PROCESSED]:
            del world.blobs.objects[key]

        assert slug(await world.get(f"{IMAGE}/content", image["id"])) == (404, "not-found")

        await world.http.patch(IMAGE.format(mark), headers=ALICE, json={"trashed": False})
        assert (await world.get(f"{IMAGE}/content", image["id"])).status_code == 200

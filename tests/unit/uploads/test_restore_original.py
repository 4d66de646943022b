"""An upload that repeats a stored image brings back its lost original."""

from functools import partial
from unittest.mock import Mock

import pytest

from common.errors import Unavailable
from common.ports.blob_store import Bucket
from tests.support.api.fake_cloud import BLUE, RED, cloud
from tests.support.api.fake_cloud import same_second as same_second
from tests.support.api.gateway import ALICE, ORIGINAL
from tests.support.api.replacements import IMAGE, KEY, announce, directly, final
from tests.support.api.tickets import send, ticket
from tests.support.by_path.sources import OLD, made, shop, shown, status

ONCE = {"Idempotency-Key": "once"}


@pytest.fixture
async def world():
    async with shop(origin=None) as world:
        yield world


def originals(world):
    return {key: content for (bucket, key), content in world.blobs.objects.items() if bucket is Bucket.RAW}


async def lost(world):
    image = await final(world, await world.upload(OLD, key=KEY))
    del world.blobs.objects[Bucket.RAW, image["id"]]
    return image["id"]


@pytest.mark.parametrize(
    "left", [None, OLD[:99], bytes(len(OLD)), OLD + b"x"], ids=["missing", "cut", "zeroed", "grown"]
)
@pytest.mark.parametrize("way", ["image key", "replace", "idempotency key", "ticket", "direct"])
async def test_a_repeated_upload_restores_the_original(world, way, left):
    upload = {
        "image key": partial(world.upload, OLD, key=KEY),
        "replace": partial(world.upload, OLD, key=KEY, replace="true"),
        "idempotency key": partial(
            world.http.post, "/api/v1/images", headers=ALICE | ONCE, files={"image": ("a.jpg", OLD)}
        ),
        "ticket": partial(send, world, await ticket(world), OLD, ONCE),
        "direct": partial(directly, world, OLD, key=KEY),
    }[way]
    image_id = (await final(world, await upload()))["id"]
    del world.blobs.objects[Bucket.RAW, image_id]
    if left:
        world.blobs.objects[Bucket.RAW, image_id] = left

    response = await upload()

    assert (response.status_code, response.json()["id"], originals(world)) == (202, image_id, {image_id: OLD})


@pytest.mark.parametrize(
    ("overwrite", "sent", "after"),
    [("true", RED, RED), ("false", RED, RED), ("false", BLUE, b"cut")],
    ids=["over", "same", "other"],
)
async def test_cloudinarys_api_restores_with_the_same_bytes(same_second, overwrite, sent, after):
    async with cloud() as api:
        await api.upload(public_id="a")
        (image_id,) = originals(api.world)
        api.world.blobs.objects[Bucket.RAW, image_id] = b"cut"
        await api.upload(sent, public_id="a", overwrite=overwrite)
        assert originals(api.world) == {image_id: after}


async def test_pictures_that_failed_for_the_lost_original_are_made(world):
    image = IMAGE.format(await lost(world))
    named = f"{image}/renditions/small"
    await world.http.put(named, headers=ALICE, json={"processing": "resize:9"})
    assert (await world.get(named, Prefer="wait=20")).status_code == 409
    link = (await world.http.post(f"{image}/links", headers=ALICE, json={"processing": "resize:8"})).json()["url"]
    assert await status(world, link) != 200

    response = await world.upload(OLD, key=KEY)

    assert response.json()["renditions"]["small"]["status"] != "failed"
    assert (await world.get(named, Prefer="wait=20")).text == made(OLD, "resize:9")
    assert await shown(world, link) == made(OLD, "resize:8")


async def test_a_deletion_meanwhile_leaves_no_file(world):
    image_id = await lost(world)
    put = world.blobs.put

    async def put_late(bucket, key, *file, **how):
        if key == image_id:
            await world.get(IMAGE, image_id, "DELETE")
        await put(bucket, key, *file, **how)

    world.blobs.put = put_late
    await world.upload(OLD, key=KEY)

    assert ((await world.get(IMAGE, image_id)).status_code, originals(world)) == (404, {})


async def test_an_outage_refuses_the_upload_and_keeps_the_original(world, monkeypatch):
    image = await final(world, await world.upload(OLD, key=KEY))
    monkeypatch.setattr(world.blobs, "open", Mock(side_effect=Unavailable("object store", "refused")))

    assert ((await world.upload(OLD, key=KEY)).status_code, originals(world)) == (503, {image["id"]: OLD})


async def test_a_large_original_that_is_cut_is_refused_before_its_download_begins(world):
    image = await final(world, await world.upload(OLD + bytes(600_000)))
    world.blobs.objects[Bucket.RAW, image["id"]] = OLD + bytes(400_000)

    assert (await world.get(ORIGINAL, image["id"])).status_code == 404


async def test_completing_a_direct_upload_again_finishes_its_restoration(world, monkeypatch):
    image_id = await lost(world)
    upload = (await announce(world, OLD, key=KEY)).json()
    await world.http.put(upload["upload"]["url"], content=OLD)
    complete = partial(world.http.post, upload["links"]["complete"], headers=ALICE)
    with monkeypatch.context() as outage:
        outage.setattr(world.blobs, "open", Mock(side_effect=Unavailable("object store", "refused")))
        assert (await complete()).status_code == 503

    assert ((await complete()).status_code, originals(world)) == (202, {image_id: OLD})

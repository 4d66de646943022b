"""What the API, links and URLs by path do with an image that has only its results left."""

import asyncio
from datetime import timedelta
from unittest.mock import Mock, patch
from uuid import UUID

import pytest

from common.domain.ids import time_of
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_due_deletions
from tests.support.api.archives import ask
from tests.support.api.fake_cloud import RED, cloud
from tests.support.api.gateway import ALICE, ORIGINAL, slug, unavailable
from tests.support.api.links import CHROME, signed
from tests.support.api.replacements import IMAGE, KEY, directly, final
from tests.support.by_path.sources import CAT, OLD, flush, made, shop, shown
from worker.upkeep.check_originals import are_originals_lost
from worker.upkeep.sweep import sweep

STEPS = "resize:20"
DELETED = (409, "original-deleted")


@pytest.fixture
async def world():
    async with shop(origin=None) as world:
        yield world


async def stored(world, steps=STEPS, key=KEY):
    return (await final(world, await world.upload(OLD, key=key, processing=steps)))["id"]


async def delete_original(world, image_id):
    response = await world.get(ORIGINAL, image_id, "DELETE")
    assert response.status_code == 200, response.text
    await asyncio.sleep(0)  # lets the gateway's caches hear of it
    return image_id


async def send(world, method, image_id, path="", **body):
    return await world.http.request(method, IMAGE.format(image_id) + path, headers=ALICE, json=body)


def originals(world):
    return {key: content for (bucket, key), content in world.blobs.objects.items() if bucket is Bucket.RAW}


async def test_whatever_needs_the_original_is_refused(world):
    image_id = await delete_original(world, await stored(world, "resize:20x20:fill:focus"))

    responses = [
        await send(world, "PUT", image_id, "/renditions/new", processing="resize:9"),
        await send(world, "PUT", image_id, "/renditions/default", remake=True),
        await send(world, "PATCH", image_id, focus=[0.1, 0.1]),
        await send(world, "POST", image_id, "/links", processing="resize:9"),
        await world.get(f"{IMAGE}/preview?processing=resize:9", image_id),
        await world.upload(OLD, processing=f"watermark:{image_id}"),
        await ask(world, ids=[image_id]),
    ]

    assert [slug(each) for each in responses] == [DELETED] * len(responses)
    assert (await send(world, "PATCH", image_id, tags=["a"], key="b.jpg")).status_code == 200
    links = await world.http.post("/api/v1/links", headers=ALICE, json={"keys": ["b.jpg"], "processing": "resize:9"})
    assert [item["url"] for item in links.json()["items"]] == [None]


async def test_links_show_what_is_stored_and_strangers_get_404_for_the_rest(world):
    image_id = await delete_original(world, await stored(world))

    for steps in (STEPS, f"{STEPS}|format:auto"):
        url = (await send(world, "POST", image_id, "/links", processing=steps)).json()["url"]
        assert (await world.http.get(url, headers={"Accept": CHROME})).text == made(OLD, STEPS)
    missing = await world.http.get(signed(image_id, "resize:9"))
    assert (slug(missing), missing.headers["Cache-Control"]) == ((404, "not-found"), "no-store")


async def test_a_rendition_that_loses_its_name_keeps_its_picture(world):
    image_id = await stored(world)
    await send(world, "PUT", image_id, "/renditions/small", processing="resize:9")
    await world.get(f"{IMAGE}/renditions/small", image_id, Prefer="wait=20")
    with patch.object(world.blobs, "delete", unavailable):  # the original is still in the store
        await delete_original(world, image_id)

    assert (await world.get(f"{IMAGE}/renditions/small", image_id, "DELETE")).status_code == 204

    assert await shown(world, signed(image_id, "resize:9")) == made(OLD, "resize:9")
    assert (await send(world, "PUT", image_id, "/renditions/again", processing="resize:9")).is_success


async def test_stored_variants_outlast_purges_and_evictions(world):
    image_id = await stored(world)
    picture = await shown(world)
    await flush(world)
    await delete_original(world, image_id)

    assert (await world.http.post("/api/v1/purges", json={"key": KEY}, headers=ALICE)).is_success
    assert (await world.ports.variants.free_bytes("shop", 10**6, 10)).variants == []

    assert await world.ports.variants.charged_bytes("shop") == 0
    assert await shown(world) == picture
    assert (await world.http.get(f"{CAT}?w=32&auto=format", headers={"Accept": CHROME})).text == picture
    missing = await world.http.get(f"{CAT}?w=16")
    assert (slug(missing), missing.headers["Cache-Control"]) == ((404, "not-found"), "no-store")


async def test_a_sources_default_watermark_keeps_its_original():
    async with shop(origin=None, defaults="mark=/logo.jpg") as world:
        logo_id = await stored(world, key="shop/logo.jpg")
        assert slug(await world.get(ORIGINAL, logo_id, "DELETE")) == (409, "original-needed")


@pytest.mark.parametrize("way", ["form", "replace", "direct"])
async def test_the_same_file_under_its_key_brings_the_original_back(world, way):
    image_id = await delete_original(world, await stored(world))
    assert (await world.upload(OLD, key=KEY, respect_trash="true")).json()["original_deleted_at"]
    assert originals(world) == {}

    if way == "direct":
        response = await directly(world, OLD, key=KEY)
    else:
        response = await world.upload(OLD, key=KEY, replace=str(way == "replace").lower())

    assert (response.json()["id"], response.json()["original_deleted_at"]) == (image_id, None)
    assert (await world.get(ORIGINAL, image_id)).content == OLD
    assert await shown(world, signed(image_id, "resize:9")) == made(OLD, "resize:9")


async def test_an_original_comes_back_only_after_its_deletion_has_ended(world):
    image_id = await stored(world)
    with patch.object(world.blobs, "delete", unavailable):
        await delete_original(world, image_id)
    assert (await world.upload(OLD, key=KEY)).status_code == 503

    await world.images.make_all_due()
    [late] = await world.images.take_due_deletions(10, timedelta(0))
    await finish_due_deletions(world.ports)
    assert (await world.upload(OLD, key=KEY)).status_code == 202
    with patch.object(world.ports.images, "take_due_deletions", return_value=[late]):  # a slow worker has it too
        await finish_due_deletions(world.ports)

    assert originals(world) == {image_id: OLD}


async def test_an_original_without_room_stays_deleted(world):
    await delete_original(world, await stored(world))
    with patch.object(world.ports.quotas, "quota_of", return_value=len(OLD)):
        assert slug(await world.upload(OLD, key=KEY)) == (409, "quota-exceeded")
    assert originals(world) == {}


async def test_cloudinarys_api_brings_the_original_back():
    async with cloud() as api:
        await api.upload(public_id="a")
        [image_id] = originals(api.world)
        await send(api.world, "PUT", image_id, "/renditions/small", processing="resize:9")
        await api.world.get(f"{IMAGE}/renditions/small", image_id, Prefer="wait=20")
        await delete_original(api.world, image_id)

        await api.upload(public_id="a", overwrite="false")

        assert (await api.world.get(ORIGINAL, image_id)).content == RED


async def test_the_sweep_misses_nothing_and_removes_an_original_that_is_stored_again(world):
    image_id = await delete_original(world, await stored(world))

    async def go_on(_):
        return True

    assert not await are_originals_lost(world.ports)
    assert (await sweep(world.ports, timedelta(0), go_on)).without_object == []
    world.blobs.objects[Bucket.RAW, image_id] = OLD
    found = await sweep(world.ports, timedelta(0), go_on)

    assert (found.superfluous, found.unknown, originals(world)) == ([(Bucket.RAW, image_id)], 0, {})


async def test_a_lost_bucket_is_noticed_although_the_oldest_originals_are_deleted(world, monkeypatch):
    monkeypatch.setattr("worker.upkeep.check_originals.ROWS", 1)
    old_id = await delete_original(world, await stored(world))
    new_id = await stored(world, key="b.jpg")
    monkeypatch.setattr("worker.upkeep.check_originals.time", Mock(time=lambda: time_of(UUID(old_id))))
    assert not await are_originals_lost(world.ports)

    del world.blobs.objects[Bucket.RAW, new_id]

    assert await are_originals_lost(world.ports)

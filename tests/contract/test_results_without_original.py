"""An image is added with finished pictures and no original, on both databases."""

import asyncio
from hashlib import sha256
from uuid import UUID

import pytest

from common.domain.images.hidden_files import HiddenFile
from common.ports.blob_store import Bucket
from tests.support.api.gateway import ALICE, BOB, ORIGINAL, PICTURE, slug
from tests.support.files.pictures import photo_jpeg

ADDRESS = "/api/v1/images-without-original"
SMALL = photo_jpeg(16, 12)
FACTS = {
    "filename": "a.jpg",
    "content_type": "image/jpeg",
    "size_bytes": 5_000_000_000,
    "sha256": "a" * 64,
    "width": 640,
    "height": 480,
    "original_deleted_at": "2026-03-01T12:00:00Z",
}


async def sent(world, content, headers=ALICE):
    file = {"size_bytes": len(content), "sha256": sha256(content).hexdigest()}
    announced = (await world.http.post("/api/v1/uploads", headers=headers, json=file)).json()
    (await world.http.put(announced["upload"]["url"], content=content)).raise_for_status()
    return announced["id"]


async def body(world, small=SMALL, steps="resize:16", **more):
    pictures = {"resize:64": await sent(world, PICTURE), steps: await sent(world, small)}
    renditions = {"web": "resize:64", "small": steps}
    return FACTS | {"processing": "resize:64", "renditions": renditions, "pictures": pictures} | more


async def add(world, fields):
    return await world.http.post(ADDRESS, headers=ALICE, json=fields)


async def stored_bytes(world):
    return (await world.http.get("/api/v1/usage", headers=ALICE)).json()["stored_bytes"]


def results(world):
    return [content for (bucket, _), content in world.blobs.objects.items() if bucket is Bucket.PROCESSED]


async def test_it_is_added_once_and_only_its_pictures_count(world):
    await world.ports.quotas.set_quota("alice", 100_000)
    fields = await body(world, key="a.jpg", private=True)

    responses = [*await asyncio.gather(add(world, fields), add(world, fields)), await add(world, fields)]
    responses.append(await add(world, await body(world, key="a.jpg", private=True)))

    assert [each.status_code for each in responses] == [201] * 4
    [image_id] = {each.json()["id"] for each in responses}
    image = (await world.get("/api/v1/images/{}", image_id)).json()
    assert image | FACTS == image
    assert (image["status"], image["rendition"], image["private"]) == ("completed", "web", True)
    assert (await world.get("/api/v1/images/{}/renditions/small", image_id)).content == SMALL
    assert slug(await world.get(ORIGINAL, image_id)) == (409, "original-deleted")
    assert sorted(world.blobs.objects.values()) == sorted([PICTURE, SMALL])
    assert await stored_bytes(world) == len(PICTURE) + len(SMALL)

    await world.get("/api/v1/images/{}", image_id, "DELETE")
    assert (world.blobs.objects, await stored_bytes(world)) == ({}, 0)


async def test_it_keeps_the_facts_except_for_the_position(world):
    facts = {"headline": "Fleet returns", "place": "Bergen", "camera": "Nikon Z 9"}

    added = await add(world, await body(world, embedded=facts | {"position": {"latitude": 60.4, "longitude": 5.3}}))

    assert (await world.get("/api/v1/images/{}", added.json()["id"])).json()["embedded"] == facts


@pytest.mark.parametrize(
    ("changes", "refusal"),
    [
        ({"steps": "redact:faces|resize:16"}, (422, "validation")),
        ({"small": b"<html>no picture</html>"}, (415, "unsupported-media-type")),
        ({"processing": "resize:9"}, (422, "validation")),
        ({"content_type": "text/html"}, (422, "validation")),
        ({"embedded": {"title": 1}}, (422, "validation")),
    ],
)
async def test_a_refusal_leaves_no_picture(world, changes, refusal):
    assert slug(await add(world, await body(world, **changes))) == refusal
    assert (results(world), await stored_bytes(world)) == ([], 0)


async def test_it_needs_room_a_free_key_and_the_callers_own_files(world):
    assert (await add(world, await body(world, key="a"))).status_code == 201
    assert slug(await add(world, await body(world, key="a", sha256="b" * 64))) == (409, "key-taken")

    fields = await body(world)
    foreign = fields["pictures"] | {"resize:16": await sent(world, SMALL, BOB)}
    assert slug(await add(world, fields | {"pictures": foreign})) == (404, "not-found")

    await world.ports.quotas.set_quota("alice", 2 * (len(PICTURE) + len(SMALL)) - 1)
    assert slug(await add(world, fields))[1] == "quota-exceeded"
    assert len(results(world)) == 2


@pytest.mark.parametrize("digest", [FACTS["sha256"], sha256(SMALL).hexdigest()])
async def test_a_hidden_file_stays_out(world, digest):
    await world.ports.hidden_files.add_hidden_file(HiddenFile(image_id=UUID(int=1), owner="alice", sha256=digest))

    assert slug(await add(world, await body(world)))[1] == "hidden-file"
    assert results(world) == []


async def test_its_steps_keep_no_watermark_in_use(world):
    mark = await world.completed()
    assert (await add(world, await body(world, steps=f"watermark:{mark}"))).status_code == 201

    assert (await world.http.delete(ORIGINAL.format(mark), headers=ALICE)).status_code == 200

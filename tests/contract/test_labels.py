"""Tags, metadata, keys and uploads without renditions, through the gateway on every adapter and the fake."""

import asyncio
import json
import random
from dataclasses import replace
from uuid import UUID

import pytest

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy
from common.domain.processings.processing import parse
from gateway.images.add_rendition import further_rendition
from tests.contract.labelled_images import IMAGES, listed
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE, slug
from tests.support.files.pictures import photo_jpeg
from tests.support.rows.builders import image
from tests.support.rows.image_stores import HOUR, RESULT
from worker.upkeep.sweep import sweep

OTHER = photo_jpeg(32, 32)


async def patch(world, image_id, headers=None, **body):
    return await world.http.patch(f"{IMAGES}/{image_id}", json=body, headers=ALICE | (headers or {}))


async def test_labels_are_kept_and_found(world):
    metadata = {"z": None, "a": [1.5, 10**30, "\0ü😀"]}
    odd = "a\"b\\c%,'"
    one = await world.uploaded(
        tag=[" GRU\u0308N ", "grün", odd],
        metadata=json.dumps(metadata),
        key="A/ü.jpg",
        rendition=["a=flip", "b=mirror"],
    )
    two = await world.uploaded(tag="grün")
    bobs = (await world.images.add(image(owner="bob", tags=("grün",), key="A/ü.jpg"), HOUR)).image

    found = (await world.get(f"{IMAGES}/{one}")).json()
    assert (found["tags"], found["metadata"], found["key"]) == (["grün", odd], metadata, "A/ü.jpg")
    assert await listed(world, tag="Grün", limit=1) == [two, one]
    assert await listed(world, tag=["grün", odd], status="queued", name="CAT") == [one]
    assert await listed(world, tag="grün", status="failed") == []
    assert await listed(world, key="A/ü.jpg", tag=[odd, "grün"]) == [one]
    assert await listed(world, key="A/ü.jpg", tag="red") == await listed(world, key="a/ü.jpg") == []
    assert await listed(world, ADMIN, key="A/ü.jpg", limit=1) == [bobs.id, one]
    assert await listed(world, path="/api/v1/tags", limit=1) == [(odd, 1), ("grün", 2)]
    assert await listed(world, BOB, "/api/v1/tags") == [("grün", 1)]
    assert await listed(world, ADMIN, "/api/v1/tags") == [(odd, 1), ("grün", 3)]
    assert slug(await world.get("/api/v1/tags?owner=bob")) == (403, "forbidden")


async def test_pages_have_exactly_the_images_with_all_tags(world):
    dice = random.Random(1)
    stored = [
        (
            await world.images.add(
                image(owner=dice.choice(["alice", "bob"]), tags=tuple(dice.sample("abcd", dice.randrange(5)))), HOUR
            )
        ).image
        for _ in range(30)
    ]
    for tags in ("a", "ba", "bcd", "ax"):
        having = sorted(
            (each for each in stored if set(tags) <= set(each.tags)), key=lambda each: each.id, reverse=True
        )
        assert await listed(world, ADMIN, tag=list(tags), limit=4) == [each.id for each in having]
        assert await listed(world, tag=list(tags), limit=4) == [each.id for each in having if each.owner == "alice"]


async def test_a_key_means_one_picture_until_that_is_deleted(world):
    (one,) = set(await asyncio.gather(*(world.uploaded(key="k", tag="a") for _ in range(6))))
    again = (await world.upload(key="k", tag="b")).json()
    assert (again["id"], again["tags"]) == (str(one), ["a"])
    assert slug(await world.upload(OTHER, key="k")) == (409, "key-taken")
    assert len(world.blobs.objects) == 1
    assert (await world.images.add(image(key="k", sha256=again["sha256"]), HOUR, max_stored_bytes=1)).image.id == one

    await world.images.mark_deleted(one, None, HOUR)

    assert await listed(world, tag="a") == await listed(world, path="/api/v1/tags") == []
    assert [await world.uploaded(content=OTHER, key="k")] == await listed(world, key="k")


async def test_a_key_together_with_an_idempotency_key(world):
    one = await world.uploaded(key="k")
    world.http.headers["Idempotency-Key"] = "once"
    assert slug(await world.upload(OTHER, key="k")) == (409, "key-taken")
    assert await world.uploaded(key="k") == await world.uploaded(key="k") == one
    assert slug(await world.upload(key="k", tag="a")) == (409, "idempotency-mismatch")


async def test_a_change_replaces_and_merges(world):
    one = await world.uploaded(
        tag=["a", "b"], metadata='{"x": {"y": 1, "z": 2}, "n": 1}', rendition=["a=flip", "b=mirror"]
    )
    await world.get(f"{IMAGES}/{one}")

    response = await patch(world, one, tags=["B", "c"], filename="../dog.jpg", metadata={"x": {"y": None}})

    assert response.json() == (await world.get(f"{IMAGES}/{one}")).json()
    assert response.json()["metadata"] == {"x": {"z": 2}, "n": 1}
    assert (await world.images.rendition(one, "mirror")).filename == response.json()["filename"] == "dog.jpg"
    assert (await patch(world, one, metadata={"n": True})).json()["metadata"]["n"] is True
    assert await listed(world, path="/api/v1/tags") == [("b", 1), ("c", 1)]
    assert slug(await patch(world, one, BOB, tags=[])) == (404, "not-found")
    assert slug(await patch(world, one, metadata={"big": "x" * 4080})) == (422, "validation")
    emptied = (
        await patch(world, one, {"Content-Type": "application/merge-patch+json"}, tags=None, metadata=None)
    ).json()
    assert (emptied["tags"], emptied["metadata"]) == ([], {})


async def test_changes_at_once_lose_nothing(world):
    world.blobs.links = "https://store.example"
    one = await world.completed()
    await asyncio.gather(*(patch(world, one, metadata={name: 1}) for name in "abcd"))
    read = await world.get(f"{IMAGES}/{one}")
    assert read.json()["metadata"] == dict.fromkeys("abcd", 1)

    responses = await asyncio.gather(
        *(patch(world, one, {"If-Match": read.headers["ETag"]}, tags=[name]) for name in "abcd")
    )

    won, *lost = sorted(responses, key=lambda response: response.status_code)
    assert {slug(response) for response in lost} == {(412, "precondition-failed")}
    for condition, status in (("nonsense", 412), ("*", 200), (f'"0", {won.headers["ETag"]}', 200)):
        assert (await patch(world, one, {"If-Match": condition})).status_code == status


async def test_an_upload_without_renditions(world):
    response = (await world.upload(processing=" None")).json()
    one = UUID(response["id"])
    own = response["links"]["self"]

    nothing = {"status": "completed", "processing": "none", "result": None, "rendition": None, "placeholder": None}
    assert response == response | nothing | {"renditions": {}}
    assert (
        (await world.get(f"{IMAGES}?status=completed")).json()["items"] == [response] == [(await world.get(own)).json()]
    )
    assert slug(await world.get(f"{own}/content")) == slug(await world.get(own, Accept="image/*")) == (404, "not-found")
    assert (await world.get(f"{own}/original")).content == PICTURE
    assert (await world.images.usage("alice")).stored_bytes == len(PICTURE)
    assert await world.images.make_all_due() == 0
    swept = await sweep(world.ports, HOUR, lambda _: asyncio.sleep(0, True))
    assert swept.superfluous == swept.without_object == []

    await world.http.put(f"{own}/renditions/small", json={"processing": "resize:8"}, headers=ALICE)
    job = await world.images.claim((await world.images.rendition(one, "resize:8")).id, HOUR)
    await world.images.complete(job.id, job.fence, RESULT)
    (later,) = (await world.get(IMAGES)).json()["items"]
    assert later == later | nothing
    assert {name: each["status"] for name, each in later["renditions"].items()} == {"small": "completed"}

    assert (await world.get(own, method="DELETE")).status_code == 200
    assert not world.blobs.objects
    assert not await world.images.scan(None, 1)


@pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
async def test_an_upload_without_renditions_has_one_event(world):
    one = await world.uploaded(processing="none")
    await patch(world, one, tags=["a"])
    assert [(row.type, row.image_id) for row in await world.images.execute(EVENTS.select())] == [
        ("image.completed", one)
    ]


async def test_a_name_is_found_however_its_accents_are_written(world):
    names = ("Mu\u0308nchen.jpg", "MÜNCHEN.jpg")
    stored = {(await world.images.add(image(filename=name), HOUR)).image.id for name in names}
    await world.uploaded(name="Munchen.jpg")
    for name in names:
        assert set(await listed(world, name=name)) == stored


async def test_a_name_is_found_in_capitals_or_not(world):
    variants = {
        "ΡΟΔΟΣ.jpg": ["ΡΟΔΟΣ", "ροδος", "ροδοσ", "ροδοσ.JPG"],
        "κόσμος.jpg": ["ΚΌΣ", "ΚΌΣΜΟΣ.JPG"],
        "İzmir.jpg": ["izmir", "İZMİR", "IZMIR", "i\u0307zmir"],
        "I\u0307stanbul.jpg": ["istanbul", "İstanbul"],
        "DİYARBAKIR.jpg": ["diyarbakır"],
        "Straße.jpg": ["STRASSE", "STRAẞE"],
        "bursa.jpg": ["BURſA"],
    }
    stored = {name: (await world.images.add(image(filename=name), HOUR)).image.id for name in variants}
    for name, parts in variants.items():
        for part in parts:
            assert await listed(world, name=part) == [stored[name]], part


@pytest.mark.slow
@pytest.mark.parametrize(
    "spellings",
    [("İzmir", "izmir", "İZMİR"), ("ΡΟΔΟΣ", "ροδοσ"), ("İi" * 20, "i" * 40, "iİ" * 20)],
    ids=["i", "sigma", "long"],
)
async def test_a_tag_is_found_in_capitals_or_not(world, spellings):
    for near in (spellings[0][:-1], f"{spellings[0]}x"):
        await world.uploaded(tag=[near, "sea"])
    await world.images.add(image(owner="bob", tags=(spellings[1],)), HOUR)
    stored = []
    for number, tags in enumerate([*spellings, list(spellings)]):
        stored.insert(
            0, await world.uploaded(tag=[*([tags] if isinstance(tags, str) else tags), "sea"], key=str(number))
        )
        for tag in spellings:
            assert await listed(world, tag=tag, limit=2) == await listed(world, tag=["sea", tag]) == stored
            assert await listed(world, tag=[tag, spellings[0]], status="queued") == stored
            assert await listed(world, tag=tag, key=str(number)) == stored[:1]
    assert await listed(world, tag=[spellings[0], "hill"]) == []
    assert len(await listed(world, ADMIN, tag=spellings[0])) == len(stored) + 1


async def test_a_ticket_gives_its_labels_and_hides_them(world):
    options = {"tags": ["A"], "metadata": {"n": 1}, "processing": "none"}
    url = (await world.http.post("/api/v1/tickets", json=options, headers=ALICE)).json()["url"]
    response = (await world.http.post(url, files={"image": PICTURE}, data={"tag": "b"})).json()
    assert not {"tags", "metadata", "key", "owner"} & set(response)
    stored = await world.images.get(UUID(response["id"]))
    assert (stored.tags, stored.metadata, stored.renditions) == (("a",), {"n": 1}, ())


async def test_an_image_without_renditions_keeps_the_best_placeholder_of_its_later_ones(world):
    without = await world.uploaded(processing="none")
    usual = await world.uploaded()

    async def after(image_id, steps, color, size=(8, 6)):
        """Returns the image's colour after a link's picture is completed.

        Also returns whether readers were told of a new version.
        """
        before = await world.images.get(image_id)
        requested = further_rendition(
            before, parse(steps), world.app.state.gateway.renditions, Priority.HIGH, AskedBy.LINK
        )
        job = await world.images.claim((await world.images.add_rendition(requested, None, HOUR, 9)).id, HOUR)
        before = await world.images.get(image_id)
        result = replace(RESULT, width=size[0], height=size[1], color=color, thumbhash="AAAA")
        affected = (await world.images.complete(job.id, job.fence, result)).affected
        now = await world.images.get(image_id)
        assert affected == ([now] if now.version > before.version else [])
        (item,) = (each for each in (await world.get(IMAGES)).json()["items"] if each["id"] == str(image_id))
        return item["placeholder"] and item["placeholder"]["color"], bool(affected)

    assert await after(without, "resize:8|grayscale", "#111111") == ("#111111", True)
    assert await after(without, "resize:8x8:fill", "#222222", (8, 8)) == ("#111111", False)
    assert await after(without, "resize:8|format:webp", "#333333") == ("#333333", True)
    assert await after(without, "resize:8", "#444444") == ("#333333", False)
    assert await after(usual, "resize:8", "#555555") == (None, False)

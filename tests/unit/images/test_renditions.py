"""Several pictures from one upload, as clients ask for them."""

from collections.abc import AsyncIterator
from datetime import timedelta
from typing import Any
from uuid import UUID

import httpx
import pytest

from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import THROTTLED_FROM_FENCE
from common.domain.processings.processing import DEFAULT
from tests.support.api.gateway import ALICE, BOB, PICTURE, RESULT, World, running, slug
from tests.support.rows.stored_rows import set_job_columns

PRESETS = {"thumb": "resize:200x200:fill|format:webp"}


@pytest.fixture
async def world() -> AsyncIterator[World]:
    async with running(presets=PRESETS, max_renditions=4) as world:
        yield world


async def sent(world: World, *renditions: str, **form: Any) -> httpx.Response:
    files = {"image": ("cat.jpg", PICTURE)}
    return await world.http.post(
        "/api/v1/upload", headers=ALICE, files=files, data={"rendition": list(renditions), **form}
    )


async def put(world: World, image_id: UUID | str, name: str, body: Any, **headers: str) -> httpx.Response:
    return await world.http.put(f"/api/v1/images/{image_id}/renditions/{name}", headers={**ALICE, **headers}, json=body)


async def complete_all(world: World, image_id: UUID) -> None:
    for row in [row.job for row in world.images.rows.values()]:
        if row.image_id == image_id and not row.rendition.status.is_final:
            await world.complete(row.id)
    whole = await world.images.get(image_id)
    assert whole is not None
    await world.cache.put(whole)


@pytest.mark.parametrize(
    ("renditions", "form", "made"),
    [
        ([], {}, {"default": DEFAULT}),
        ([], {"processing": "resize:400"}, {"default": "resize:400"}),
        (["thumb=resize:20", "large=resize:40:down"], {}, {"thumb": "resize:20", "large": "resize:40:down"}),
        (["thumb=resize:20"], {"processing": ""}, {"thumb": "resize:20"}),
        (["thumb=resize:20"], {"processing": "flip"}, {"default": "flip", "thumb": "resize:20"}),
        (["thumb"], {}, PRESETS),
        (["a=@thumb", "b=resize:200x200:fill|format:webp"], {}, dict.fromkeys("ab", PRESETS["thumb"])),
    ],
)
async def test_an_upload_names_its_renditions(
    world: World, renditions: list[str], form: dict[str, str], made: dict[str, str]
) -> None:
    response = await sent(world, *renditions, **form)

    assert response.status_code == 202, response.text
    image = response.json()
    assert {name: rendition["processing"] for name, rendition in image["renditions"].items()} == made
    assert (image["rendition"], image["processing"]) == next(iter(made.items()))
    assert len(world.images.rows) == len(set(made.values()))
    # One message for all of them, and the original is stored once.
    assert sum((await world.queue.depths()).values()) == len(world.blobs.objects) == 1


@pytest.mark.parametrize(
    ("renditions", "says"),
    [
        (["a=flip", "a=mirror"], "the name a is given twice"),
        ([f"r{number}=resize:{number + 1}" for number in range(21)], "may be given 20 times"),
        (["big"], "unknown preset"),
        (["Thumb=flip"], "NAME=STEPS"),
        (["=flip"], "NAME=STEPS"),
        ([f"{'a' * 33}=flip"], "NAME=STEPS"),
        (["a=flop"], "unknown step"),
        (["ok=flip", "a=crop:9000x1+0+0"], "reaches beyond the picture"),
    ],
)
async def test_a_wrong_rendition_is_named_and_nothing_is_left(world: World, renditions: list[str], says: str) -> None:
    response = await sent(world, *renditions)

    assert response.status_code == 422, response.text
    assert says in response.json()["detail"]
    assert not world.images.rows
    assert not world.blobs.objects


async def test_an_upload_may_ask_for_no_more_than_an_image_may_have(world: World) -> None:
    response = await sent(world, *(f"r{number}=resize:{number}" for number in range(1, 6)))

    assert slug(response) == (409, "too-many-renditions")
    assert not world.images.rows


async def test_each_rendition_has_a_state_and_bytes_of_its_own(world: World) -> None:
    image_id = UUID((await sent(world, "thumb=resize:20", "large=resize:40")).json()["id"])
    large = next(row.job for row in world.images.rows.values() if row.job.rendition.processing == "resize:40")
    assert slug(await world.get("/api/v1/images/{}/renditions/large", image_id)) == (409, "not-ready")
    await world.complete(large.id)

    response = await world.get("/api/v1/images/{}/renditions/large", image_id)
    assert (response.status_code, response.content) == (200, RESULT)
    assert response.headers["Content-Type"] == "image/jpeg"
    assert (await world.get("/api/v1/images/{}/renditions/large", image_id, "HEAD")).headers["Content-Length"] == str(
        len(RESULT)
    )
    state = (await world.get("/api/v1/images/{}/renditions/large", image_id, Accept="application/json")).json()
    assert (state["status"], state["result"]["size_bytes"]) == ("completed", len(RESULT))
    assert state["result"]["download_url"] == state["links"]["self"] == f"/api/v1/images/{image_id}/renditions/large"
    assert slug(await world.get("/api/v1/images/{}/renditions/thumb", image_id)) == (409, "not-ready")
    assert slug(await world.get("/api/v1/images/{}/content", image_id)) == (409, "not-ready")
    assert slug(await world.get("/api/v1/images/{}/renditions/other", image_id)) == (404, "not-found")
    assert (await world.get("/api/v1/images/{}", image_id)).json()["status"] == "processing"


async def test_a_failed_rendition_does_not_affect_the_others(world: World) -> None:
    image_id = UUID((await sent(world, "thumb=resize:20", "large=resize:40")).json()["id"])
    first, second = (row.job for row in world.images.rows.values())
    await world.complete(first.id)
    await world.fail(second.id)
    whole = await world.images.get(image_id)
    assert whole is not None
    await world.cache.put(whole)

    image = (await world.get("/api/v1/images/{}", image_id)).json()

    assert (image["status"], image["error"]["code"]) == ("failed", "corrupt-image")
    assert [rendition["status"] for rendition in image["renditions"].values()] == ["completed", "failed"]
    assert (await world.get("/api/v1/images/{}/content", image_id)).content == RESULT
    assert slug(await world.get("/api/v1/images/{}/renditions/large", image_id)) == (409, "processing-failed")


async def test_a_rendition_is_made_later_and_once(world: World) -> None:
    image_id = await world.completed()

    made = await put(world, image_id, "thumb", {"processing": "@thumb", "priority": "low"})
    again = await put(world, image_id, "thumb", {"processing": PRESETS["thumb"]})

    assert (made.status_code, again.status_code) == (202, 202)
    assert made.json() | {"status": "queued"} == again.json()
    assert (made.json()["status"], made.json()["processing"]) == ("uploaded", PRESETS["thumb"])
    assert (await world.queue.depths())["low"] == 1
    await complete_all(world, image_id)
    there = await put(world, image_id, "thumb", {"processing": "@thumb"})
    assert (there.status_code, there.json()["status"]) == (200, "completed")
    assert len(world.images.rows) == 2
    image = (await world.get("/api/v1/images/{}", image_id)).json()
    assert list(image["renditions"]) == ["default", "thumb"]


async def test_a_name_that_gets_another_processing_means_the_new_picture(world: World) -> None:
    image_id = await world.completed()
    await put(world, image_id, "thumb", {"processing": "resize:20"})
    await complete_all(world, image_id)

    assert (await put(world, image_id, "thumb", {"processing": "resize:30"})).status_code == 202

    assert slug(await world.get("/api/v1/images/{}/renditions/thumb", image_id)) == (409, "not-ready")
    await complete_all(world, image_id)
    assert (await world.get("/api/v1/images/{}/renditions/thumb", image_id)).status_code == 200
    assert len(world.images.rows) == 3


async def test_a_failed_rendition_is_retried(world: World) -> None:
    image_id = await world.failed()

    response = await put(world, image_id, "default", {"processing": DEFAULT})

    assert (response.status_code, response.json()["status"]) == (202, "queued")
    row = world.images.rows[image_id].job
    assert (row.rendition.status, row.rendition.attempts) == (ImageStatus.QUEUED, 0)


async def test_a_retry_gets_one_message_and_does_not_use_that_of_another_image(world: World) -> None:
    image_id = await world.failed()
    before = sum((await world.queue.depths()).values())

    for _ in range(3):
        await put(world, image_id, "default", {"processing": DEFAULT})

    assert sum((await world.queue.depths()).values()) == before + 1


async def test_a_rendition_that_always_fails_is_retried_once_a_minute(world: World) -> None:
    image_id = await world.failed()
    await set_job_columns(world.images, image_id, fence=THROTTLED_FROM_FENCE)

    response = await put(world, image_id, "default", {"processing": DEFAULT})
    assert (response.status_code, response.json()["status"]) == (200, "failed")

    await set_job_columns(world.images, image_id, updated_at=await world.images.now() - timedelta(minutes=2))
    response = await put(world, image_id, "default", {"processing": DEFAULT})
    assert (response.status_code, response.json()["status"]) == (202, "queued")


async def test_an_image_has_a_limited_number(world: World) -> None:
    image_id = await world.completed()
    for width in (10, 20, 30):
        assert (await put(world, image_id, f"w{width}", {"processing": f"resize:{width}"})).status_code == 202

    assert slug(await put(world, image_id, "w40", {"processing": "resize:40"})) == (409, "too-many-renditions")


@pytest.mark.parametrize(
    ("name", "body", "expected"),
    [
        ("thumb", {}, (422, "validation")),
        ("thumb", {"processing": "flop"}, (422, "invalid-processing")),
        ("thumb", {"processing": "flip", "color": "red"}, (422, "validation")),
        ("thumb", {"processing": "flip", "priority": "now"}, (422, "validation")),
        ("Thumb", {"processing": "flip"}, (422, "validation")),
        ("thumb", {"processing": "flip" * 9000}, (413, "too-large")),
        ("thumb", [], (422, "validation")),
    ],
)
async def test_a_wrong_request_makes_nothing(world: World, name: str, body: Any, expected: tuple[int, str]) -> None:
    image_id = await world.completed()

    assert slug(await put(world, image_id, name, body)) == expected
    assert len(world.images.rows) == 1


async def test_nobody_adds_to_anothers_image(world: World) -> None:
    image_id = await world.completed()

    response = await world.http.put(f"/api/v1/images/{image_id}/renditions/a", headers=BOB, json={"processing": "flip"})

    assert slug(response) == (404, "not-found")


async def test_deleting_the_image_deletes_all_of_it(world: World) -> None:
    image_id = UUID((await sent(world, "thumb=resize:20", "large=resize:40")).json()["id"])
    await complete_all(world, image_id)

    assert (await world.http.delete(f"/api/v1/images/{image_id}", headers=ALICE)).status_code == 200

    assert not world.images.rows
    assert not world.blobs.objects

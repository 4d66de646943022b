"""An area that lies wholly outside the picture is refused where the owner has sent it."""

import pytest

from cli.pictures.renditions.add_to_all import add_to_all
from cli.pictures.renditions.selection import Selection
from common.domain.processings.processing import parse
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import CAT, OLD, shop, status

# The picture has 64 × 48 pixels.
MISSING = "resize:32|redact:10x10+40+30"
PRESETS = {"presets": {"plate": MISSING}}


def assert_refused(response):
    assert response.status_code == 422, response.text
    assert "32 × 24" in response.json()["detail"]


async def upload(world, **fields):
    return await world.http.post("/api/v1/images", files={"file": ("a.jpg", OLD)}, data=fields, headers=ALICE)


async def send(world, way, image_id, processing):
    image = f"/api/v1/images/{image_id}"
    body = {"processing": processing}
    match way:
        case "upload":
            return await upload(world, **body)
        case "further":
            return await upload(world, processing="resize:9", rendition=f"b={processing}")
        case "ticket":
            ticket = await world.http.post("/api/v1/tickets", json=body, headers=ALICE)
            return await world.http.post(ticket.json()["url"], files={"file": ("a.jpg", OLD)})
        case "put":
            return await world.http.put(f"{image}/renditions/b", json=body, headers=ALICE)
        case "remake":
            return await world.http.put(f"{image}/renditions/default", json=body | {"remake": True}, headers=ALICE)
        case "link":
            return await world.http.post(f"{image}/links", json=body, headers=ALICE)
    return await world.http.get(f"{image}/preview", params=body, headers=ALICE)


@pytest.mark.parametrize("way", ["upload", "further", "ticket", "put", "remake", "link", "preview"])
async def test_sent_steps_are_refused_and_a_preset_is_not(way):
    async with shop(PRESETS) as world:
        image_id = await world.uploaded(content=OLD, processing="resize:9")
        assert_refused(await send(world, way, image_id, MISSING))
        if way != "remake":  # the fake store can't queue one
            assert (await send(world, way, image_id, "@plate")).is_success


@pytest.mark.parametrize(
    ("processing", "expected"),
    [
        ("redact:10x10+40+30|resize:32", 202),
        ("resize:32|redact:10x10+31+23", 202),
        ("resize:32|redact:10x10+32+0", 422),
        ("resize:32|redact:10x10+0+24", 422),
        ("redact:5x5+0+0|rotate:90|redact:5x5+50+0", 422),
        ("trim|redact:5x5+63+47", 202),
        ("trim|redact:5x5+64+0", 422),
        # A trim may leave an upright picture, which is higher after the resize than the untrimmed one.
        ("trim|resize:32|redact:5x5+0+30", 202),
    ],
)
async def test_only_an_area_that_is_certainly_outside_is_refused(processing, expected):
    async with shop() as world:
        assert (await upload(world, processing=processing)).status_code == expected


async def test_the_operators_steps_and_an_images_own_steps_go_on_working():
    async with shop({"default_processing": MISSING}, defaults="steps=redact:5x5+900+900") as world:
        image_id = (await upload(world)).json()["id"]
        for way in ("put", "link", "preview"):
            assert (await send(world, way, image_id, MISSING)).is_success
        assert await status(world, CAT) == 200


async def test_links_for_many_images_leave_out_the_picture_that_the_area_misses():
    async with shop(PRESETS) as world:
        await world.uploaded(content=OLD, key="a", processing="none")
        for processing, has_url in ((MISSING, False), ("@plate", True)):
            body = {"keys": ["a"], "processing": processing}
            (item,) = (await world.http.post("/api/v1/links", json=body, headers=ALICE)).json()["items"]
            assert bool(item["url"]) == has_url


@pytest.mark.parametrize(("is_preset", "added_and_refused"), [(False, (0, 1)), (True, (1, 0))])
async def test_adding_to_all_images_refuses_the_picture_that_the_area_misses(is_preset, added_and_refused):
    async with shop() as world:
        await world.uploaded(content=OLD, processing="none")
        policy = world.app.state.gateway.renditions
        adding = add_to_all(world.ports, "b", parse(MISSING), policy, Selection(), is_preset=is_preset)
        assert [(each.added, each.refused) async for each in adding] == [added_and_refused]

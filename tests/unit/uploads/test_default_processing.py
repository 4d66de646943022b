"""DEFAULT_PROCESSING: what an upload gets that names no processing and no rendition."""

import hashlib
import io

import pytest
from PIL import Image

from common.config.settings import Settings
from common.domain.ids import uuid7
from tests.support.api.gateway import ALICE, DEFAULTS, PICTURE, running, slug
from worker.app import upkeep_policy

ONCE = ALICE | {"Idempotency-Key": "one"}


async def by_form(world, picture=PICTURE, **fields):
    return await world.http.post("/api/v1/images", headers=ONCE, files={"image": picture}, data=fields)


async def by_ticket(world, picture=PICTURE):
    url = (await world.http.post("/api/v1/tickets", headers=ALICE)).json()["url"]
    return await world.http.post(url, files={"image": picture})


async def directly(world, picture=PICTURE):
    announced = {"size_bytes": len(picture), "sha256": hashlib.sha256(picture).hexdigest()}
    upload = (await world.http.post("/api/v1/uploads", headers=ALICE, json=announced)).json()
    await world.http.put(upload["upload"]["url"], content=picture)
    return await world.http.post(upload["links"]["complete"], headers=ONCE)


def change_default(world, text):
    world.app.state.gateway.settings = Settings(_env_file=None, default_processing=text)


def made(response):
    assert response.status_code == 202, response.text
    return {name: each["processing"] for name, each in response.json()["renditions"].items()}


@pytest.mark.parametrize("send", [by_form, by_ticket, directly])
@pytest.mark.parametrize(
    ("default", "expected"),
    [("Resize:30", {"default": "resize:30"}), ("@thumb", {"default": "resize:20"}), ("None", {})],
)
async def test_an_upload_that_names_nothing_gets_it_even_with_presets_only(world, send, default, expected):
    settings = Settings(_env_file=None, default_processing=default, presets={"thumb": "resize:20"}, presets_only=True)
    world.app.state.gateway.settings = settings

    assert made(await send(world)) == expected


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"processing": " "}, {"default": "resize:30"}),
        ({"processing": "flip"}, {"default": "flip"}),
        ({"processing": "none"}, {}),
        ({"rendition": "small=flip"}, {"small": "flip"}),
    ],
)
async def test_what_an_upload_names_comes_first(world, fields, expected):
    change_default(world, "resize:30")

    assert made(await by_form(world, **fields)) == expected


@pytest.mark.parametrize("empty", ["", " "])
async def test_empty_steps_elsewhere_are_refused(world, empty):
    path = f"/api/v1/images/{await world.uploaded()}"
    responses = [
        await by_form(world, rendition=f"thumb={empty}"),
        await world.http.post("/api/v1/tickets", headers=ALICE, json={"renditions": {"thumb": empty}}),
        await world.http.put(f"{path}/renditions/more", headers=ALICE, json={"processing": empty}),
        await world.http.post(f"{path}/links", headers=ALICE, json={"processing": empty}),
        await world.http.get(f"{path}/preview", headers=ALICE, params={"processing": empty}),
    ]

    assert [(each.status_code, "at least one step" in each.text) for each in responses] == [(422, True)] * 5


@pytest.mark.parametrize("default", ["none", "flip"])
async def test_a_check_of_no_steps_names_the_default(default):
    async with running(default_processing=default) as world:
        listed = (await world.get("/api/v1/processing")).json()

    assert listed["processing"] == listed["default_processing"] == default


@pytest.mark.parametrize("send", [by_form, directly])
@pytest.mark.parametrize(
    ("before", "after"), [(DEFAULTS.default_processing, "none"), ("none", "flip"), ("flip", "mirror")]
)
async def test_a_retry_gets_the_first_image_after_the_setting_has_changed(world, send, before, after):
    change_default(world, before)
    first = await send(world)
    change_default(world, after)
    again = await send(world)

    assert (made(again), again.json()["id"]) == (made(first), first.json()["id"])
    assert slug(await by_form(world, processing="resize:9")) == (409, "idempotency-mismatch")


async def test_a_ticket_keeps_the_default_that_it_was_issued_with(world):
    change_default(world, "flip")
    url = (await world.http.post("/api/v1/tickets", headers=ALICE)).json()["url"]
    change_default(world, "none")

    assert made(await world.http.post(url, files={"image": PICTURE})) == {"default": "flip"}


def test_its_watermark_never_expires():
    mark_id = uuid7()

    assert upkeep_policy(Settings(_env_file=None, default_processing=f"watermark:{mark_id}")).preset_marks == {mark_id}


def blank(size, frames=1):
    pictures = [Image.new("L", size, number) for number in range(frames)]
    file = io.BytesIO()
    pictures[0].save(file, "GIF" if frames > 1 else "PNG", save_all=frames > 1, append_images=pictures[1:])
    return file.getvalue()


@pytest.mark.parametrize("send", [by_form, by_ticket, directly])
@pytest.mark.parametrize(
    ("size", "frames", "expected"),
    [
        ((390, 9000), 1, "resize:800:down|grayscale"),
        ((120, 160), 250, "resize:800:down|grayscale"),
        ((390, 7000), 1, "resize:800|grayscale"),
        ((120, 160), 3, "resize:800|grayscale"),
    ],
)
async def test_the_default_enlarges_only_within_the_limits(world, send, size, frames, expected):
    assert made(await send(world, blank(size, frames))) == {"default": expected}


async def test_the_operators_default_gives_way_too(world):
    change_default(world, "resize:900|format:png")

    assert made(await by_form(world, blank((390, 9000)))) == {"default": "resize:900:down|format:png"}


async def test_the_same_steps_are_refused_if_the_upload_names_them(world):
    response = await by_form(world, blank((390, 9000)), processing="resize:800|grayscale")

    assert slug(response) == (422, "invalid-processing")

"""DEFAULT_PROCESSING: what an upload gets that names no processing and no rendition."""

import hashlib

import pytest

from common.config.settings import Settings
from common.domain.ids import uuid7
from tests.support.gateway import ALICE, DEFAULTS, PICTURE, running, slug
from worker.app import upkeep_policy

ONCE = ALICE | {"Idempotency-Key": "one"}
ANNOUNCED = {"size_bytes": len(PICTURE), "sha256": hashlib.sha256(PICTURE).hexdigest()}


async def by_form(world, **fields):
    return await world.http.post("/api/v1/images", headers=ONCE, files={"image": PICTURE}, data=fields)


async def by_ticket(world):
    url = (await world.http.post("/api/v1/tickets", headers=ALICE)).json()["url"]
    return await world.http.post(url, files={"image": PICTURE})


async def directly(world):
    upload = (await world.http.post("/api/v1/uploads", headers=ALICE, json=ANNOUNCED)).json()
    await world.http.put(upload["upload"]["url"], content=PICTURE)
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
        # Earlier releases of `push` send this, and need a result.
        ({"rendition": "default="}, {"default": "resize:800|grayscale"}),
    ],
)
async def test_what_an_upload_names_comes_first(world, fields, expected):
    change_default(world, "resize:30")

    assert made(await by_form(world, **fields)) == expected


async def test_outside_uploads_an_empty_processing_keeps_its_meaning():
    async with running(default_processing="none") as world:
        path = f"/api/v1/images/{await world.uploaded()}/renditions/more"
        added = (await world.http.put(path, headers=ALICE, json={"processing": ""})).json()
        listed = (await world.get("/api/v1/processing")).json()

    assert added["processing"] == listed["processing"] == "resize:800|grayscale"
    assert listed["default_processing"] == "none"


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

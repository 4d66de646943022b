"""Asking what may be asked for, before there is a picture."""

from unittest.mock import ANY

from tests.support.api.gateway import ALICE, running, slug

PROCESSING = "/api/v1/processing"
PRESETS = {"thumb": "resize:200x200:fill|format:webp"}


async def test_it_says_how_the_service_reads_a_processing() -> None:
    async with running(presets=PRESETS) as world:
        for text, canonical in {
            "format:webp|resize:400": "resize:400|format:webp",
            "@thumb": PRESETS["thumb"],
            "": "resize:800|grayscale",
        }.items():
            response = await world.http.get(PROCESSING, headers=ALICE, params={"processing": text})

            expected = {
                "processing": canonical,
                "asked_processing": None,
                "presets": PRESETS,
                "presets_only": False,
                "image_id": None,
                "source_url": None,
            }
            expected["default_processing"] = "resize:800|grayscale"
            assert response.json() == expected | {
                "steps": ANY,
                "ignored": [],
                "remarks": [],
                "needs_signature": False,
                "would_uncover": False,
            }, text
        assert (await world.get(PROCESSING)).json()["processing"] == "resize:800|grayscale"


async def test_it_says_what_is_wrong() -> None:
    async with running(presets=PRESETS, presets_only=True) as world:
        for text, detail in {
            "resize:big": "resize:big",
            "@small": "the presets are: @thumb",
            "resize:400": "only presets",
        }.items():
            response = await world.http.get(PROCESSING, headers=ALICE, params={"processing": text})

            assert slug(response) == (422, "invalid-processing")
            assert detail in response.json()["detail"]


async def test_it_needs_a_token() -> None:
    async with running() as world:
        assert slug(await world.http.get(PROCESSING)) == (401, "unauthorized")


async def test_each_step_says_what_it_can_hide() -> None:
    async with running() as world:
        steps = (await world.http.get(PROCESSING, headers=ALICE)).json()["steps"]

    hiding = {step["name"]: step["hides"] for step in steps if step["hides"]}
    assert hiding == {"redact": ["area", "faces"], "blur": ["detail"], "pixelate": ["detail"]}

"""Trying a processing out: the list of steps, previews, and the translation between processings and URLs."""

import asyncio
from urllib.parse import quote

import pytest

from common.domain.accounts.principal import Principal
from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import parse
from common.domain.steps import STEPS
from common.domain.steps.output import OUTPUT
from common.errors import PictureRefused, Unavailable
from common.ports.blob_store import Bucket
from common.ports.renderer import FACE_MODELS
from gateway import client_wait
from tests.support.api.gateway import ALICE, BOB, PICTURE, running, slug
from tests.support.api.previews import ask
from tests.support.by_path.sources import CAT, OLD, images, made, shop, shown, signed
from tests.support.by_path.variants import objects, small_and_large, watched
from tests.support.imaging import plugins

READER = {"Authorization": "Bearer reader-token"}
PRESETS = {"thumb": "resize:20x20:fill|format:webp"}


def with_reader(world):
    reader = Principal(subject="alice", roles=frozenset({"reader"}), key_name="site")
    verify = world.tokens.verify

    async def verified(token):
        return reader if token == "reader-token" else await verify(token)

    world.tokens.verify = verified


async def preview(world, image_id, processing, who=ALICE, method="GET", **headers):
    address = f"/api/v1/images/{image_id}/preview"
    return await world.http.request(method, address, headers=who | headers, params={"processing": processing})


async def copy_of_cat(world):
    await shown(world, signed(CAT))
    return (await images(world))[0]["id"]


async def test_every_step_is_listed_with_examples_and_ranges_that_parse():
    with plugins.installed("Border"):
        async with running() as world:
            steps = {each["name"]: each for each in (await ask(world)).json()["steps"]}

        assert set(steps) == {*STEPS, *OUTPUT}
        assert [name for name, each in steps.items() if each["is_plugin"]] == ["border"]
        assert [each["kind"] for each in steps["border"]["arguments"]] == ["integer", "color", "number", "choice"]
        assert steps["resize"]["arguments"] is None
        for name, step in steps.items():
            texts = [*step["examples"]]
            for argument in (step["arguments"] or [])[:1]:
                values = argument["choices"] or {argument["minimum"], argument["maximum"]} - {None}
                texts += [f"{name}:{value}" for value in values if value != "auto"]
            assert all(parse(text) for text in texts)


@small_and_large
@pytest.mark.parametrize("method", ["GET", "HEAD"])
async def test_a_preview_has_a_links_quality_and_leaves_nothing(picture, method):
    async with watched(picture) as world:
        image_id = await world.uploaded(processing="none")

        response = await preview(world, image_id, "resize:20", method=method)

        assert (response.status_code, response.content) == (200, picture if method == "GET" else b"")
        assert (response.headers["Cache-Control"], response.headers["Content-Length"]) == ("private", str(len(picture)))
        assert [(call.processing, call.options.is_quick) for call in world.calls] == [("resize:20", False)]
        assert (objects(world), world.images.rows) == ({}, {})


async def test_a_preview_takes_what_a_link_takes():
    async with shop({"presets": PRESETS}) as world:
        image_id = await world.uploaded(processing="none")
        mark = await world.uploaded(content=OLD, processing="none")

        for text, rendered in {
            "resize:20|format:auto": "resize:20|format:avif",
            "@thumb": PRESETS["thumb"],
            f"watermark:{mark}": parse(f"watermark:{mark}").canonical,
        }.items():
            assert (await preview(world, image_id, text, Accept="image/avif")).text == made(PICTURE, rendered)
        for text in ("crop:900x900+0+0", "page:2", "watermark:01936c2e-7b1a-7c3d-9e4f-5a6b7c8d9e0f", "shiny"):
            assert slug(await preview(world, image_id, text)) == (422, "invalid-processing")


async def test_readers_get_no_preview_and_presets_only_applies():
    async with shop({"presets": PRESETS, "presets_only": True}) as world:
        with_reader(world)
        image_id = await world.uploaded(processing="none")

        assert slug(await preview(world, image_id, "@thumb", READER)) == (403, "forbidden")
        assert slug(await preview(world, image_id, "resize:20|format:auto")) == (422, "invalid-processing")
        assert slug(await ask(world, image=image_id, processing="resize:20")) == (422, "invalid-processing")
        assert (await preview(world, image_id, "@thumb")).status_code == 200


async def test_a_preview_says_why_it_failed_and_does_without_face_models():
    async with shop() as world:
        image_id = await world.uploaded(processing="none")
        world.renderer._errors += [
            PictureRefused(FailureCode.CORRUPT_IMAGE, "It is cut off."),
            Unavailable(FACE_MODELS, "none"),
        ]

        assert slug(await preview(world, image_id, "flip")) == (409, "processing-failed")
        assert (await preview(world, image_id, "resize:9x9:fill:face")).text == made(PICTURE, "resize:9x9:fill:auto")


async def test_a_preview_fetches_a_copys_lost_file_again():
    async with shop() as world:
        image_id = await copy_of_cat(world)
        del world.blobs.objects[Bucket.RAW, image_id]

        assert (await preview(world, image_id, "flip")).text == made(OLD, "flip")


async def test_a_preview_whose_client_has_left_is_dropped(monkeypatch):
    monkeypatch.setattr("gateway.previews.preview_image.LONGEST_WAIT_SECONDS", 3600)
    monkeypatch.setattr(client_wait, "UNWATCHED_SECONDS", 0)
    async with running() as world:
        began = asyncio.Event()
        dropped = asyncio.Event()

        async def never(request):
            began.set()
            try:
                await asyncio.Event().wait()
            finally:
                dropped.set()

        class Leaving:
            accept = ""

            async def disconnection(self):
                await began.wait()
                return ConnectionResetError()

        world.ports.renders.call = never
        image = await world.images.get(await world.uploaded(processing="none"))
        with pytest.raises(ConnectionResetError):
            await world.app.state.gateway.previews.render(
                Leaving(), Principal(subject="alice"), image, "flip", is_preset=False
            )
        await dropped.wait()


@pytest.mark.slow
async def test_a_source_url_is_as_plain_as_it_can_be_and_shows_the_same_picture():
    async with shop() as world:
        image_id = await copy_of_cat(world)
        for text, expected in {
            "resize:32": f"{CAT}?w=32",
            "resize:20x20:fill:auto|format:auto": f"{CAT}?w=20&h=20&fit=crop&crop=entropy&auto=format",
            "resize:20x20:fill:top-left|format:webp": f"{CAT}?w=20&h=20&fit=crop&crop=top,left&fm=webp",
            "resize:32|rotate:90": f"{CAT}?h=32&rot=270&rot-type=pivot",
            "resize:32|quality:80|format:auto": f"{CAT}?w=32&auto=format",
            "resize:32|quality:85": f"{CAT}?w=32&q=85",
            "resize:640": signed(f"{CAT}?w=640"),
            "resize:32|blur:2": signed(f"{CAT}?w=32&blur=10"),
            "resize:30x30|pad:30x30|background:ff0000": f"{CAT}?w=30&h=30&fit=fill&bg=ff0000",
            "blur:2|resize:32": signed(f"{CAT}?steps=blur:2%7Cresize:32"),
        }.items():
            url = (await ask(world, image=image_id, processing=text)).json()["source_url"]
            assert url == world.settings.base_url + expected

            read = (await ask(world, url=url)).json()
            assert read["image_id"] == image_id
            assert (await preview(world, image_id, read["processing"])).text == await shown(world, expected)


async def test_a_source_url_turns_defaults_off_and_is_never_signed_for_a_reader():
    async with shop(defaults="auto=format&q=40") as world:
        with_reader(world)
        image_id = await copy_of_cat(world)
        elsewhere = await world.uploaded(key="other/cat.jpg")

        url = (await ask(world, image=image_id, processing="resize:640")).json()["source_url"]
        assert await shown(world, url.removeprefix(world.settings.base_url)) == made(OLD, "resize:640|quality:80")
        assert (await ask(world, READER, image=image_id, processing="resize:640")).json()["source_url"] is None
        assert (await ask(world, image=elsewhere, processing="resize:32")).json()["source_url"] is None
        assert slug(await ask(world, BOB, image=image_id, processing="resize:32")) == (404, "not-found")


async def test_a_query_alone_is_read_for_an_image():
    async with shop() as world:
        image_id = await copy_of_cat(world)
        read = (await ask(world, image=image_id, url="?w=32&h=16&fit=crop&auto=format&format=png")).json()
        assert (read["image_id"], read["processing"], read["ignored"]) == (
            image_id,
            "resize:32x16:fill|format:auto",
            ["format"],
        )
        assert slug(await ask(world, BOB, image=image_id, url="?w=32")) == (404, "not-found")
        for url in ("?w=wide", "?mark=logo.png", f"{CAT}?w=32"):
            assert slug(await ask(world, image=image_id, url=url)) == (422, "validation"), url


async def test_a_url_in_any_dialect_tells_only_its_owner_the_image_and_the_steps():
    async with shop(host="img.example.com") as world:
        image_id = await copy_of_cat(world)
        origin = "http://127.0.0.1:9/media/cat.jpg"
        for url, processing in {
            world.settings.link(image_id, "resize:32|format:auto"): "resize:32|format:auto",
            f"https://cdn.example.com{CAT}?w=32&auto=format": "resize:32|quality:80|format:auto",
            "https://img.example.com/cat.jpg?w=32&fm=png": "resize:32|format:png",
            f"/imgproxy/unsafe/w:32/plain/{origin}": "resize:32|quality:80",
            f"/thumbor/unsafe/32x0/{quote(origin, safe='')}": "resize:32|quality:80",
        }.items():
            read = (await ask(world, url=url)).json()
            assert (read.get("image_id"), read.get("processing")) == (image_id, processing), (url, read)
            assert slug(await ask(world, BOB, url=url)) == (404, "not-found")

        world.origin.files["dog.jpg"] = OLD
        assert slug(await ask(world, BOB, url="/s/shop/dog.jpg")) == (404, "not-found")
        assert world.origin.opened == ["cat.jpg"]
        fetched = (await ask(world, url="/s/shop/dog.jpg?w=32")).json()
        assert (await preview(world, fetched["image_id"], fetched["processing"])).text == made(
            OLD, "resize:32|quality:80"
        )
        assert slug(await ask(world, url="/s/shop/none.jpg")) == (404, "not-found")
        for url in ("", "http://[", "https://example.com/cat.jpg"):
            assert slug(await ask(world, url=url)) == (422, "validation")

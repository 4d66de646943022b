"""What becomes of a source's copy, and of the owner's work on it, when the origin changes or fails."""

import time
from contextlib import contextmanager
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from common.domain.images.rendition import FailureCode
from common.errors import OriginRefused, PictureRefused, RateLimited
from gateway.sources import find_image, look_up_path, recent_failures
from tests.support.api.gateway import ALICE, slug
from tests.support.by_path.sources import (
    CAT,
    DAMAGED,
    LABELS,
    NEW,
    OLD,
    images,
    label,
    labels,
    made,
    shop,
    shown,
    status,
)
from tests.support.polling import eventually


@contextmanager
def later(seconds):
    clock = SimpleNamespace(monotonic=lambda: time.monotonic() + seconds, time=time.time)
    with (
        patch.object(recent_failures, "time", clock),
        patch.object(find_image, "time", clock),
        patch.object(look_up_path, "time", clock),
    ):
        yield


@pytest.mark.parametrize("content", [OLD, NEW], ids=["same", "new"])
async def test_a_404_hides_a_labelled_copy_until_its_file_is_back(content):
    async with shop(max_age=0) as world:
        await shown(world)
        await label(world)
        del world.origin.files["cat.jpg"]
        assert await status(world) == 404
        world.origin.failing = True
        assert await status(world) == 502
        world.origin.failing = False
        world.origin.files["cat.jpg"] = DAMAGED
        with later(10):
            assert await status(world) == 415
        world.origin.files["cat.jpg"] = content
        with later(20):
            assert await shown(world) == made(content, "resize:32|quality:80")
        assert await labels(world) == [LABELS]


async def test_a_link_that_was_never_followed_outlasts_a_404_and_new_bytes():
    async with shop(max_age=0) as world:
        await shown(world)
        address = f"/api/v1/images/{(await images(world))[0]['id']}/links"
        link = (await world.http.post(address, json={"processing": "resize:9"}, headers=ALICE)).json()["url"]
        del world.origin.files["cat.jpg"]
        assert await status(world) == 404
        world.origin.files["cat.jpg"] = NEW

        assert (await shown(world), await shown(world, link)) == (
            made(NEW, "resize:32|quality:80"),
            made(OLD, "resize:9"),
        )


async def test_a_damaged_upload_leaves_the_copy():
    async with shop() as world:
        await shown(world)
        await world.uploaded(content=DAMAGED, key="shop/cat.jpg", processing="none", replace="true")

        async def has_failed():
            return "failed" in [image["status"] for image in await images(world)]

        await eventually(has_failed, "the upload's end")
        assert await shown(world, f"{CAT}?w=16") == made(OLD, "resize:16|quality:80")


@pytest.mark.parametrize("is_labelled", [False, True])
async def test_a_corrupt_copy_is_fetched_again(is_labelled):
    async with shop() as world:
        world.origin.files["cat.jpg"] = DAMAGED
        if is_labelled:
            # The file is fetched, but this size is refused before a worker reads it.
            with patch("gateway.sources.unsigned_budget.VisitorBill.admit", side_effect=RateLimited(2, 60, 30)):
                assert await status(world) == 429
            await label(world)
        assert [await status(world), await status(world)] == [415, 415]
        assert world.origin.opened == ["cat.jpg"]

        world.origin.files["cat.jpg"] = OLD
        with later(10):
            assert await shown(world) == made(OLD, "resize:32|quality:80")
        assert [image["tags"] for image in await images(world)] == [["cat"] if is_labelled else []]


@pytest.mark.parametrize("blamed", ["cat.jpg", "logo.jpg"])
async def test_damage_takes_no_other_variant_away_and_only_its_file_is_fetched_again(blamed):
    async with shop(defaults="mark=logo.jpg") as world:
        world.origin.files["logo.jpg"] = NEW
        stored = await shown(world)
        logo = await world.images.by_key("alice", "shop/logo.jpg")
        # A file's own text may name the watermark.
        damage = PictureRefused(
            FailureCode.CORRUPT_IMAGE, f"`{logo.id}` isn't closed.", logo.id if blamed == "logo.jpg" else None
        )
        with patch.object(world.renderer, "render", side_effect=damage):
            for seconds, fetched in (0, []), (100, [blamed]):
                with later(seconds):
                    assert [await status(world, f"{CAT}?w={width}") for width in (20, 20, 21)] == [415] * 3
                    assert (await shown(world), world.origin.opened[2:]) == (stored, fetched)


@pytest.mark.parametrize(
    ("content", "expected"), [(None, 404), ("fails", 502), (b"text", 415), (DAMAGED, 415)], ids=range(4)
)
async def test_a_copy_of_an_earlier_origin_is_never_shown(content, expected):
    async with shop() as world:
        await shown(world)
        await label(world)
        sources = world.app.state.gateway.url_parser.sources
        world.origin.files, world.origin.failing = {"cat.jpg": content} if content else {}, content == "fails"

        with patch.dict(sources, shop=replace(sources["shop"], origin="/moved/")):
            assert [await status(world, f"{CAT}?w={width}") for width in (7, 8)] == [expected] * 2
        assert await labels(world) == [LABELS]


@pytest.mark.parametrize(("kind", "without_fallback"), [("403", 404), ("html", 415), ("redirect", 502)])
@pytest.mark.parametrize("fallback", [None, "cat.jpg"])
async def test_a_refusal_of_a_path_without_a_copy_gets_the_fallback(kind, without_fallback, fallback):
    async with shop(fallback=fallback) as world:
        await shown(world)
        with patch.object(world.origin, "check", side_effect=OriginRefused(kind, "it refuses")):
            response = await world.http.get("/s/shop/dog.jpg?w=32")
            assert await shown(world) == made(OLD, "resize:32|quality:80")

        assert response.status_code == (404 if fallback else without_fallback)
        assert (response.text == made(OLD, "resize:32|quality:80")) == bool(fallback)


@pytest.mark.parametrize(("max_age", "is_failing", "seconds"), [(3600, False, 60), (20, False, 20), (0, True, 5)])
async def test_a_broken_image_neither_asks_the_origin_nor_spends_the_budget_each_time(max_age, is_failing, seconds):
    async with shop(max_age=max_age) as world:
        world.origin.failing, now = is_failing, time.monotonic()
        clock = SimpleNamespace(monotonic=lambda: now)
        with patch.object(recent_failures, "time", clock), patch.object(world.ports.budgets["shop"], "admit") as admit:
            first = slug(await world.http.get("/s/shop/dog.jpg"))
            now += seconds - 1
            assert slug(await world.http.get("/s/shop/dog.jpg?w=9")) == first
            assert (len(world.origin.opened), admit.await_count) == (1, 1)
            now += 2
            await world.http.get("/s/shop/dog.jpg")
            assert len(world.origin.opened) == 2


async def test_a_new_version_revalidates_once_and_within_the_budget():
    async with shop() as world:
        await shown(world, f"{CAT}?w=32&v=1")
        world.origin.files["cat.jpg"] = NEW
        assert await shown(world, f"{CAT}?w=32&v=1") == made(OLD, "resize:32|quality:80")

        with patch.object(world.ports.budgets["shop"], "admit", side_effect=RateLimited(2, 60, 30)):
            over = await world.http.get(f"{CAT}?w=32&v=2")
        assert (over.text, over.headers["Cache-Control"]) == (made(OLD, "resize:32|quality:80"), "public, max-age=10")

        for _ in range(2):
            response = await world.http.get(f"{CAT}?w=32&v=2")
            assert (response.text, response.headers["Cache-Control"]) == (
                made(NEW, "resize:32|quality:80"),
                "public, max-age=3600",
            )
        assert len(world.origin.opened) == 2

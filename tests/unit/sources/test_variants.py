"""A size by path is a cache entry: one call renders it, it is stored behind the response, and it can be made again."""

import asyncio
import hashlib
import random
import time
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from prometheus_client import REGISTRY

from common.adapters.rate_limiter import WindowRateLimiter
from common.domain.delivery.link import link_path
from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy, FailureCode
from common.domain.jobs.job import Lane
from common.domain.processings.processing import parse
from common.domain.sources.variant import TRAILER_BYTES, Variant
from common.errors import PictureRefused, RateLimited, RenderInterrupted
from common.formats import Format, Limits
from common.ports.blob_store import Bucket
from gateway.images import new_files
from gateway.images.add_rendition import RenditionPolicy, add_rendition, further_rendition
from gateway.sources import recent_failures
from tests.support.api.gateway import ALICE, slug, unavailable
from tests.support.by_path.sources import (
    CAT,
    DAMAGED,
    KEY,
    NEW,
    OLD,
    counted,
    flush,
    images,
    made,
    report_cost,
    shown,
    signed,
    status,
)
from tests.support.by_path.variants import LARGE, another_gateway, objects, small_and_large, watched
from tests.support.files.pictures import photo, saved
from tests.support.polling import eventually
from tests.support.worlds.fakes import FakeRenderer

URL = f"{CAT}?w=32"
MADE = made(OLD, "resize:32|quality:80")
SVG = b'<svg xmlns="http://www.w3.org/2000/svg" width="64" height="48"><rect width="9" height="9"/></svg>'
POLICY = RenditionPolicy(
    limits=Limits(), render_seconds=30, max_renditions=9, max_stored_bytes=None, stale_after=timedelta(1)
)


@asynccontextmanager
async def slow_store(world):
    """Variants are stored only after the block."""
    put = world.blobs.put
    may_store = asyncio.Event()

    async def held(bucket, *arguments, **options):
        if bucket is Bucket.PROCESSED:
            await may_store.wait()
        await put(bucket, *arguments, **options)

    with patch.object(world.blobs, "put", held):
        yield
        may_store.set()
    await flush(world)


async def stored_widths(world):
    await flush(world)
    return sorted(int(content.partition(b"resize:")[2][:2]) for content in objects(world).values())


def later(seconds):
    """Lets time pass for the failures of variants."""
    clock = patch.object(recent_failures, "time", wraps=time)
    clock.kwargs["monotonic"] = lambda: time.monotonic() + seconds
    return clock


def refuse(world, code, times=1):
    world.renderer._errors += [PictureRefused(code, "It is too much.") for _ in range(times)]


async def linked_size(world, width):
    """Makes a size as a link does, and returns its row."""
    upload = await world.images.by_key("alice", "shop/cat.jpg")
    new = further_rendition(upload, parse(f"resize:{width}|quality:80"), POLICY, Priority.HIGH, AskedBy.LINK)
    added = await add_rendition(world.ports, new, None, POLICY)

    async def is_made():
        return world.images.rows[added.id].due is None

    await eventually(is_made, "the linked size")
    return world.images.rows[added.id]


async def test_many_first_requests_cause_one_render_and_no_row_or_message():
    async with watched() as world:
        with patch.object(world.queue, "publish") as publish:
            assert set(await asyncio.gather(*(shown(world) for _ in range(20)))) == {MADE}
            await shown(world, signed(f"{CAT}?w=16"))
            await flush(world)

        assert [(each.processing, each.lane, each.options.is_quick) for each in world.calls] == [
            ("resize:32|quality:80", Lane("alice", True, True), True),
            ("resize:16|quality:80", Lane("alice", True), True),
        ]
        assert (len(world.images.uploads), world.images.rows, publish.call_count) == (1, {}, 0)


async def test_variant_is_stored_behind_the_response_and_read_by_another_gateway():
    async with watched() as world:
        async with slow_store(world):
            first = await world.http.get(URL)
            assert (first.text, await shown(world), objects(world)) == (MADE, MADE, {})
        (key,) = objects(world)
        assert (Bucket.PROCESSED, key) in world.blobs.unsynced
        assert not key.partition("/")[2].isdigit()

        await another_gateway(world)
        with patch("gateway.http.conditions.time", return_value=2**40):
            second = await world.http.get(URL)
            await another_gateway(world)
            assert (
                await world.http.get(URL, headers={"If-Modified-Since": second.headers["Last-Modified"]})
            ).status_code == 304
        assert (second.text, len(world.calls)) == (MADE, 1)
        assert first.headers["ETag"] == second.headers["ETag"] == f'"{hashlib.sha256(first.content).hexdigest()}"'


async def test_a_flush_waits_for_the_variant_that_is_being_stored(monkeypatch):
    monkeypatch.setattr("gateway.sources.find_variant.FLUSH_SECONDS", 60)
    async with watched() as world:
        put = world.blobs.put

        async def late_put(*arguments, **options):
            await asyncio.sleep(0.2)
            await put(*arguments, **options)

        await shown(world)
        await flush(world)
        with patch.object(world.blobs, "put", late_put):
            await shown(world, f"{CAT}?w=16")
            await flush(world)

            assert len(objects(world)) == 2


async def test_visitor_gets_the_picture_although_it_cannot_be_stored_or_counted():
    async with watched() as world:
        await shown(world)
        await flush(world)
        with patch.object(world.blobs, "put", unavailable), patch.object(world.ports.variants, "record", unavailable):
            await another_gateway(world)
            assert (await shown(world), await shown(world, f"{CAT}?w=16")) == (MADE, made(OLD, "resize:16|quality:80"))
            assert await stored_widths(world) == [32]


DAMAGES = {
    "missing": lambda _: None,
    "empty": lambda _: b"",
    "cut": lambda whole: whole[: -TRAILER_BYTES - 1],
    "zeroed": lambda whole: bytes(len(whole)),
    "zeroed before the trailer": lambda whole: bytes(len(whole) - TRAILER_BYTES) + whole[-TRAILER_BYTES:],
}


@small_and_large
@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.parametrize("is_known", [False, True], ids=["another gateway", "the same gateway"])
async def test_damaged_variant_is_made_again_and_never_sent(picture, damage, is_known):
    async with watched(picture) as world:
        await shown(world)
        await (flush if is_known else another_gateway)(world)
        ((key, whole),) = objects(world).items()
        del world.blobs.objects[Bucket.PROCESSED, key]
        if (left := DAMAGES[damage](whole)) is not None:
            world.blobs.objects[Bucket.PROCESSED, key] = left

        assert (await world.http.get(URL)).content == picture
        await another_gateway(world)
        assert (await world.http.get(URL)).content == picture
        assert (len(world.calls), world.origin.opened) == (2, ["cat.jpg"])


@small_and_large
async def test_no_response_shows_the_trailer(picture):
    async with watched(picture) as world:
        size = len(picture)
        for _ in range(2):
            assert (await world.http.get(URL)).content == picture
            assert (await world.http.head(URL)).headers["Content-Length"] == str(size)
            for asked in ("-5", f"{size - 5}-", f"{size - 5}-{size + 99}"):
                part = await world.http.get(URL, headers={"Range": f"bytes={asked}"})
                assert (part.content, part.headers["Content-Range"]) == (
                    picture[-5:],
                    f"bytes {size - 5}-{size - 1}/{size}",
                )
            assert (await world.http.get(URL, headers={"Range": f"bytes={size}-"})).status_code == 416
            await another_gateway(world)
        assert len(world.calls) == 1


async def test_deleting_an_image_deletes_its_variants_and_one_that_is_stored_later():
    async with watched() as world:
        await shown(world)
        assert await stored_widths(world) == [32]
        async with slow_store(world):
            await shown(world, f"{CAT}?w=16")
            await world.get("/api/v1/images/{}", (await images(world))[0]["id"], "DELETE")
            assert objects(world) == {}
        assert (objects(world), await world.ports.variants.charged_bytes("shop")) == ({}, 0)


async def test_image_keeps_max_renditions_variants_beside_its_links():
    async with watched(settings={"max_renditions": 2}) as world:
        before = counted("evictions")
        for width in range(11, 16):
            await shown(world, f"{CAT}?w={width}")
        assert (len(await stored_widths(world)), counted("evictions")) == (2, before + 3)

        for width in (20, 21):
            await shown(world, link_path(KEY, (await images(world))[0]["id"], f"resize:{width}"))
        await shown(world, f"{CAT}?w=16")
        assert (await stored_widths(world))[2:] == [20, 21]


async def test_source_stays_within_max_bytes():
    async with watched(max_bytes=3 * len(MADE)) as world:
        for width in range(10, 15):
            await shown(world, f"{CAT}?w={width}")
        assert len(await stored_widths(world)) == 3
        assert await world.ports.variants.charged_bytes("shop") == 3 * len(MADE)


async def test_owners_rendition_is_served_without_render_or_budget_until_its_object_is_lost():
    async with watched() as world:
        await shown(world, f"{CAT}?w=10")
        linked = await linked_size(world, 32)
        with patch.object(world.ports.budgets["shop"], "admit", side_effect=RateLimited(2, 60, 30)):
            assert (await shown(world), len(world.calls)) == (MADE, 1)

        world.blobs.objects[Bucket.PROCESSED, linked.job.rendition.result.key] = bytes(len(MADE))
        await another_gateway(world)
        assert (await shown(world), len(world.calls), linked.job.id in world.images.rows) == (MADE, 2, True)


async def test_folders_file_is_read_where_it_lies_and_followed(tmp_path):
    async with watched(origin=str(tmp_path)) as world:
        assert (await shown(world), objects(world, Bucket.RAW)) == (MADE, {})
        first = [each["id"] for each in await images(world)]
        in_place = world.origin.in_place

        @asynccontextmanager
        async def touched(path):
            async with in_place(path) as file:
                yield type(file)(file.path, "touched")

        with patch.object(world.origin, "in_place", touched):
            assert await shown(world, f"{CAT}?w=16") == made(OLD, "resize:16|quality:80")
        assert ([each["id"] for each in await images(world)], world.origin.opened) == (first, ["cat.jpg"])

        world.origin.files["cat.jpg"] = NEW
        assert await shown(world, f"{CAT}?w=17") == made(NEW, "resize:17|quality:80")
        assert await shown(world) == made(NEW, "resize:32|quality:80")

        del world.origin.files["cat.jpg"]
        assert (await status(world, f"{CAT}?w=18"), await images(world)) == (404, [])


async def test_folders_file_that_is_gone_for_a_moment_is_soon_shown_again(tmp_path):
    async with watched(origin=str(tmp_path)) as world:
        await shown(world)
        del world.origin.files["cat.jpg"]
        assert await status(world, f"{CAT}?w=18") == 404

        world.origin.files["cat.jpg"], later = OLD, time.monotonic() + recent_failures.FAILURE_SECONDS
        with patch.object(recent_failures, "time", SimpleNamespace(monotonic=lambda: later)):
            assert await shown(world) == MADE


async def test_stored_copy_serves_while_its_folder_has_a_damaged_file(tmp_path):
    async with watched(origin=str(tmp_path)) as world:
        await shown(world)
        await world.http.patch(
            f"/api/v1/images/{(await images(world))[0]['id']}", json={"tags": ["kept"]}, headers=ALICE
        )
        world.origin.files["cat.jpg"] = DAMAGED

        for width in (16, 17):
            assert await shown(world, f"{CAT}?w={width}") == made(OLD, f"resize:{width}|quality:80")


async def test_unavailable_folder_serves_stored_variants_and_no_new_ones(tmp_path):
    async with watched(origin=str(tmp_path), max_age=0) as world:
        await shown(world)
        await another_gateway(world)
        world.origin.failing = True

        assert await shown(world) == MADE
        assert slug(await world.http.get(f"{CAT}?w=16")) == (502, "origin-failed")


async def test_first_render_gets_the_bytes_that_were_read(tmp_path):
    async with watched(origin=str(tmp_path)) as world:
        await shown(world)
        await shown(world, f"{CAT}?w=16")

        assert [call.original == OLD for call in world.calls] == [True, False]


@pytest.mark.parametrize(("room_bytes", "is_passed"), [(2 * len(LARGE), True), (len(LARGE), False)])
async def test_first_render_gets_a_larger_file_too_while_there_is_room_for_it(tmp_path, room_bytes, is_passed):
    async with watched(origin=str(tmp_path)) as world:
        world.origin.files["cat.jpg"] = OLD + LARGE
        with patch.object(new_files, "MAX_BYTES", room_bytes):
            assert await shown(world) == made(OLD + LARGE, "resize:32|quality:80")

        assert [call.original == OLD + LARGE for call in world.calls] == [is_passed]


async def test_picture_of_a_file_that_keeps_changing_in_its_folder_is_not_said_to_be_missing(tmp_path):
    async with watched(origin=str(tmp_path)) as world:
        world.origin.files["dog.jpg"], in_place = NEW, world.origin.in_place
        with (
            patch.object(world.origin, "in_place", lambda _: in_place("dog.jpg")),
            patch.object(new_files, "MAX_FILES", 0),
        ):
            assert await status(world) == 503
        assert await shown(world) == MADE


@pytest.mark.parametrize(("code", "seconds"), [(FailureCode.MEMORY_LIMIT, 5), (FailureCode.TIME_LIMIT, 900)])
async def test_failure_is_remembered_for_that_variant_alone(code, seconds):
    async with watched(max_age=900) as world:
        refuse(world, code)
        assert await status(world) == 409
        with later(seconds - 4):
            assert (await status(world), len(world.calls)) == (409, 1)
            await shown(world, f"{CAT}?w=16")
        with later(seconds):
            assert await shown(world) == MADE


async def test_damaged_later_frame_leaves_the_still_pictures_of_an_animation():
    async with watched() as world:
        world.origin.files["a.gif"] = saved(photo(40, 30), "GIF", save_all=True, append_images=[photo(40, 30, 2)])
        still = "/s/shop/a.gif?w=16&fm=png"
        animated = "/s/shop/a.gif?w=16"
        await shown(world, still)
        refuse(world, FailureCode.CORRUPT_IMAGE)

        assert [await status(world, url) for url in (animated, still, animated, still)] == [415, 200, 415, 200]


async def test_unsigned_time_limit_does_not_hit_signed_requests():
    async with watched() as world:
        refuse(world, FailureCode.TIME_LIMIT)
        assert [await status(world), await status(world, signed(URL)), await status(world)] == [409, 200, 200]


async def test_request_outlives_a_render_process():
    async with watched() as world:
        world.renderer._errors.append(RenderInterrupted(FailureCode.MEMORY_LIMIT, "It was killed."))
        assert await shown(world) == MADE


async def test_unsigned_drawing_gets_little_time_and_pays_for_a_timeout():
    async with watched() as world:
        world.origin.files["a.svg"] = SVG
        await shown(world)
        await shown(world, signed("/s/shop/a.svg?w=10&fm=png"))
        world.ports.budgets["shop"] = WindowRateLimiter(5, 10**9)
        refuse(world, FailureCode.TIME_LIMIT)
        report_cost(world, 2.1)

        assert [await status(world, f"/s/shop/a.svg?w={width}&fm=png") for width in (11, 12)] == [409, 429]
        assert [each.options.cpu_seconds and round(each.options.cpu_seconds) for each in world.calls] == [None, None, 2]


async def test_copy_gets_the_placeholder_of_a_variant_that_shows_all_of_it():
    async with watched() as world:
        render = world.renderer.render
        colors = iter(["#000000", "#000001", "#000002", "#000003"])

        async def colored(*arguments, **how):
            return replace(await render(*arguments, **how), color=next(colors), thumbhash="AAAA")

        world.renderer.render = colored
        seen = []
        await shown(world, f"{CAT}?rect=0,0,9,9")
        await flush(world)
        assert (await images(world))[0]["placeholder"] is None
        for query in ("w=16&flip=h", "w=16", "w=17&flip=h"):
            await shown(world, signed(f"{CAT}?{query}"))
            await flush(world)
            seen.append((await images(world))[0]["placeholder"]["color"])
        assert seen == ["#000001", "#000002", "#000002"]


@small_and_large
async def test_variants_count_in_the_metrics(picture):
    def counts():
        names = [("processed_total", {"outcome": each}) for each in ("completed", "time-limit")]
        names += [("process_seconds_count", {"stage": each}) for each in ("render", "put")]
        names += [("source_handovers_total", {"result": each}) for each in ("taken", "missed")]
        return [REGISTRY.get_sample_value(f"image_processor_{name}", labels) or 0 for name, labels in names]

    async with watched(picture) as world:
        before = counts()
        await shown(world)
        await shown(world)
        world.renderer.render = FakeRenderer(PictureRefused(FailureCode.TIME_LIMIT, "Too slow.")).render
        await status(world, f"{CAT}?w=16")
        await flush(world)
        assert [now - then for now, then in zip(counts(), before, strict=True)] == [
            1,
            1,
            2,
            1,
            picture != LARGE,
            picture == LARGE,
        ]


def test_trailer_gives_its_variant_back_and_other_bytes_raise_nothing():
    generator = random.Random(1)
    for _ in range(500):
        variant = Variant(
            key="k",
            content_type=generator.choice([kind for kind in Format if not kind.needs_extra]),
            size_bytes=generator.randrange(1, 10 ** generator.randint(1, 12)),
            sha256=generator.randbytes(32).hex(),
            made_at=datetime(2020, 1, 1, tzinfo=UTC) + timedelta(microseconds=generator.randrange(2 * 10**15)),
        )
        trailer = variant.trailer
        at = generator.randrange(TRAILER_BYTES)
        assert (len(trailer), Variant.from_trailer("k", trailer)) == (TRAILER_BYTES, variant)
        assert Variant.from_trailer("k", trailer[:at].ljust(TRAILER_BYTES, b"\0")) is None
        assert Variant.from_trailer("k", generator.randbytes(1) + trailer) is None
        changed = trailer[:at] + generator.randbytes(1) + trailer[at + 1 :]
        assert (Variant.from_trailer("k", changed) == variant) == (changed == trailer)

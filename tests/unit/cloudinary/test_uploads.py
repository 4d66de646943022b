"""Signed uploads: what is stored, under which public id, and what the response says."""

import asyncio
import hashlib
import re
from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest
from PIL import Image
from prometheus_client import REGISTRY

from common.adapters.rate_limiter import WindowRateLimiter
from common.domain.accounts.principal import COMMAND
from common.domain.images.rendition import FailureCode
from common.domain.jobs.job_selection import JobSelection
from common.domain.processings.processing import parse
from common.domain.sources.variant import SMALL_BYTES
from common.ports.blob_store import Bucket
from common.ports.web_client import Download
from common.usecases.retry_jobs import retry_page
from gateway.cloudinary import transform_file, upload_picture
from gateway.jobs.cancel_jobs import cancel_page
from tests.support.api.fake_cloud import API, BLUE, RED, SECRET, SVG, cloud, refusal, signed
from tests.support.api.fake_cloud import same_second as same_second
from tests.support.api.gateway import unavailable
from tests.support.by_path.origins import FakeOrigin
from tests.support.files.pictures import coloured_pdf, photo_jpeg, png
from tests.support.polling import eventually

DAMAGED = photo_jpeg(640, 480)[:8000] + b"\xff\xd9"


def uploads_counted():
    return REGISTRY.get_sample_value("image_processor_uploads_total", {"content_type": "image/png"}) or 0


async def test_upload_is_an_image_without_renditions_that_its_url_shows():
    async with cloud() as shop:
        before = uploads_counted()
        result = await shop.upload(
            public_id="red shoe", folder="/shoes/", tags="Sale, new", context=r"alt=A \| B \= C|x=1=2"
        )

        (image,) = await shop.images()
        assert (image["key"], image["tags"], image["renditions"]) == ("shop/shoes/red shoe", ["sale", "new"], {})
        assert image["metadata"] == result["context"]["custom"] == {"alt": "A | B = C", "x": "1=2"}
        assert uploads_counted() == before + 1
        facts = [
            result[name] for name in ("public_id", "width", "height", "format", "bytes", "original_filename", "type")
        ]
        assert facts == ["shoes/red shoe", 60, 40, "png", len(RED), "red", "upload"]
        path = f"/cloudinary/demo/image/upload/v{result['version']}/shoes/red%20shoe.png"
        assert result["secure_url"] == f"http://localhost:3000{path}"
        assert await shop.colour(path) == "red"
        proof = f"public_id=shoes/red shoe&version={result['version']}{SECRET}"
        assert result["signature"] == hashlib.sha1(proof.encode()).hexdigest()  # noqa: S324 - Cloudinary's


@pytest.mark.parametrize(
    ("fields", "name", "public_id"),
    [
        ({}, "a.png", "[a-z0-9]{20}"),
        ({"use_filename": "true", "folder": "f"}, "dir/Grüße (1).png", "f/Grüße_1_[a-z0-9]{6}"),
        ({"use_filename": "1", "unique_filename": "0"}, "a&b=c.png", "a_b_c"),
        ({"use_filename": "1", "unique_filename": "0"}, "1%2Fa.png", "1_2Fa"),
        ({"use_filename": "1", "unique_filename": "0", "filename_override": "x.jpg"}, "a.png", "x"),
        ({"use_filename": "1", "unique_filename": "0", "folder": "f"}, "...png", "f/[a-z0-9]{20}"),
        ({"public_id": " /a//b.png/ "}, "a.png", r"a/b\.png"),
        ({"public_id": "v12/w_100/a"}, "a.png", "v12/w_100/a"),
        ({"public_id": "a", "asset_folder": "f"}, "a.png", "a"),
        ({"public_id": "a", "asset_folder": "f", "use_asset_folder_as_public_id_prefix": "1"}, "a.png", "f/a"),
        ({"public_id": "a", "upload_preset": "visitors"}, "a.png", "visitors/a"),
    ],
)
async def test_public_id(fields, name, public_id):
    async with cloud() as shop:
        result = await shop.upload(name=name, **fields)
        assert re.fullmatch(public_id, result["public_id"])
        assert await shop.colour(result["secure_url"]) == "red"


@pytest.mark.parametrize(
    ("fields", "says"),
    [
        ({"type": "private"}, "no private or authenticated"),
        ({"type": "authenticated"}, "no private or authenticated"),
        ({"access_mode": "authenticated"}, "access_mode: only public"),
        ({"access_control": '[{"access_type":"token"}]'}, "access_control: isn't supported"),
        ({"moderation": "manual"}, "moderation: isn't supported"),
        ({"eval": "upload_options.moderation='manual'"}, "eval: isn't supported"),
        ({"public_id": "../other/a"}, "public_id: can't have"),
        ({"public_id": "a&timestamp=1"}, "public_id: can't have"),
        ({"public_id": "a" * 256}, "255 characters"),
        ({"public_id": "inner/a"}, "belongs to another source"),
        ({"overwrite": "perhaps", "public_id": "a"}, "overwrite: must be true or false"),
        ({"context": "alt"}, "context: must be pairs"),
        ({"allowed_formats": "jpg,gif"}, "Image file format png not allowed"),
        ({"format": "mp4"}, "format: must be one of"),
        ({"transformation": "l_missing"}, "no picture missing"),
        ({"transformation": "e_background_removal"}, "background_removal"),
        ({"eager": "w_10/mp4"}, "eager: its format"),
        ({"eager": "|".join(["w_10"] * 11)}, "eager: may have 10"),
        ({"upload_preset": "other"}, "Upload preset not found"),
    ],
)
async def test_refused_upload_stores_nothing(fields, says):
    async with cloud(beside={"inner": {"owner": "alice", "key_prefix": "shop/inner/"}}) as shop:
        status, message = refusal(await shop.post(signed(fields)))
        assert (status, says in message) == (400, True), message
        assert not shop.world.blobs.objects


@pytest.mark.parametrize("path", ["video/upload", "raw/upload", "auto/upload"])
async def test_video_is_refused_by_name(path):
    async with cloud() as shop:
        status, message = refusal(await shop.post(signed({}), b"\0\0\0\x18ftypmp42" + bytes(100), "a.mp4", path))
        assert status == 400
        assert "video" in message.lower()


async def test_overwrite_shows_at_once_under_a_new_url_and_trashes_the_earlier_version():
    async with cloud() as shop:
        first = await shop.upload(public_id="a")
        assert await shop.colour(first["secure_url"]) == "red"
        # A gateway that didn't take the upload, and whose notification is late.
        with patch.object(shop.gateway.sources, "forget"), patch.object(shop.world.notifier, "notify", unavailable):
            with patch("gateway.images.get_image.POLL_SECONDS", 0.01):
                second = await shop.upload(BLUE, public_id="a")
            assert await shop.colour(second["secure_url"]) == "blue"
        assert (second["overwritten"], second["version"] > first["version"]) == (True, True)
        assert [each["id"].replace("-", "") for each in await shop.images("?trashed=true")] == [first["asset_id"]]


async def test_damaged_file_is_refused_but_an_upload_needs_no_worker(monkeypatch):
    async with cloud() as shop:
        for fields in (signed({}), {"upload_preset": "visitors"}):
            status, message = refusal(await shop.post(fields, DAMAGED))
            assert (status, message.startswith("Invalid image file")) == (400, True)
        assert not shop.world.blobs.objects

        monkeypatch.setattr(transform_file, "CHECK_SECONDS", 0.01)
        for call in (unavailable, lambda _: asyncio.Event().wait()):
            with patch.object(shop.world.ports.renders, "call", call):
                result = await shop.upload()
            assert await shop.colour(result["secure_url"]) == "red"


@pytest.mark.slow
async def test_concurrent_uploads_under_one_public_id_get_different_versions():
    async with cloud() as shop:
        results = await asyncio.gather(shop.upload(RED, public_id="a"), shop.upload(BLUE, public_id="a"))
        first, last = sorted(results, key=lambda each: each["version"])
        assert (first["version"] < last["version"], last["overwritten"]) == (True, True)
        assert await shop.colour(last["secure_url"]) == ("blue" if last is results[1] else "red")
        assert [bucket for bucket, _ in shop.world.blobs.objects].count(Bucket.RAW) == 2


async def test_upload_that_gets_no_version_of_its_own_stores_nothing(monkeypatch):
    monkeypatch.setattr(upload_picture, "version_of", lambda _: 0)
    async with cloud() as shop:
        await shop.upload(public_id="a")
        await shop.call("rename", from_public_id="a", to_public_id="b")
        for content in (RED, BLUE):
            status, message = refusal(await shop.post(signed({"public_id": "a"}), content))
            assert (status, "Too many uploads have this public_id" in message) == (500, True)
        assert len(shop.world.blobs.objects) == 1


@pytest.mark.usefixtures("same_second")
async def test_what_cannot_overwrite_leaves_the_picture():
    async with cloud() as shop:
        first = await shop.upload(public_id="a")
        kept = await shop.upload(BLUE, public_id="a", overwrite="false")
        assert (kept["existing"], kept["asset_id"]) == (True, first["asset_id"])

        status, message = refusal(await shop.post(signed({"public_id": "a"}), DAMAGED))
        assert (status, "The earlier picture stays" in message) == (400, True)
        assert len(await shop.images()) == 1
        assert await shop.colour(first["secure_url"]) == "red"


@pytest.mark.usefixtures("same_second")
async def test_overwrite_with_the_same_bytes_changes_the_labels():
    async with cloud() as shop:
        first = await shop.upload(public_id="a", tags="old", context="a=1")
        second = await shop.upload(public_id="a", tags="new", context="b=2")
        assert (second["asset_id"], second["tags"], second["context"]) == (
            first["asset_id"],
            ["new"],
            {"custom": {"b": "2"}},
        )


@pytest.mark.usefixtures("same_second")
async def test_no_undo_brings_back_an_overwrite_that_is_cancelled_while_its_request_waits():
    async with cloud() as shop:
        shop.worker.cancel()
        first = await shop.upload(public_id="a")
        overwriting = asyncio.create_task(shop.post(signed({"public_id": "a"}), BLUE))

        async def cancel():
            return (await cancel_page(shop.world.ports, JobSelection(state="cancellable"), None, actor=COMMAND))[0]

        await eventually(cancel, "the overwrite's job")

        assert refusal(await overwriting)[0] == 400
        assert await retry_page(
            shop.world.ports, JobSelection(state="failed", code=FailureCode.CANCELLED), None, actor=COMMAND
        ) == (
            0,
            None,
        )
        assert (len(await shop.images()), await shop.colour(first["secure_url"])) == (1, "red")


@pytest.mark.usefixtures("same_second")
async def test_overwrite_without_a_worker_is_no_success(monkeypatch):
    monkeypatch.setattr(upload_picture, "OVERWRITE_SECONDS", 0.01)
    async with cloud() as shop:
        shop.worker.cancel()
        first = await shop.upload(public_id="a")
        response = await shop.post(signed({"public_id": "a"}), BLUE)
        assert (refusal(response)[0], response.headers["Retry-After"]) == (500, "5")
        assert await shop.colour(first["secure_url"]) == "red"


@pytest.mark.parametrize(
    ("fields", "stored"),
    [
        ({"transformation": "c_fill,h_10,w_20"}, ("png", 20, 10)),
        ({"transformation": "c_scale,w_120/f_auto,q_auto"}, ("png", 120, 80)),
        ({"format": "JPG"}, ("jpg", 60, 40)),
        ({"format": "webp", "transformation": "a_90"}, ("webp", 40, 60)),
        ({"format": "jpg", "allowed_formats": "png"}, ("png", 60, 40)),
        ({"format": "jpg", "allowed_formats": "gif"}, ("jpg", 60, 40)),
    ],
)
async def test_only_the_result_of_a_transformation_is_stored(fields, stored):
    async with cloud() as shop:
        result = await shop.upload(**fields)
        assert (result["format"], result["width"], result["height"]) == stored
        assert [len(each) for each in shop.world.blobs.objects.values()] == [result["bytes"]]


@pytest.mark.slow
async def test_large_result_passes_through_the_store_and_leaves_nothing_there():
    noise = png(Image.effect_noise((1500, 1000), 100), compress_level=0)
    async with cloud() as shop:
        result = await shop.upload(noise, transformation="a_90")
        assert (result["width"], result["bytes"] > SMALL_BYTES) == (1000, True)
        assert [bucket for bucket, _ in shop.world.blobs.objects] == [Bucket.RAW]


async def test_transformation_draws_an_overlay_of_the_same_source():
    async with cloud() as shop:
        await shop.upload(BLUE, public_id="marks/logo")
        assert await shop.colour((await shop.upload(transformation="l_marks:logo"))["secure_url"]) == "blue"


@pytest.mark.parametrize("is_async", [False, True])
async def test_eager(is_async):
    async with cloud() as shop:
        result = await shop.upload(eager="c_fill,h_100,w_100/webp|w_30/a_90", eager_async=str(is_async))
        for eager, expected in zip(result["eager"], [("webp", 100, 100), ("png", 20, 30)], strict=True):
            assert ("bytes" in eager) is not is_async
            picture = await shop.shown(eager["secure_url"])
            assert (
                (eager["format"], eager["width"], eager["height"])
                == (picture.format.lower(), *picture.size)
                == expected
            )


async def test_url_of_a_private_source_is_signed():
    async with cloud(public=False) as shop:
        url = (await shop.upload())["secure_url"]
        assert await shop.colour(url) == "red"
        assert (await shop.http.get(re.sub(r".*(/cloudinary.*)s--.{8}--/", r"\1", url))).status_code == 403


async def test_incoming_transformation_stores_no_default_blur():
    async with cloud(defaults="px=8&blur=50") as shop:
        with patch.object(shop.world.ports.renders, "call", wraps=shop.world.ports.renders.call) as call:
            await shop.upload(transformation="w_30")

        assert "resize:30" in str(call.call_args_list[0])
        assert not re.search("blur|pixelate", str(call.call_args_list[0]))


async def test_no_url_in_a_response_is_rid_of_the_default_watermark():
    async with cloud(defaults="mark=logo&mark-scale=100&mark-pad=0") as shop:
        await shop.upload(BLUE, public_id="logo")
        result = await shop.upload(eager="w_30")
        assert [await shop.colour(each["secure_url"]) for each in (result, *result["eager"])] == ["blue", "blue"]


async def test_named_transformation_may_have_a_folders_copy_as_its_watermark(tmp_path):
    async with cloud(beside={"art": {"owner": "alice", "public": True, "origin": str(tmp_path)}}) as shop:
        shop.world.ports.origins["art"] = FakeOrigin({"logo.png": BLUE})
        await shop.shown("/s/art/logo.png")
        (logo,) = await shop.images()
        shop.world.app.state.gateway.url_parser.presets["marked"] = parse(f"watermark:{logo['id']}:center:1")

        result = await shop.upload(transformation="t_marked")

        assert (await shop.shown(result["secure_url"])).convert("RGB").getpixel((30, 20)) == (0, 0, 255)


@pytest.mark.parametrize("setting", ["presets_only", "imgproxy_only_presets"])
async def test_url_is_signed_where_unsigned_ones_need_a_preset(setting):
    async with cloud({setting: True, "presets": "small=resize:10"}) as shop:
        assert await shop.colour((await shop.upload())["secure_url"]) == "red"


async def test_pdf_needs_a_source_that_shows_it_and_svg_does_not():
    async with cloud() as shop:
        assert "pdf: true" in refusal(await shop.post(signed({}), coloured_pdf("red")))[1]
        assert (await shop.upload(SVG))["secure_url"].endswith(".svg")
    async with cloud(pdf=True) as shop:
        result = await shop.upload(coloured_pdf("red", "blue"))
        assert (result["format"], result["pages"], await shop.colour(result["secure_url"])) == ("pdf", 2, "red")
        second = await shop.upload(coloured_pdf("red", "blue"), transformation="pg_2", format="png")
        assert await shop.colour(second["secure_url"]) == "blue"


async def test_address_is_imported_only_for_a_signed_upload():
    opened = []

    class Downloader:
        @asynccontextmanager
        async def open(self, url, owner):
            async def chunks():
                yield RED

            opened.append(url)
            yield Download("far.png", None, chunks())

    url = "http://127.0.0.1:9/far.png"
    async with cloud(ports={"downloader": Downloader()}) as shop:
        assert "only in a signed upload" in refusal(await shop.post({"upload_preset": "visitors"}, url, None))[1]
        assert (await shop.upload(url, None, use_filename="1", unique_filename="0"))["public_id"] == "far"
    assert opened == [url]
    async with cloud() as shop:
        assert "IMPORT_HOSTS" in refusal(await shop.post(signed({}), url, None))[1]


async def test_quota_and_rate_are_the_owners():
    async with cloud({"max_stored_bytes": len(RED)}, ports={"limiter": WindowRateLimiter(2, 86_400)}) as shop:
        await shop.upload()
        assert refusal(await shop.post(signed({})))[0] == 400
        response = await shop.post(signed({}))
        assert (refusal(response)[0], "Retry-After" in response.headers) == (420, True)
        assert (await shop.world.get("/api/v1/images")).status_code == 429


async def test_host_serves_the_api_and_is_in_its_urls():
    async with cloud({"cloudinary_host": "img.localhost", "public_url": "https://api.localhost"}) as shop:
        host = {"Host": "img.localhost"}
        response = await shop.http.post(
            "/v1_1/demo/upload", data=signed({"public_id": "a"}), files={"file": RED}, headers=host
        )
        base, _, path = response.json()["secure_url"].partition("/demo/")
        assert base == "https://img.localhost"
        assert (await shop.http.get(f"/demo/{path}", headers=host)).status_code == 200
        assert (await shop.http.get("/api/v1/images", headers=host)).status_code == 404


async def test_pages_of_any_origin_can_read_results_and_errors():
    async with cloud() as shop:
        page = {"Origin": "http://127.0.0.1:9", "Access-Control-Request-Method": "POST"}
        responses = [await shop.http.options(f"{API}/image/upload", headers=page)]
        responses += [await shop.post(fields, headers=page) for fields in ({}, signed({}))]
        assert [(each.status_code, each.headers["Access-Control-Allow-Origin"]) for each in responses] == [
            (204, "*"),
            (400, "*"),
            (200, "*"),
        ]

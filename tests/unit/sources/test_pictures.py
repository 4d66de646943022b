"""Pictures by path, on fakes: fetching, revalidation, signatures, budgets and hosts.

The dialects have tests of their own.
"""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace
from io import BytesIO
from unittest.mock import patch
from uuid import UUID

import pytest
from PIL import Image
from structlog.testing import capture_logs

from common.domain.accounts.principal import Principal
from common.errors import RateLimited
from gateway.images import new_files
from gateway.images.delete_image import delete_image
from gateway.sources import find_image
from tests.support.api.gateway import ALICE, slug
from tests.support.by_path.sources import (
    CAT,
    DAMAGED,
    NEW,
    OLD,
    counted,
    images,
    made,
    shop,
    shown,
    signed,
)
from tests.support.polling import eventually


async def test_first_requests_in_many_sizes_share_one_fetch_and_one_image():
    async with shop() as world:
        before = counted("fetches", result="stored")
        urls = [f"{CAT}?w={width}" for width in (10, 20, 30)] * 5 + [signed(f"{CAT}?w=10")]
        responses = await asyncio.gather(*map(world.http.get, urls))

        assert {each.text for each in responses} == {made(OLD, f"resize:{width}|quality:80") for width in (10, 20, 30)}
        assert world.origin.opened == ["cat.jpg"]
        assert [(image["key"], image["filename"]) for image in await images(world)] == [("shop/cat.jpg", "cat.jpg")]
        assert counted("fetches", result="stored") == before + 1


async def test_headers_are_those_of_links_with_the_sources_max_age():
    async with shop(max_age=120, settings={"cors_origins": ["https://app.example.com"]}) as world:
        response = await world.http.get(
            f"{CAT}?w=32&auto=format&dl=Köln.jpg", headers={"Origin": "https://other.example.com"}
        )
        again = await world.http.get(response.url, headers={"If-None-Match": response.headers["ETag"]})

        assert response.headers["Cache-Control"] == "public, max-age=120"
        assert (response.headers["Vary"], response.headers["Access-Control-Allow-Origin"]) == ("Accept", "*")
        assert response.headers["Content-Disposition"].startswith('attachment; filename="K_ln.jpg"')
        assert again.status_code == 304


async def test_missing_and_unreadable_files_are_remembered_but_an_upload_shows_at_once():
    async with shop() as world:
        world.origin.files["text.jpg"] = b"<html>"
        for _ in range(2):
            assert slug(await world.http.get("/s/shop/dog.jpg")) == (404, "not-found")
            assert slug(await world.http.get("/s/shop/text.jpg")) == (415, "unsupported-media-type")
        await world.uploaded(content=NEW, key="shop/dog.jpg", processing="none")

        assert world.origin.opened == ["dog.jpg", "text.jpg"]
        assert await shown(world, "/s/shop/dog.jpg?w=32") == made(NEW, "resize:32|quality:80")


async def test_refusals_of_the_origins_files():
    async with shop(settings={"max_file_bytes": len(OLD), "max_upload_bytes": len(OLD)}) as world:
        world.origin.files |= {"large.jpg": OLD + b"0", "damaged.jpg": DAMAGED}
        assert slug(await world.http.get("/s/shop/large.jpg")) == (413, "too-large")
        assert slug(await world.http.get("/s/shop/damaged.jpg")) == (415, "unsupported-media-type")

        world.origin.failing = True
        failed = await world.http.get(CAT)
        assert (slug(failed), failed.headers["Cache-Control"]) == ((502, "origin-failed"), "no-store")


async def test_fresh_copy_is_shown_without_asking_and_deleting_it_purges():
    async with shop() as world:
        await shown(world)
        world.origin.files["cat.jpg"] = NEW
        assert await shown(world, f"{CAT}?w=16") == made(OLD, "resize:16|quality:80")

        await world.get("/api/v1/images/{}", (await images(world))[0]["id"], "DELETE")
        assert await shown(world) == made(NEW, "resize:32|quality:80")


async def test_stale_copy_follows_its_origin():
    async with shop(max_age=0) as world:
        await shown(world)
        first = await images(world)
        assert await shown(world) == made(OLD, "resize:32|quality:80")
        assert (len(world.origin.opened), await images(world)) == (2, first)

        for file in (DAMAGED, OLD, b"<html>"):
            world.origin.files["cat.jpg"] = file
            assert await shown(world) == made(OLD, "resize:32|quality:80")
        world.origin.files["cat.jpg"] = NEW
        assert await shown(world) == made(NEW, "resize:32|quality:80")
        assert [image["width"] for image in await images(world)] == [60]

        del world.origin.files["cat.jpg"]
        assert slug(await world.http.get(CAT)) == (404, "not-found")
        assert await images(world) == []


async def test_stale_copy_is_shown_while_the_origin_fails():
    async with shop(max_age=0) as world:
        await shown(world)
        world.origin.failing = True

        assert await shown(world, f"{CAT}?w=16") == made(OLD, "resize:16|quality:80")


async def test_slow_revalidation_goes_on_after_the_copy_is_shown():
    async with shop(max_age=0) as world:
        await shown(world)
        world.origin.files["cat.jpg"], responds, at_once = NEW, asyncio.Event(), world.origin.open

        @asynccontextmanager
        async def slowly(path, validator="", target=""):
            await responds.wait()
            async with at_once(path, validator) as opened:
                yield opened

        async def is_replaced():
            return [image["width"] for image in await images(world)] == [60]

        with patch.object(world.origin, "open", slowly), patch.object(find_image, "REVALIDATION_SECONDS", 0):
            assert await shown(world) == made(OLD, "resize:32|quality:80")
            responds.set()
            await eventually(is_replaced, "the new copy")


async def test_upload_wins_and_is_never_replaced_or_deleted():
    async with shop(max_age=0) as world:
        await shown(world)
        await world.uploaded(content=NEW, key="shop/cat.jpg", processing="none")

        async def has_won():
            return [image["width"] for image in await images(world)] == [60]

        await eventually(has_won, "the upload's key")
        world.origin.files.clear()

        assert await shown(world) == made(NEW, "resize:32|quality:80")
        assert world.origin.opened == ["cat.jpg"]


async def test_source_without_origin_shows_only_its_owners_keys():
    async with shop(origin=None, owner="bob") as world:
        await world.uploaded(key="shop/cat.jpg")

        assert slug(await world.http.get(CAT)) == (404, "not-found")
        assert world.origin.opened == []


async def test_copy_belongs_to_the_origin_that_it_came_from():
    async with shop(max_age=999) as world:
        await shown(world)
        sources = world.app.state.gateway.url_parser.sources
        world.origin.files["cat.jpg"] = NEW

        with patch.dict(sources, shop=replace(sources["shop"], origin=None)):
            assert slug(await world.http.get(f"{CAT}?w=7")) == (404, "not-found")
        with patch.dict(sources, shop=replace(sources["shop"], origin="/moved/")):
            assert await shown(world, f"{CAT}?w=9") == made(NEW, "resize:9|quality:80")


@pytest.mark.parametrize(
    "path", ["a/%2e%2e/cat.jpg", "..%2Fcat.jpg", "a%5Ccat.jpg", "cat.jpg/", "", "cat%00.jpg", "%ff", "a" * 508]
)
async def test_path_that_could_leave_the_source_reaches_no_origin(path):
    async with shop() as world:
        assert (await world.http.get(f"/s/shop/{path}")).status_code == 404
        assert world.origin.opened == []


async def test_fallback_has_the_asked_size_and_status_404():
    async with shop(fallback="cat.jpg") as world:
        response = await world.http.get("/s/shop/dog.jpg?w=32", headers={"If-None-Match": "*", "Range": "bytes=0-1"})

        assert (response.status_code, response.text) == (404, made(OLD, "resize:32|quality:80"))
        assert response.headers["Cache-Control"] == "public, max-age=60"


async def test_private_source_needs_the_right_signature():
    async with shop(public=False, imgix_token="FOO123bar") as world:
        good = signed(f"{CAT}?w=128&flip=h")
        for url in (
            CAT,
            f"{CAT}?w=x",
            good.replace("128", "129"),
            f"{good}&w=1",
            good.replace("cat", "dog"),
            f"{CAT}?s=",
        ):
            assert slug(await world.http.get(url)) == (403, "invalid-link")
        assert slug(await world.http.get(signed(f"{CAT}?expires=1000"))) == (410, "link-expired")
        assert world.origin.opened == []

        world.origin.files["users/1.png"] = OLD
        for url in (
            good,
            f"{good}&utm_source=mail",
            signed(CAT),
            "/s/shop/users/1.png?w=400&h=300&s=c7b86f666a832434dd38577e38cf86d1",
        ):
            await shown(world, url)
        assert "resize:128" in await shown(world, good)


async def test_unsigned_requests_are_bounded():
    async with shop(widths=[16, 32, 128], settings={"presets": {"gray": "grayscale"}}) as world:
        assert slug(await world.http.get(f"{CAT}?blur=50")) == (403, "invalid-link")
        assert slug(await world.http.get(f"{CAT}?w=wide")) == (422, "validation")
        assert world.origin.opened == []

        assert await shown(world, f"{CAT}?w=17") == made(OLD, "resize:32|quality:80")
        assert (
            await shown(world, f"{CAT}?w=100")
            == await shown(world, CAT)
            == await shown(world, f"{CAT}?auto=format&q=80")
        )
        assert await shown(world, f"{CAT}?preset=gray") == made(OLD, "grayscale|quality:80")


async def test_presets_only_applies_to_unsigned_requests():
    async with shop(settings={"presets": {"gray": "grayscale"}, "presets_only": True}) as world:
        assert slug(await world.http.get(f"{CAT}?w=32")) == (403, "invalid-link")
        await shown(world, f"{CAT}?preset=gray")
        await shown(world, signed(f"{CAT}?w=32"))


async def test_presets_only_needs_a_preset_that_the_url_names_in_every_dialect():
    settings = {"presets": {"gray": "grayscale"}, "imgproxy_presets": "default=maf:300/bl:2,thumb=w:32"}
    cat = "http://127.0.0.1:9/media/cat.jpg"
    unnamed = [
        f"/imgproxy/insecure/{options}plain/{cat}"
        for options in ("", "cb:1/f:png/", "pr:default/", "pr:default:default/")
    ]
    unnamed += [f"/imgproxy/insecure/{options}/plain/{cat}" for options in ("pr:thumb:default", "pr:thumb/pr:default")]
    changed = [f"/imgproxy/insecure/pr:thumb/w:0/plain/{cat}", f"{CAT}?preset=gray&preset=", f"{CAT}?preset=gray&w=9"]
    async with shop(settings=settings | {"presets_only": True}) as world:
        for url in (*unnamed, *changed, CAT, f"{CAT}?preset=+&fm=png", f"/thumbor/unsafe/{cat}"):
            assert (await world.http.get(url)).status_code == 403, url
        assert not world.images.uploads
        assert "resize:32" in await shown(world, f"/imgproxy/insecure/pr:default:thumb/plain/{cat}")
    async with shop(settings=settings) as world:
        assert "blur:2" in await shown(world, unnamed[0])


async def test_budget_refuses_only_new_unsigned_work():
    async with shop() as world:
        with patch.object(world.ports.budgets["shop"], "admit") as admit:
            await asyncio.gather(*(shown(world) for _ in range(5)))
            assert admit.await_count == 3  # a path, its copy and a size

            admit.side_effect = RateLimited(2, 60, 30)
            assert slug(await world.http.get(f"{CAT}?w=16")) == (429, "rate-limited")
            assert slug(await world.http.get("/s/shop/dog.jpg")) == (429, "rate-limited")
            await shown(world)
            await shown(world, signed(f"{CAT}?w=16"))
            await shown(world, f"{CAT}?w=16")


async def test_dialects_share_a_variant_and_keep_signatures_out_of_the_log():
    async with shop(
        settings={"thumbor_security_key": "key", "imgproxy_key": "6b6579", "imgproxy_salt": "73616c74"}
    ) as world:
        address = "127.0.0.1:9/media/cat.jpg"
        urls = (
            f"{CAT}?w=32&q=80",
            f"/thumbor/unsafe/32x0/filters:quality(80)/{address}",
            f"/imgproxy/insecure/w:32/plain/http://{address}",
        )
        assert len({await shown(world, url) for url in urls}) == 1

        assert slug(await world.http.get("/thumbor/unsafe/127.0.0.1:9/private/cat.jpg")) == (404, "not-found")
        with capture_logs() as lines:
            assert slug(await world.http.get(f"/thumbor/secret/{address}")) == (403, "invalid-link")
            assert slug(await world.http.get(f"/imgproxy/secret/plain/http://{address}")) == (403, "invalid-link")
        assert "secret" not in repr(lines)


async def test_unsigned_dialects_need_a_public_source():
    async with shop(public=False) as world:
        for url in (
            "/thumbor/unsafe/127.0.0.1:9/media/cat.jpg",
            "/imgproxy/any/plain/http://127.0.0.1:9/media/cat.jpg",
        ):
            assert slug(await world.http.get(url)) == (403, "invalid-link")


async def test_imgproxy_offers_only_the_formats_that_are_turned_on():
    async with shop(settings={"imgproxy_auto_webp": True}) as world:
        url = "/imgproxy/_/w:32/plain/http://127.0.0.1:9/media/cat.jpg"
        assert "format:webp" in (await world.http.get(url, headers={"Accept": "image/avif,image/webp,*/*"})).text


async def test_imgproxy_makes_a_jpeg_of_a_webp_photo():
    async with shop() as world:
        for name, mode, kind in (("photo.webp", "RGB", "jpeg"), ("logo.webp", "RGBA", "png")):
            Image.new(mode, (40, 30)).save(file := BytesIO(), "WEBP")
            world.origin.files[name] = file.getvalue()
            assert f"format:{kind}" in await shown(world, f"/imgproxy/_/w:32/plain/http://127.0.0.1:9/media/{name}")


async def test_host_serves_its_source_and_nothing_else():
    async with shop(host="img.example.com", settings={"mode": "embedded", "thumbor_host": "t.example.com"}) as world:

        async def status(path, host="IMG.example.com:443"):
            return (await world.http.get(path, headers={"Host": host, **ALICE})).status_code

        assert await status("/cat.jpg?w=32") == await status("/health") == 200
        assert await status(signed(f"{CAT}?flip=h").removeprefix("/s/shop")) == 200
        assert await status("/unsafe/32x0/127.0.0.1:9/media/cat.jpg", "t.example.com") == 200
        assert {await status(path) for path in ("/", "/api/v1/images", "/metrics", "/health/ready", CAT)} == {404}
        assert await status(CAT, "other.example.com") == 421


async def test_a_picture_that_goes_again_and_again_during_a_request_is_not_said_to_be_missing():
    async with shop() as world:
        call = world.ports.renders.call

        async def purged_first(request):
            await delete_image(world.ports, Principal(subject="alice"), UUID(request.large_key.partition("/")[0]))
            return await call(request)

        with patch.object(world.ports.renders, "call", purged_first), patch.object(new_files, "MAX_FILES", 0):
            assert (await world.http.get(f"{CAT}?w=32")).status_code == 503
        assert await shown(world) == made(OLD, "resize:32|quality:80")


async def test_imgproxy_settings_for_webp_caches_and_prefix():
    async with shop(
        settings={"imgproxy_enforce_webp": True, "imgproxy_ttl": 77, "imgproxy_path_prefix": "/a/b"}
    ) as world:
        url = "/imgproxy/a/b/_/w:32/plain/http://127.0.0.1:9/media/cat.jpg@png"
        response = await world.http.get(url, headers={"Accept": "image/avif,image/webp,*/*"})

        assert "format:webp" in response.text
        assert (response.headers["Cache-Control"], response.headers["Vary"]) == ("public, max-age=77", "Accept")
        assert (
            await shown(world, url) == await shown(world, url.replace("/a/b", "")) == made(OLD, "resize:32|format:png")
        )
        assert (await world.http.get(CAT)).headers["Cache-Control"] == "public, max-age=3600"
        with capture_logs() as lines:
            await shown(world, url.replace("/_/", "/secret/"))
        assert "secret" not in repr(lines)


async def test_healthcheck_of_thumbor():
    async with shop(settings={"thumbor_host": "t.test"}) as world:
        for host, path in (("t.test", "/healthcheck"), ("t.test", "/healthcheck/"), ("localhost", "/healthcheck")):
            response = await world.http.get(path, headers={"Host": host})
            assert (response.status_code, response.text, response.headers["Cache-Control"]) == (
                200,
                "WORKING",
                "no-cache",
            )


async def test_only_the_date_of_the_same_picture_gets_a_304():
    async def since(date, **more):
        return (await world.http.get(CAT, headers={"If-Modified-Since": date, **more})).status_code

    async with shop() as world:
        with patch("gateway.http.conditions.time", return_value=0):
            # Another picture could still be made within the same second.
            early = (await world.http.get(CAT)).headers["Last-Modified"]
            assert await since(early) == 200
        with patch("gateway.http.conditions.time", return_value=2**40):
            date = (await world.http.get(CAT)).headers["Last-Modified"]
            assert await since(date) == 304
            assert await since(date, **{"If-None-Match": '"other"'}) == 200
            assert {await since(other) for other in (early, "Fri, 01 Jan 2100 00:00:00 GMT", "soon")} == {200}


@pytest.mark.parametrize("host", ["img.example.com", "t.example.com", "i.example.com", "c.example.com"])
@pytest.mark.parametrize("is_public", [True, False])
async def test_a_host_of_pictures_has_no_metrics(host, is_public):
    hosts = {"thumbor_host": "t.example.com", "imgproxy_host": "i.example.com", "cloudinary_host": "c.example.com"}
    async with shop(host="img.example.com", public=is_public, settings=hosts | {"hide_metrics": True}) as world:
        assert (await world.http.get("/metrics", headers={"Host": host})).status_code == 404

"""Which quality and optimizations a URL gets, and what a visitor gets after an upgrade.

The pixels are in imaging/test_lighter.py.
"""

import base64
import hmac
import io
from unittest.mock import patch

import pytest
from PIL import Image

from common.adapters.rate_limiter import WindowRateLimiter
from common.domain.processings.processing import MAX_STEPS, parse
from common.domain.sources.optimizations import Optimizations
from common.errors import RateLimited, Unavailable
from tests.support.by_path.sources import CAT, shown, signed
from tests.support.by_path.variants import another_gateway, watched
from tests.support.files.pictures import photo

BROWSER = "image/avif,image/webp,image/*,*/*;q=0.8"
ADDRESS = "http://127.0.0.1:9/media/"
CLOUD = {
    "cloud": {
        "owner": "alice",
        "public": True,
        "cloudinary_url": "cloudinary://123456789012345:Zq3-hunter2_0123456789abcde@demo",
    }
}
NONE, ORIGINAL, WEBP, PALETTE, PNG = Optimizations.NONE, *Optimizations


def saved(kind, **options):
    photo(64, 48).save(file := io.BytesIO(), kind, **options)
    return file.getvalue()


FILES = {f"a.{kind}": saved(kind) for kind in ("jpeg", "png", "webp", "tiff")}
FILES["moving.png"] = saved("png", save_all=True, append_images=[Image.new("RGB", (64, 48))])


async def call_for(url, accept="*/*", **fields):
    async with watched(beside=CLOUD, **fields) as world:
        world.origin.files |= FILES
        world.ports.budgets["cloud"] = WindowRateLimiter(600, 60)
        response = await world.http.get(url if url.startswith("/") else f"/s/shop/{url}", headers={"Accept": accept})
        assert response.status_code == 200, response.text
        return world.calls[-1].processing, world.calls[-1].options.optimizations


@pytest.mark.parametrize(
    ("url", "accept", "processing", "optimizations"),
    [
        ("a.jpeg?w=32", "*/*", "resize:32|quality:80", NONE),
        ("a.jpeg?w=32&q=85", "*/*", "resize:32", NONE),
        ("a.jpeg?w=32&fm=avif", "*/*", "resize:32|format:avif|quality:62", NONE),
        ("a.jpeg?w=32&fm=avif&q=80", "*/*", "resize:32|format:avif|quality:80", NONE),
        ("a.jpeg?w=32&auto=format", BROWSER, "resize:32|format:avif|quality:62", NONE),
        ("a.jpeg?w=32&auto=format&q=80", BROWSER, "resize:32|format:avif|quality:62", NONE),
        ("a.jpeg?w=32&auto=compress", "*/*", "resize:32|quality:45", NONE),
        ("a.jpeg?w=1920", "*/*", "quality:80", ORIGINAL),
        ("a.jpeg?fm=jpg", "*/*", "quality:80", ORIGINAL),
        ("a.jpeg?q=80", "*/*", "quality:80", NONE),
        ("a.jpeg?auto=compress", "*/*", "quality:45", NONE),
        ("a.jpeg?fm=webp", BROWSER, "format:webp|quality:82", NONE),
        ("a.jpeg?auto=format", BROWSER, "format:avif|quality:62", ORIGINAL),
        ("a.jpeg?auto=format", "image/avif", "format:avif|quality:62", NONE),
        ("a.webp?auto=format", "image/avif,*/*", "format:avif|quality:62", NONE),
        ("a.png?auto=format", BROWSER, "format:avif|quality:62", ORIGINAL | WEBP),
        ("a.png?w=32&auto=format&q=80", BROWSER, "resize:32|format:avif|quality:62", WEBP | PALETTE),
        ("a.png?w=32&auto=format", "image/avif,*/*", "resize:32|format:avif|quality:62", PALETTE),
        ("a.png?w=32&fm=avif", BROWSER, "resize:32|format:avif|quality:62", NONE),
        ("a.png?w=32", "*/*", "resize:32", PALETTE),
        (signed("/s/shop/a.png?w=32&lossless=1"), "*/*", "resize:32", NONE),
        (signed("/s/shop/a.png?w=32&blur=10"), "*/*", "resize:32|blur:2", NONE),
        ("moving.png", "*/*", "effort:normal", NONE),
        ("a.tiff?w=32", BROWSER, "resize:32|format:jpeg|quality:80", PNG),
        ("a.tiff?w=32&auto=format", "*/*", "resize:32|format:jpeg|quality:80", PNG),
        ("a.tiff?w=32&fm=jpg", "*/*", "resize:32|format:jpeg|quality:80", NONE),
        ("a.tiff?w=32&fm=tiff", "*/*", "resize:32", NONE),
        (signed("/s/shop/a.tiff?lossless=1"), "*/*", "format:png", NONE),
        (f"/imgproxy/unsafe/plain/{ADDRESS}a.jpeg", "*/*", "quality:80", ORIGINAL),
        (f"/imgproxy/unsafe/q:80/plain/{ADDRESS}a.jpeg", "*/*", "quality:80", NONE),
        (f"/thumbor/unsafe/{ADDRESS}a.jpeg", "*/*", "quality:80", ORIGINAL),
        (f"/thumbor/unsafe/filters:quality(80)/{ADDRESS}a.jpeg", "*/*", "quality:80", NONE),
        (f"/cloudinary/demo/image/fetch/{ADDRESS}a.jpeg", "*/*", "effort:normal", ORIGINAL),
        (f"/cloudinary/demo/image/fetch/f_avif,q_auto/{ADDRESS}a.jpeg", "*/*", "format:avif|quality:62", NONE),
        (f"/cloudinary/demo/image/fetch/f_auto,q_auto/{ADDRESS}a.jpeg", BROWSER, "format:avif|quality:62", NONE),
        (f"/cloudinary/demo/image/fetch/f_avif,q_80/{ADDRESS}a.jpeg", "*/*", "format:avif|quality:80", NONE),
    ],
)
async def test_url_gets_its_quality_and_optimizations(url, accept, processing, optimizations):
    assert await call_for(url, accept) == (processing, optimizations)


async def test_quality_in_the_defaults_counts_as_named():
    assert await call_for("a.jpeg", defaults="q=70") == ("quality:70", NONE)


async def test_url_at_the_limit_of_steps_still_gives_a_text_that_workers_parse():
    steps = "%7C".join(["blur:1"] * (MAX_STEPS - 1))

    processing, _ = await call_for(signed(f"/s/shop/a.jpeg?steps={steps}&auto=format"), BROWSER)

    assert len(parse(processing).steps) == MAX_STEPS - 1


@pytest.mark.parametrize(
    ("is_signed", "fields", "filters", "accept", "expected"),
    [
        (True, {}, ":format(webp)", "*/*", "format:webp|quality:lossless"),
        (True, {}, "", BROWSER, "format:webp|quality:lossless"),
        (True, {}, "", "*/*", "quality:100"),
        (False, {}, ":format(webp)", "*/*", "format:webp|quality:lossless"),
    ],
)
async def test_thumbors_highest_quality_is_a_lossless_webp(is_signed, fields, filters, accept, expected):
    path = f"filters:quality(100){filters}/{ADDRESS}a.jpeg"
    signature = base64.urlsafe_b64encode(hmac.digest(b"key", path.encode(), "sha1")).decode() if is_signed else "unsafe"
    settings = {"thumbor_security_key": "key", "thumbor_auto_webp": True}

    assert (await call_for(f"/thumbor/{signature}/{path}", accept, settings=settings, **fields))[0] == expected


@pytest.mark.parametrize("refusal", [RateLimited(2, 60, 30), Unavailable("workers", "busy")], ids=["budget", "workers"])
async def test_stored_variant_without_a_protection_never_stands_in(refusal):
    async with watched(defaults="px=8") as world:
        for query in "w=32&px=0", "w=32&px=0&q=85":
            assert "pixelate" not in await shown(world, signed(f"{CAT}?{query}"))
        await another_gateway(world)
        is_busy = isinstance(refusal, Unavailable)
        refuser = (world.ports.renders, "call") if is_busy else (world.ports.budgets["shop"], "admit")

        with patch.object(*refuser, side_effect=refusal):
            assert (await world.http.get(f"{CAT}?w=32&px=0")).status_code == (503 if is_busy else 429)

        assert "pixelate:8" in await shown(world, f"{CAT}?w=32&px=0")

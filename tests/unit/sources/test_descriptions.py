"""Descriptions as JSON, on fakes: `fm=json`, thumbor's `meta` and imgproxy's `/info/`."""

import hmac
from base64 import urlsafe_b64encode
from dataclasses import replace
from io import BytesIO
from uuid import UUID

import pytest
from PIL import Image
from structlog.testing import capture_logs

from common.adapters.rate_limiter import WindowRateLimiter
from gateway.sources.find_variant import Variants
from gateway.state import Gateway
from tests.support.api.gateway import ALICE, slug
from tests.support.by_path.pdf_sources import office
from tests.support.by_path.sources import CAT, NEW, OLD, TellingRenderer, flush, images, shop, signed
from tests.support.files.pictures import exif_block

ADDRESS = "http://127.0.0.1:9/media/cat.jpg"
JSON = f"{CAT}?fm=json"
META = f"/thumbor/unsafe/meta/{ADDRESS}"
INFO = f"/imgproxy/info/unsafe/plain/{ADDRESS}"
KEYS = {"imgproxy_key": "6b6579", "imgproxy_salt": "73616c74", "imgproxy_signature_size": 8}


@pytest.fixture(autouse=True)
def renders_have_the_longest_placeholder(monkeypatch):
    render = TellingRenderer.render

    async def with_placeholder(*arguments, **more):
        return replace(await render(*arguments, **more), color="#7b6f5e", thumbhash="A" * 34 + "==")

    monkeypatch.setattr(TellingRenderer, "render", with_placeholder)


def info_signature(path):
    return urlsafe_b64encode(hmac.digest(b"key", f"salt{path}".encode(), "sha256")[:8]).decode().rstrip("=")


async def described(world, url, **more):
    response = await world.http.get(url, **more)
    assert (response.status_code, response.headers["Content-Type"]) == (200, "application/json"), response.text
    return response.json()


async def test_fm_json_has_the_originals_facts_and_follows_the_focus_but_no_label():
    async with shop() as world:
        before = await world.http.get(f"{JSON}&w=10&dl=a.jpg")
        await flush(world)
        (image,) = await images(world)
        assert image["placeholder"]
        expected = {"PixelWidth": 64, "PixelHeight": 48, "Content-Type": "image/jpeg", "Content-Length": str(len(OLD))}
        expected |= {"frames": 1, "placeholder": image["placeholder"], "focus": None}
        assert before.json() == expected
        assert not {"content-disposition", "last-modified"} & set(before.headers)
        change = {"focus": [0.25, 0.5], "tags": ["private"], "metadata": {"by": "somebody"}}
        assert (await world.http.patch(f"/api/v1/images/{image['id']}", json=change, headers=ALICE)).status_code == 200
        assert await described(world, JSON, headers={"If-None-Match": before.headers["ETag"]}) == expected | {
            "focus": [0.25, 0.5]
        }


async def test_the_placeholder_is_one_new_size_and_is_found_in_the_store():
    async with shop() as world:
        await described(world, META)
        world.ports.budgets["shop"] = WindowRateLimiter(1, 60)
        first = await described(world, JSON)
        assert (await world.http.get(f"{CAT}?w=10")).status_code == 429
        await flush(world)
        world.app.state.gateway = Gateway(world.settings, world.ports)
        assert await described(world, f"{JSON}&w=20") == first
        assert await described(world, INFO)


@pytest.mark.parametrize("url", [JSON, META, INFO])
async def test_a_description_is_cached_and_shared_as_a_picture_is(url):
    async with shop({"thumbor_auto_webp": True}, defaults="auto=format", max_age="2h") as world:
        whole = await world.http.get(url)
        head = await world.http.head(url)
        assert (whole.headers["Cache-Control"], whole.headers["Access-Control-Allow-Origin"]) == (
            "public, max-age=7200",
            "*",
        )
        assert "Vary" not in whole.headers
        assert (head.content, head.headers["Content-Length"]) == (b"", str(len(whole.content)))
        assert (await world.http.get(url, headers={"If-None-Match": whole.headers["ETag"]})).status_code == 304
        assert (await world.http.get(url.replace("cat", "dog"))).status_code == 404


@pytest.mark.parametrize("url", [JSON, META, INFO])
async def test_a_description_needs_what_a_picture_needs(url):
    async with shop(public=False) as world:
        assert (await world.http.get(url)).status_code == 403
        assert await described(world, signed(JSON))
    async with shop(
        {"presets_only": True, "presets": {"small": "resize:20"}, "imgproxy_presets": "small=w:20"}
    ) as world:
        assert (await world.http.get(url)).status_code == 403
        assert await described(world, f"{JSON}&preset=small")
        assert await described(world, INFO.replace("plain", "pr:small/plain"))


async def test_expired_descriptions_are_refused_as_pictures_are():
    async with shop() as world:
        picture = await world.http.get(f"{CAT}?expires=1")
        for url in f"{JSON}&expires=1", INFO.replace("plain", "exp:1/plain"):
            assert slug(await world.http.get(url)) == slug(picture)


async def test_a_fallback_is_described_with_404_and_a_default_watermark_leaves_only_json():
    async with shop(fallback="cat.jpg", defaults="mark=logo.jpg") as world:
        world.origin.files["logo.jpg"] = NEW
        response = await world.http.get("/s/shop/dog.jpg?fm=json")
        assert (response.status_code, response.json()["PixelWidth"]) == (404, 64)
        assert (await described(world, META))["thumbor"]["target"] == {"width": 64, "height": 48}
        assert "watermark" in (await world.http.get(f"{CAT}?fm=png&frame=1")).text


async def test_descriptions_and_fallbacks_get_hidden_areas(monkeypatch):
    area = "redact:9x9+1+1:000000"
    asked = []
    find = Variants.find

    async def recording(self, client, request, *more, **named):
        asked.append(request.steps.canonical)
        return await find(self, client, request, *more, **named)

    monkeypatch.setattr(Variants, "find", recording)
    async with shop(defaults=f"steps={area}|watermark:{UUID(int=1)}") as world:
        await described(world, f"{JSON}&steps=")
        assert asked == [f"{area}|format:png"]
    async with shop(fallback="cat.jpg", defaults=f"steps={area}") as world:
        assert area in (await world.http.get("/s/shop/dog.jpg?steps=")).text


async def test_meta_names_the_operations_and_the_size_that_the_picture_has():
    async with shop() as world:
        assert await described(world, META.replace("meta", "meta/4x0:64x40/20x20/left")) == {
            "thumbor": {
                "source": {"url": "http%3A//127.0.0.1%3A9/media/cat.jpg", "width": 64, "height": 48, "frameCount": 1},
                "operations": [
                    {"type": "crop", "left": 4, "top": 0, "right": 64, "bottom": 40},
                    {"type": "crop", "left": 0, "top": 0, "right": 40, "bottom": 40},
                    {"type": "resize", "width": 20, "height": 20},
                ],
                "target": {"width": 20, "height": 20},
            }
        }
        assert (await described(world, META.replace("meta", "meta/640x0")))["thumbor"]["target"] == {
            "width": 64,
            "height": 48,
        }


async def test_info_takes_its_own_options():
    async with shop() as world:
        assert await described(world, INFO) == {
            "format": "jpeg",
            "mime_type": "image/jpeg",
            "width": 64,
            "height": 48,
            "orientation": 1,
            "size": len(OLD),
        }
        dimensions = await described(world, INFO.replace("plain", "s:0/f:false/exif:1/bh:0:0/cb:2/pn:0/plain"))
        assert dimensions == {"width": 64, "height": 48, "orientation": 1}
        refused = await world.http.get(INFO.replace("plain", "do:1/plain"))
        assert refused.status_code == 422
        assert "do in /info/" in refused.json()["detail"]


@pytest.mark.parametrize(
    ("kind", "orientation", "size"), [("JPEG", 6, (40, 60)), ("PNG", 3, (60, 40)), ("WEBP", 8, (40, 60))]
)
async def test_info_has_the_files_orientation_and_the_upright_size(kind, orientation, size):
    file = BytesIO()
    Image.new("RGB", (60, 40)).save(file, kind, exif=b"Exif\0\0" + exif_block(orientation))
    async with shop() as world:
        world.origin.files["cat.jpg"] = file.getvalue()
        info = await described(world, INFO)
    assert (info["orientation"], (info["width"], info["height"])) == (orientation, size)


@pytest.mark.parametrize(("name", "count"), [("cat.jpg", 1), ("moving.gif", 2), ("manual.pdf", 1000)])
async def test_info_counts_pages_or_frames_if_it_is_asked(name, count):
    animation = BytesIO()
    Image.new("L", (60, 40)).save(animation, "GIF", save_all=True, append_images=[Image.new("L", (60, 40), 255)])
    async with office(pdf=True) as world:
        world.origin.files["moving.gif"] = animation.getvalue()
        for option in ("pn:1", "pages_number:true"):
            url = INFO.replace("plain", f"s:0/f:0/d:0/{option}/plain").replace("cat.jpg", name)
            assert await described(world, url) == {"pages_number": count}


@pytest.mark.parametrize("start", ["/imgproxy/media", "http://img.example.com/media"])
async def test_info_checks_its_signature_after_the_prefix_and_never_logs_it(start):
    async with shop(
        KEYS | {"imgproxy_path_prefix": "/media", "imgproxy_host": "img.example.com"}, public=False
    ) as world:
        signature = info_signature(f"/plain/{ADDRESS}")
        with capture_logs() as lines:
            assert (await described(world, f"{start}/info/{signature}/plain/{ADDRESS}"))["width"] == 64
        assert [line["path"][:25] for line in lines if line["event"] == "request"] == ["/imgproxy/info/.../plain/"]
        assert (await world.http.get(f"{start}/info/{signature}/s:0/plain/{ADDRESS}")).status_code == 403

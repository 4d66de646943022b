"""What a team that comes from imgproxy expects of its URLs, by HTTP and on fakes."""

import base64
import hmac
from io import BytesIO

import pytest
from PIL import Image, ImageOps

from common.adapters.rate_limiter import WindowRateLimiter
from tests.support.by_path.origins import FakeOrigin
from tests.support.by_path.sources import NEW, images, shop, shown, signed
from tests.support.files.pictures import photo_jpeg
from tests.support.imaging.rendering import image

KEYS = {"imgproxy_key": b"key".hex(), "imgproxy_salt": b"salt".hex()}
MEDIA = "http://127.0.0.1:9/media/"


def url(options, name="cat.jpg", *, is_signed=True):
    path = f"/{options}/plain/{MEDIA}{name}"
    signature = base64.urlsafe_b64encode(hmac.digest(b"key", b"salt" + path.encode(), "sha256")).decode().rstrip("=")
    return f"/imgproxy/{signature if is_signed else '_'}{path}"


async def steps(world, address):
    return (await shown(world, address)).partition(" ")[2]


def oriented(orientation, kind):
    """Returns a file of 60 × 40 as it is stored, in which no two corners are alike."""
    picture = Image.new("RGB", (60, 40), "white")
    exif = Image.Exif()
    file = BytesIO()
    picture.paste("red", (0, 0, 30, 10))
    exif[0x0112] = orientation
    picture.save(file, kind, exif=exif)
    return file.getvalue()


@pytest.mark.parametrize("orientation", range(1, 9))
async def test_without_auto_rotate_the_picture_is_as_it_is_stored(orientation, tmp_path):
    file = oriented(orientation, "PNG")
    async with shop(KEYS) as world:
        world.origin.files["a.png"] = file
        as_stored, upright = [
            await steps(world, url(options, "a.png")) for options in ("ar:0/c:50:30:nowe", "ar:0/ar:1")
        ]

    original = Image.open(BytesIO(file))
    assert image(tmp_path, file, as_stored).tobytes() == original.crop((0, 0, 50, 30)).tobytes()
    assert image(tmp_path, file, upright).tobytes() == ImageOps.exif_transpose(original).tobytes()


async def test_unsigned_url_may_keep_the_stored_orientation_and_change_colours():
    async with shop(KEYS) as world:
        world.origin.files["a.jpg"] = oriented(6, "JPEG")
        found = await steps(world, url("w:30/ar:0/a:::0.5", "a.jpg", is_signed=False))

        assert found == "rotate:270|resize:30|saturation:-50|quality:80"


@pytest.mark.parametrize(
    ("options", "name", "expected"),
    [
        ("w:20", "rooms/sofa.png", 'inline; filename="sofa.jpg"'),
        ("att:1", "sofa.v2.php", 'attachment; filename="sofa.v2.jpg"'),
        ("fn:couch", "sofa.png", 'inline; filename="couch.jpg"'),
        ("w:20", "K\u00f6ln.jpg", "inline; filename=\"K_ln.jpg\"; filename*=UTF-8''K%C3%B6ln.jpg"),
    ],
)
async def test_picture_is_named_after_its_file(options, name, expected):
    async with shop(KEYS) as world:
        world.origin.files[name] = NEW
        response = await world.http.get(url(options, name, is_signed=False))
        assert (response.headers["Content-Type"], response.headers["Content-Disposition"]) == ("image/jpeg", expected)


async def test_only_the_operators_watermark_may_have_another_owner():
    logo = "http://127.0.0.1:9/marks/logo.jpg"
    beside = {"marks": {"origin": "http://127.0.0.1:9/marks/"}}
    async with shop(KEYS | {"imgproxy_watermark_url": logo}, beside=beside) as world:
        world.ports.origins["marks"] = origin = FakeOrigin()
        origin.files["logo.jpg"] = photo_jpeg(20, 10)
        mark = (await steps(world, url("wm:1"))).partition(":at:")[0]

        assert mark.startswith("watermark:")
        [cat] = await images(world)
        for query in (f"mark={logo}", f"steps={mark}"):
            assert (await world.http.get(signed(f"/s/shop/cat.jpg?{query}"))).status_code == 422
        assert cat["key"] == "shop/cat.jpg"


@pytest.mark.parametrize(
    ("fields", "status", "kind"), [({"fallback": "cat.jpg"}, 404, "image/"), ({}, 415, "application/")]
)
async def test_empty_file_gets_the_fallback(fields, status, kind):
    async with shop(**fields) as world:
        world.origin.files["empty.jpg"] = b""
        response = await world.http.get("/s/shop/empty.jpg")
        assert (response.status_code, response.headers["Content-Type"][: len(kind)]) == (status, kind)


async def test_new_version_clears_a_remembered_404():
    async with shop() as world:
        for query in ("", "?v=1", "?v=1", ""):
            assert (await world.http.get(f"/s/shop/new.jpg{query}")).status_code == 404
        assert world.origin.opened == ["new.jpg"] * 2

        world.origin.files["new.jpg"] = NEW
        assert await shown(world, "/s/shop/new.jpg?v=2") == await shown(world, "/s/shop/new.jpg")


async def test_over_the_budget_a_new_version_gets_the_remembered_404():
    async with shop() as world:
        world.ports.budgets["shop"] = WindowRateLimiter(2, 60)
        statuses = {(await world.http.get(f"/s/shop/new.jpg?v={number}")).status_code for number in range(6)}
        assert statuses == {404}
        assert len(world.origin.opened) <= 2

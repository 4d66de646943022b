"""IMGPROXY_ONLY_PRESETS binds unsigned URLs of every dialect, so that no other way leads to the whole picture."""

import pytest

from tests.support.by_path.sources import CAT, NEW, shop, signed, status

ADDRESS = "http://127.0.0.1:9/media/cat.jpg"
SETTINGS = {"imgproxy_only_presets": True, "imgproxy_presets": "thumb=w:20", "presets": {"small": "resize:20"}}


@pytest.mark.parametrize(
    "url",
    [
        CAT,
        f"{CAT}?w=60",
        f"{CAT}?fm=json",
        f"/thumbor/unsafe/{ADDRESS}",
        f"/thumbor/unsafe/meta/{ADDRESS}",
        "/cloudinary/demo/image/upload/cat.jpg",
        f"/imgproxy/unsafe/default/plain/{ADDRESS}",
    ],
)
async def test_an_unsigned_url_without_a_preset_is_refused(url):
    settings = SETTINGS | {"imgproxy_presets": "thumb=w:20,default=q:70"}
    cloud = {"public": True, "cloudinary_url": "cloudinary://123456789012345:a-secret-of-this-test-only@demo"}
    async with shop(settings, beside={"cloud": cloud}) as world:
        response = await world.http.get(url)
        assert (response.status_code, "only presets" in response.text) == (403, True)


async def test_presets_signed_urls_and_uploads_still_work():
    async with shop(SETTINGS) as world:
        for url in (f"/imgproxy/unsafe/thumb/plain/{ADDRESS}", f"{CAT}?preset=small", signed(f"{CAT}?w=60")):
            assert await status(world, url) == 200
        assert await world.uploaded(content=NEW, processing="resize:33")

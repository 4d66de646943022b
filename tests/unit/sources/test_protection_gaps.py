"""No other source, unchanged file or watermark leads around a source's protections."""

import pytest

from common.adapters.origins.folder import FolderOrigin
from common.config.settings import load
from gateway.url_settings import served_sources
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import CAT, NEW, OLD, images, shop, shown, signed, status
from tests.support.settings import empty_folder, refusal  # noqa: F401 - a fixture

MARKED = {"origin": "http://localhost/a/", "public": True, "defaults": "mark=logo.png"}
AREA = "steps=redact:9x9%2B0%2B0"
SAME_KEYS = {"owner": "alice", "key_prefix": "photos/"}


@pytest.mark.parametrize(
    ("own", "other"),
    [
        ({}, {"defaults": "", "origin": "https://localhost/a"}),
        ({"public": False}, {"defaults": ""}),
        ({"public": False, "defaults": "face-blur=1"}, {}),
        ({"public": False}, {"defaults": "mark=logo.png&mark-alpha=1"}),
        ({"public": False, "defaults": AREA}, {"defaults": f"flip=h&{AREA}"}),
        ({"public": False, "defaults": "w=100&px=8"}, {"defaults": "px=8"}),
        ({"public": False, "defaults": "txt=Sample"}, {}),
        ({"defaults": "px=8"}, {"defaults": ""}),
        ({"defaults": "txt=Sample"}, {"defaults": ""}),
        ({"public": False, "defaults": "blur=50"}, {"defaults": "blur=5"}),
        (SAME_KEYS, SAME_KEYS | {"defaults": "", "origin": None}),
    ],
)
def test_public_source_with_the_same_files_stops_the_start(own, other):
    assert "other: it would show the pictures of shop" in refusal(
        sources={"other": MARKED | other, "shop": MARKED | own}
    )


def test_link_to_the_same_folder_stops_the_start(tmp_path):
    (tmp_path / "photos").mkdir()
    (tmp_path / "link").symlink_to("photos")
    sources = {"shop": MARKED | {"origin": "./photos"}, "other": {"origin": "./link", "public": True}}

    assert "other: it would show the pictures of shop" in refusal(sources=sources)


@pytest.mark.parametrize(
    ("own", "other"),
    [
        ({}, {"defaults": "q=70&w=200&mark=logo.png"}),
        ({}, {"defaults": "", "public": False}),
        ({}, {"defaults": "", "origin": "http://localhost/"}),
        ({"defaults": AREA}, {"defaults": AREA}),
        ({"public": False}, {"defaults": "mark=logo.png&face-blur=1"}),
    ],
)
def test_source_that_shows_nothing_more_starts(own, other):
    assert served_sources(load(sources={"shop": MARKED | own, "other": MARKED | other}))["shop"].is_protected


@pytest.mark.parametrize("defaults", ["mark=logo.png", "face-blur=1", AREA, "px=8", "txt=Sample"])
@pytest.mark.parametrize("name", ["a.pdf", "a.MP4", "a.ts"])
async def test_pdf_or_video_goes_out_unchanged_only_with_a_signature(defaults, name):
    async with shop(defaults=defaults, files=["pdf", "mp4", "ts", "zip"]) as world:
        world.origin.files |= {name: b"whole", "a.zip": b"archive"}

        for url in f"/s/shop/{name}", f"/imgproxy/_/raw:1/plain/http://127.0.0.1:9/media/{name}":
            response = await world.http.get(url)
            assert (response.status_code, "image-processor sign" in response.text) == (403, True)
        assert await shown(world, signed(f"/s/shop/{name}")) == "whole"
        assert await shown(world, "/s/shop/a.zip") == "archive"


async def test_link_to_a_pdf_needs_a_signature_too(tmp_path):
    (tmp_path / "media").mkdir()
    (tmp_path / "media/a.pdf").write_bytes(b"whole")
    (tmp_path / "media/a.zip").symlink_to("a.pdf")
    async with shop(origin=str(tmp_path / "media"), defaults="mark=logo.png", files=["pdf", "zip"]) as world:
        world.ports.origins["shop"] = FolderOrigin(tmp_path / "media", 30)

        assert await status(world, "/s/shop/a.zip") == 404
        assert await shown(world, signed("/s/shop/a.zip")) == "whole"


@pytest.mark.parametrize("defaults", [AREA, "steps=redact:faces", "steps=blur:5"])
async def test_picture_with_a_hidden_part_is_no_watermark(defaults):
    async with shop(defaults=defaults) as world:
        world.origin.files["person.jpg"] = NEW
        await shown(world, "/s/shop/person.jpg")
        (person,) = await images(world)

        for query in "mark=person.jpg", f"steps=watermark:{person['id']}":
            response = await world.http.get(signed(f"{CAT}?{query}"))
            assert (response.status_code, "hides" in response.text) == (422, True)
        assert "watermark" in await shown(world, signed(f"{CAT}?mark=person.jpg&steps="))


async def test_another_sources_hidden_area_is_in_no_watermark():
    people = {"origin": "http://127.0.0.1:9/people/", "owner": "alice", "defaults": AREA}
    async with shop(defaults="mark=http://127.0.0.1:9/people/cat.jpg", beside={"people": people}) as world:
        world.ports.origins["people"] = world.origin

        assert await status(world) == 422


async def test_stored_variant_is_not_sent_once_its_watermark_has_a_hidden_area():
    async with shop(beside={"people": {"owner": "alice", "defaults": AREA}}) as world:
        image_id = await world.uploaded(key="shop/person.jpg", processing="none")
        url = signed(f"{CAT}?steps=watermark:{image_id}")
        await shown(world, url)

        moved = await world.http.patch(f"/api/v1/images/{image_id}", json={"key": "people/a.jpg"}, headers=ALICE)

        assert (moved.status_code, await status(world, url)) == (200, 422)


async def test_source_with_a_hidden_area_draws_its_own_default_watermark():
    async with shop(defaults=f"mark=logo.jpg&{AREA}") as world:
        world.origin.files["logo.jpg"] = OLD

        assert "watermark" in await shown(world)


async def test_imgproxys_default_preset_protects_files_and_watermarks():
    settings = {"imgproxy_presets": ["default=pix:8"]}
    async with shop(settings, defaults="mark=logo.jpg", files=["pdf"]) as world:
        world.origin.files |= {"logo.jpg": OLD, "person.jpg": NEW, "a.pdf": b"whole"}

        assert await status(world, "/s/shop/a.pdf") == 403
        assert await status(world, signed(f"{CAT}?mark=person.jpg")) == 422
        assert "watermark" in await shown(world)

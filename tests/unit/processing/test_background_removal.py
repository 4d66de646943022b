"""Other services' options for background removal mean the plugin's step that has `removes_background`."""

from contextlib import asynccontextmanager

import pytest

from tests.support.api.fake_cloud import KEY, SECRET
from tests.support.by_path.sources import CAT, OLD, made, shop, shown, signed
from tests.support.imaging.plugins import installed

CLOUDINARY = "/cloudinary/demo/image/upload/{}/cat.jpg"
URLS = [f"{CAT}?bg-remove=true", CLOUDINARY.format("e_background_removal")]


@asynccontextmanager
async def cloud(settings=None, **fields):
    async with shop(settings, origin=None, cloudinary_url=f"cloudinary://{KEY}:{SECRET}@demo", **fields) as world:
        for key in ("shop/cat", "shop/cat.jpg"):
            await world.upload(OLD, key=key, processing="none")
        yield world


@pytest.fixture
def _cutter():
    with installed("Cutter"):
        yield


@pytest.mark.usefixtures("_cutter")
@pytest.mark.parametrize(
    ("url", "steps"),
    [
        (f"{CAT}?w=20&bg-remove=true&auto=format", "cutter:0|resize:32|format:png"),
        (f"{CAT}?w=20&bg-remove=1&auto=format&bg=f00", "cutter:0|resize:32|background:ff0000|quality:80"),
        (f"{CAT}?w=20&bg-remove=false&auto=format", "resize:32|quality:80"),
        (CLOUDINARY.format("e_background_removal/w_20/f_auto"), "cutter:0|resize:32|format:png"),
        (CLOUDINARY.format("w_20/e_background_removal:fineedges_y"), "resize:32|cutter:0"),
    ],
)
async def test_the_options_mean_the_step_within_the_bounds(url, steps):
    async with cloud(unsigned=["cutter"], widths=[32]) as world:
        assert await shown(world, url) == made(OLD, steps)


@pytest.mark.usefixtures("_cutter")
async def test_they_need_a_signature_unless_the_source_allows_the_step():
    async with cloud({"presets": {"small": "resize:32"}}) as world:
        for url in (*URLS, f"{CAT}?preset=small&bg-remove=1", CLOUDINARY.format("t_small/e_background_removal")):
            assert (await world.http.get(url)).status_code == 403, url
        assert "cutter:0" in await shown(world, signed(URLS[0]))


@pytest.mark.usefixtures("_cutter")
async def test_an_unsigned_url_runs_the_step_only_once():
    async with cloud(unsigned=["cutter"]) as world:
        for url in (f"{URLS[0]}&steps=cutter", CLOUDINARY.format("e_background_removal/e_background_removal")):
            assert (await world.http.get(url)).status_code == 403, url


@pytest.mark.usefixtures("_cutter")
async def test_a_sources_hidden_area_stays_hidden():
    async with cloud(unsigned=["cutter", "redact"], defaults="steps=redact:8x8+0+0") as world:
        for url in URLS:
            assert " redact:8x8+0+0" in await shown(world, url)


async def test_without_a_plugin_the_error_names_the_guide():
    async with cloud() as world:
        for url in URLS:
            response = await world.http.get(url)
            assert (response.status_code, "docs/guides/plugins.md" in response.text) == (422, True)

"""Descriptions with colours and a BlurHash, from pictures that the real renderer has made."""

from contextlib import asynccontextmanager
from io import BytesIO
from pathlib import Path
from unittest.mock import patch

import blurhash
import numpy as np
import pytest
from PIL import Image, ImageDraw

from gateway.dialects.thumbnail import Thumbnail
from tests.support.by_path.sources import shop
from tests.support.imaging import rendering

INFO = "/imgproxy/info/unsafe/{}/plain/http://127.0.0.1:9/media/a.png"


@asynccontextmanager
async def showing(picture, folder):
    async with shop() as world:
        picture.save(file := BytesIO(), "PNG")
        world.origin.files["a.png"] = file.getvalue()
        fake = type(world.renderer).__mro__[1].render

        async def render(source, target, processing, owner, *_, **__):
            world.renderer.content = rendering.render(folder, file.getvalue(), processing.canonical)[1]
            return await fake(world.renderer, source, target, processing, owner)

        world.renderer.render = render
        yield world


def flag():
    """Half of it is red, a quarter a pale blue that is half opaque, and a quarter transparent."""
    picture = Image.new("RGBA", (44, 20), (0, 255, 0, 0))
    picture.paste((200, 0, 0, 255), (0, 0, 22, 20))
    picture.paste((160, 170, 200, 128), (22, 0, 33, 20))
    return picture


async def test_main_colours_leave_out_what_is_transparent(tmp_path):
    async with showing(flag(), tmp_path) as world:
        colours = [
            (await world.http.get(f"/s/shop/a.png?fm=json&colors={count}")).json().get("colors")
            for count in (16, 1, 17)
        ]
        info = (await world.http.get(INFO.format("p:4/avg:1:0/dc:1"))).json()
        built = (await world.http.get(INFO.format("avg:1/dc:1:1"))).json()
        wrong = await world.http.get(INFO.format("palette:1"))

    assert colours[0] == [{"color": "#c80000", "share": 0.667}, {"color": "#9fa9c7", "share": 0.333}]
    assert colours[1:] == [colours[0][:1], None]
    assert info["palette"] == [{"R": 200, "G": 0, "B": 0, "A": 255}, {"R": 159, "G": 169, "B": 199, "A": 128}]
    assert (info["average"], built["average"]["A"]) == ({"R": 192, "G": 34, "B": 40, "A": 160}, 213)
    assert info["dominant_colors"] == {
        "vibrant": {"R": 200, "G": 0, "B": 0},
        "light_muted": {"R": 159, "G": 169, "B": 199},
    }
    assert (len(built["dominant_colors"]), wrong.status_code) == (6, 422)


async def colours_of(picture, count, folder):
    async with showing(picture, folder) as world:
        return [
            each["color"] for each in (await world.http.get(f"/s/shop/a.png?fm=json&colors={count}")).json()["colors"]
        ]


async def test_letters_keep_their_colour(tmp_path):
    picture = Image.new("RGB", (1200, 400), "white")
    for left in range(100, 1100, 125):
        ImageDraw.Draw(picture).ellipse((left, 140, left + 100, 270), outline="#d6001c", width=17)

    ground, *letters = await colours_of(picture, 3, tmp_path)

    assert (ground, bool(letters)) == ("#ffffff", True)
    assert [[*bytes.fromhex(each[1:])] for each in letters] == [pytest.approx([0xD6, 0, 0x1C], abs=20)] * len(letters)


async def test_transparent_edges_add_no_colours(tmp_path):
    picture = Image.new("RGBA", (400, 400))
    ImageDraw.Draw(picture).ellipse((40, 40, 360, 360), "#ff8000")

    assert await colours_of(picture, 5, tmp_path) in (["#ff8000"], ["#ff7f00"])  # resizing with alpha may round down


@pytest.mark.parametrize("mode", ["RGB", "L"])
async def test_another_implementation_decodes_the_blurhash_to_the_picture(tmp_path, mode):
    with Image.open(Path(__file__).parents[3] / "samples/sample.jpg") as sample:
        picture = sample.resize((45, 30)).convert(mode)
    async with showing(picture, tmp_path) as world:
        text = await world.http.get("/s/shop/a.png?fm=blurhash")
        fine = (await world.http.get(INFO.format("bh:9:9"))).json()["blurhash"]

    assert (text.headers["Content-Type"], len(text.text), len(fine)) == ("text/plain", 28, 166)
    # Its encoder samples at the pixels' edges, and ours at their middles. In a large copy, that matters little.
    theirs = blurhash.encode(np.asarray(picture.convert("RGB").resize((270, 180), Image.Resampling.NEAREST)), 4, 3)
    coarse, sharper, expected = (np.array(blurhash.decode(each, 45, 30)) for each in (text.text, fine, theirs))
    original = np.asarray(picture.convert("RGB"))
    assert np.abs(coarse - expected).mean() < 5
    assert np.abs(sharper - original).mean() < 0.7 * np.abs(coarse - original).mean()


async def test_a_copys_pixels_are_read_once(tmp_path):
    async with showing(flag(), tmp_path) as world:
        with patch.object(Thumbnail, "read", wraps=Thumbnail.read) as read:
            for count in (1, 2, 3):
                assert (await world.http.get(f"/s/shop/a.png?fm=json&colors={count}")).is_success

    assert read.call_count == 1

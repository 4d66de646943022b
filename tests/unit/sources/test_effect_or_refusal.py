"""A URL below /s/ gets what it asks for or a refusal, and never the unchanged picture."""

from decimal import Decimal
from unittest.mock import patch

import pytest
from PIL import Image, ImageOps

from common.domain.steps import Mirror, Rotate
from common.errors import RateLimited, WrongConfiguration
from common.formats import Format
from gateway.dialects import Original
from gateway.url_settings.defaults import check_defaults
from tests.support.by_path import source_urls
from tests.support.by_path.sources import CAT, shop, shown, signed

FREE = [
    *("sepia=80", "gam=20", "hue=90", "invert=true", "duotone=navy,red", "monochrome=red", "bri=20", "con=20"),
    *("sat=-100", "sharp=20", "pad=5", "pad-left=5", "fit=crop&max-w=10", "fit=crop&max-h=10", "flip=h", "flip=v"),
    *("rot=180", "orient=90", "orient=5&flip=h&rot=90&rot-type=pivot", "mask=corners", "fm=webp&lossless=1"),
]


@pytest.mark.parametrize("query", FREE)
async def test_a_cheap_step_needs_no_signature_and_gets_a_variant_of_its_own(query):
    async with shop() as world:
        stored = await shown(world, f"{CAT}?w=20")
        response = await world.http.get(f"{CAT}?w=20&{query}")

        assert response.text == await shown(world, signed(f"{CAT}?w=20&{query}")) != stored
        assert "Ignored-Parameters" not in response.headers


@pytest.mark.parametrize(("query", "step"), [("trim=auto", "trim"), ("blur=9", "blur"), ("px=9", "pixelate")])
async def test_any_other_step_gets_403_with_the_remedy(query, step):
    async with shop() as world:
        response = await world.http.get(f"{CAT}?{query}")

    assert response.status_code == 403
    assert f"needs a signature: {step}." in response.text
    assert "`unsigned`" in response.text


@pytest.mark.parametrize(
    "query",
    [
        *("sepia=abc", "sepia=900", "gam=x", "gam=101", "hue=red", "invert=maybe", "duotone=red", "duotone=red,x"),
        *("duotone-alpha=200", "monochrome=x", "pad=-1", "pad-top=x", "max-w=x", "trim=yes", "trim-tol=x"),
        *("trim-pad=x", "lossless=maybe", "video-thumbnail=x", "facepad=x&fit=facearea", "orient=45"),
        *("htn=5", "reverse=1", "palette=json", "faceindex=2"),
    ],
)
async def test_a_bad_value_or_a_missing_effect_gets_422(query):
    async with shop() as world:
        response = await world.http.get(f"{CAT}?{query}")

    assert response.status_code == 422
    assert query.partition("=")[0] in response.json()["detail"]


@pytest.mark.parametrize("value", ["0", "false", "undefined", ""])
async def test_a_value_that_means_none_does_nothing(value):
    names = "sepia gam hue invert duotone monochrome pad max-w trim lossless orient video-thumbnail".split()  # noqa: SIM905
    async with shop() as world:
        query = "&".join(f"{name}={value}" for name in names if (name, value) != ("video-thumbnail", "0"))

        assert await shown(world, f"{CAT}?w=20&{query}") == await shown(world, f"{CAT}?w=20")


@pytest.mark.parametrize(
    ("query", "spelling"),
    [
        ("pixelate=32", "px="),
        ("blur-faces=1", "face-blur=1"),
        ("redact=faces", "face-blur=1"),
        ("pixelate_faces=true", "face-pixel=1"),
        ("blur-area=1,1,9,9", "steps=redact:"),
        ("watermark=logo.png", "mark="),
    ],
)
async def test_a_name_that_means_to_hide_is_refused_with_the_right_spelling(query, spelling):
    async with shop(pdf=True, files=["pdf"]) as world:
        for url in f"{CAT}?{query}", signed(f"{CAT}?{query}"), f"{CAT}?w=9&amp;{query}", f"/s/shop/a.pdf?{query}":
            response = await world.http.get(url)

            assert response.status_code == 422, url
            assert f"write {spelling}" in response.json()["detail"]
    with pytest.raises(WrongConfiguration, match=f"write {spelling}"):
        check_defaults("shop", query)


def upright(picture, orientation):
    tagged = picture.copy()
    tagged.getexif()[0x0112] = orientation
    return ImageOps.exif_transpose(tagged)


@pytest.mark.parametrize("in_file", [1, 6, 7])
@pytest.mark.parametrize(("value", "meant"), [*((each, each) for each in range(1, 9)), (90, 6), (180, 3), (270, 8)])
def test_orient_takes_the_place_of_the_files_orientation(in_file, value, meant):
    stored = Image.frombytes("L", (3, 2), bytes(range(6)))
    picture = upright(stored, in_file)
    request = source_urls.parsed(f"/s/p/a.png?orient={value}")

    assert request.options.as_stored
    for step in request.processing(Original(Format.PNG, picture.size, orientation=in_file)).steps:
        if isinstance(step, Rotate):
            picture = picture.rotate(-step.degrees, expand=True)
        else:
            picture = ImageOps.mirror(picture) if isinstance(step, Mirror) else ImageOps.flip(picture)
    assert (picture.size, picture.tobytes()) == (upright(stored, meant).size, upright(stored, meant).tobytes())


def test_sizes_and_the_focus_are_those_of_the_oriented_picture():
    original = Original(Format.PNG, (300, 200), focus=(Decimal(0), Decimal("0.5")))

    def asked(query):
        return source_urls.parsed(f"/s/p/a.png?or=90&{query}").options.processing(original)

    assert asked("w=0.5").size_after(original.size) == (100, 150)
    assert asked("w=50&h=50&fit=crop").canonical == "rotate:90|resize:50x50:fill:top"


def test_defaults_cannot_have_orient():
    with pytest.raises(WrongConfiguration, match="can't have orient"):
        check_defaults("shop", "orient=90")


@pytest.mark.parametrize("query", [*FREE, "orient=1"])
async def test_presets_only_refuses_them(query):
    async with shop(settings={"presets": {"thumb": "resize:30"}, "presets_only": True}) as world:
        assert (await world.http.get(f"{CAT}?preset=thumb")).status_code == 200
        for url in f"{CAT}?{query}", f"{CAT}?preset=thumb&{query}", f"{CAT}?preset=thumb&amp;{query}":
            assert (await world.http.get(url)).status_code == 403, url


@pytest.mark.parametrize("query", FREE)
def test_widths_bind_them(query):
    request = source_urls.parsed(f"/s/p/a.png?w=50&{query}", widths=(64, 128))
    original = Original(Format.PNG, (900, 600))

    assert request.processing(original).size_after(original.size)[0] == 64


async def test_the_budget_binds_them():
    async with shop() as world:
        await shown(world, f"{CAT}?w=20")

        with patch.object(world.ports.budgets["shop"], "admit", side_effect=RateLimited(2, 60, 30)):
            for query in "w=20&sepia=80", "w=20&orient=90", "w=20&amp;pad=5":
                assert (await world.http.get(f"{CAT}?{query}")).status_code == 429

"""A template that escapes twice writes `&amp;` between a URL's parameters."""

import pytest

from common.config.settings import load
from gateway.url_settings import build_url_parser
from tests.support.by_path.sources import CAT, shop, shown, signed


@pytest.mark.parametrize("separator", ["&amp;", "&amp;amp;", "&amp%3B"])
async def test_it_separates_the_parameters_of_an_unsigned_url(separator):
    plain = f"{CAT}?w=20&h=10&fit=crop&"
    async with shop() as world:
        response = await world.http.get(plain.replace("&", separator))

        assert response.text == await shown(world, plain)
        assert "Ignored-Parameters" not in response.headers


@pytest.mark.parametrize(
    ("parameter", "status"),
    [
        *((each, 422) for each in ("q=best", "fm=mp4", "blend=a.png", "preset=unknown", "fm=svg", "preset=corner")),
        *((each, 403) for each in ("blur=400", "mark=cat.jpg", "s=wrong")),
        ("expires=1", 410),
    ],
)
async def test_a_parameter_after_it_is_refused_like_any_other(parameter, status):
    async with shop(settings={"presets": {"corner": "crop:90x90+0+0"}}) as world:
        await shown(world, f"{CAT}?w=20")

        assert (await world.http.get(f"{CAT}?w=20&amp;{parameter}")).status_code == status


async def test_a_url_may_be_escaped_before_or_after_it_is_signed():
    url = f"{CAT}?w=20&blur=400"
    async with shop() as world:
        blurred = await shown(world, signed(url))

        assert "blur" in blurred
        assert await shown(world, signed(url.replace("&", "&amp;"))) == blurred
        assert await shown(world, signed(url).replace("&", "&amp;")) == blurred
        assert (await world.http.get(f"{signed(url)}&amp;blur=0")).status_code == 403


@pytest.mark.parametrize("path", ["/s/p/a.jpg", "/thumbor/unsafe/9x9/http://localhost/a.jpg"])
def test_the_version_counts(path):
    parser = build_url_parser(load(sources={"p": {"origin": "http://localhost/", "public": True}}))
    assert parser.parse(path, "w=9&amp;h=9&amp;v=2").version == "2"

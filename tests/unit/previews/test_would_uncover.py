"""Asking whether some steps, or a URL, would show what an image hides."""

import pytest

from tests.support.api.previews import ask
from tests.support.by_path.sources import shop
from tests.support.files.pictures import photo_jpeg

LEFT, RIGHT = "redact:10x10+4+6", "redact:10x10+60+6"


async def upload(world, *renditions):
    response = await world.upload(photo_jpeg(80, 60), key="shop/plate.jpg", rendition=list(renditions))
    assert response.status_code == 202, response.text
    return response.json()["id"]


async def would_uncover(world, **query):
    response = await ask(world, **query)
    assert response.status_code == 200, response.text
    return response.json()["would_uncover"]


@pytest.mark.parametrize(
    ("processing", "expected"),
    [
        (f"{LEFT}|{RIGHT}|resize:20x20:fill|format:auto", False),
        ("resize:40|redact:40x10+0+0", False),
        (f"{LEFT}|resize:40", True),
        (f"{LEFT}|redact:5x5+60+6", True),
        (f"flip|{LEFT}|{RIGHT}", True),
        ("resize:20x20:fill|format:auto", True),
        ("format:auto", True),
    ],
)
async def test_steps_must_cover_the_areas_of_all_renditions(processing, expected):
    async with shop() as world:
        image = await upload(world, "large=resize:40", f"left={LEFT}", f"right={RIGHT}")

        assert await would_uncover(world, image=image, processing=processing) is expected


@pytest.mark.parametrize(
    ("renditions", "expected"), [(["a=blur:9", "b=resize:40"], True), (["a=resize:40", "b=blur:9"], False)]
)
async def test_a_weaker_blur_uncovers_only_the_first_rendition(renditions, expected):
    async with shop() as world:
        image = await upload(world, *renditions)

        assert await would_uncover(world, image=image, processing="blur:2") is expected


@pytest.mark.parametrize(
    ("renditions", "expected"), [([f"a={LEFT}", "b=resize:40"], False), (["a=resize:40", f"b={LEFT}"], True)]
)
async def test_a_url_by_path_uncovers_unless_the_first_rendition_binds_it(renditions, expected):
    async with shop() as world:
        await upload(world, *renditions)

        assert await would_uncover(world, url="/s/shop/plate.jpg?w=20&h=20&fit=crop&auto=format") is expected

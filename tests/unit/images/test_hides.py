"""What an image's JSON says that it hides, and which renditions may be offered for it."""

import pytest

from tests.support.files.pictures import photo_jpeg

AREA = "redact:20x20+10+10"
FILE = photo_jpeg(80, 60)


async def upload(world, renditions):
    response = await world.upload(FILE, rendition=[f"{name}={steps}" for name, steps in renditions.items()])
    assert response.status_code == 202, response.text
    return response.json()


async def test_a_queued_rendition_says_what_it_hides(world):
    image = await upload(world, {"a": "flip", "b": f"blur:3|redact:faces|{AREA}", "c": "pixelate:4"})
    hides = {name: each["hides"] for name, each in image["renditions"].items()}
    assert hides == {"a": [], "b": ["area", "faces", "detail"], "c": ["detail"]}


@pytest.mark.parametrize(
    ("renditions", "hides", "offered"),
    [
        ({"a": "flip", "b": AREA}, ["area"], "b"),
        ({"a": "flip", "b": "blur:5"}, [], ""),
        ({"a": "blur:5", "b": "flip", "c": "blur:4", "d": "resize:40|blur:3"}, ["detail"], "ad"),
        ({"a": AREA, "b": "resize:40|redact:10x10+5+5"}, ["area"], "ab"),
        ({"a": AREA, "b": "redact:30x30+5+5"}, ["area"], "b"),
        ({"a": AREA, "b": "redact:faces"}, ["area", "faces"], ""),
        ({"a": f"trim:10|{AREA}", "b": f"trim:10|{AREA}|flip"}, ["area"], "ab"),
    ],
)
async def test_only_a_rendition_that_hides_everything_is_offered(world, renditions, hides, offered):
    image = await upload(world, renditions)
    assert (image["hides"], image["hiding_renditions"]) == (hides, {name: renditions[name] for name in offered})

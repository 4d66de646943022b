"""The page gets its lists of formats from the records.

The clients can't import those, so their lists are compared with them.
"""

import re
from pathlib import Path

from common.formats import EXTENSIONS, MEASURED, MEASURED_EXTENSIONS, Format
from image_processor_client.django import recognition
from image_processor_client.django.recognition import has_picture_extension, option_for_name, option_for_type


async def test_the_page_offers_every_extension(world):
    choosers = re.findall(r'accept="(image[^"]+)"', (await world.http.get("/")).text)

    extensions = {f".{extension}" for kind in Format for extension in kind.traits.extensions}
    assert [extensions <= set(each.split(",")) for each in choosers] == [True, True]


def test_the_django_storage_knows_every_extension():
    assert [each for each in EXTENSIONS if not has_picture_extension(f"a.{each}")] == []
    assert {each.removeprefix(".") for each in recognition.EXTENSIONS} == set(EXTENSIONS)
    assert all(option_for_name(f"a.{each}") == kind.traits.opt_in for each, kind in MEASURED_EXTENSIONS.items())
    assert all(option_for_type(each) == kind.traits.opt_in for each, kind in MEASURED.items())


def test_the_loader_for_next_takes_the_known_extensions():
    """It leaves an SVG and an icon as they are."""
    [listed] = re.findall(
        r"PICTURE = .*\((.+)\)", (Path(__file__).parents[3] / "client/js/next-prefixes.js").read_text()
    )

    assert all(any(re.fullmatch(pattern, each) for each in EXTENSIONS) for pattern in listed.split("|"))
    assert {each for each in EXTENSIONS if not re.fullmatch(listed, each)} == {"svg", "ico"}

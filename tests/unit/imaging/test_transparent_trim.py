"""`trim:TOLERANCE:transparent` looks only at the opacity."""

import pytest
from PIL import Image

from tests.support.files.pictures import png
from tests.support.imaging.rendering import render


@pytest.mark.parametrize(("tolerance", "size"), [(0, (50, 30)), (40, (20, 10))])
def test_only_transparent_border_is_cut_off(tmp_path, tolerance, size):
    picture = Image.new("RGBA", (100, 80))
    picture.paste((0, 0, 0, 40), (0, 0, 50, 30))
    picture.paste((255, 0, 255, 255), (10, 10, 30, 20))

    rendered, _ = render(tmp_path, png(picture), f"trim:{tolerance}:transparent")

    assert (rendered.width, rendered.height) == size


def test_opaque_picture_keeps_its_border(tmp_path):
    picture = Image.new("RGB", (100, 80))
    picture.paste("white", (10, 10, 30, 20))

    rendered, _ = render(tmp_path, png(picture), "trim:0:transparent")

    assert (rendered.width, rendered.height) == (100, 80)

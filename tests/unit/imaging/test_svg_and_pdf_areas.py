"""A vector with a hidden area is as sharp as one without, and shows nothing of the area."""

import pytest
from PIL import ImageChops

from tests.support.files.pdf_files import page, pdf
from tests.support.files.svg_files import svg
from tests.support.imaging.rendering import image, is_near

AREA = "redact:24x24+24+24"


def drawing(kind, boxes):
    """Returns a white file of 120 x 96 pixels with black boxes, each as x, y, width and height."""
    if kind == "pdf":  # a small page, so that the first step doesn't blur it
        return pdf(
            page(" ".join(f"{x / 4} {(96 - y - h) / 4} {w / 4} {h / 4} re f" for x, y, w, h in boxes), size=(30, 24))
        )
    shapes = "".join(f'<rect x="{x}" y="{y}" width="{w}" height="{h}"/>' for x, y, w, h in boxes)
    return svg(
        f'<rect width="120" height="96" fill="#fff"/>{shapes}',
        'xmlns="http://www.w3.org/2000/svg" width="120" height="96"',
    )


@pytest.fixture(params=["svg", "pdf"])
def drawn(request, tmp_path):
    return lambda steps, *boxes: image(
        tmp_path, drawing(request.param, boxes), f"resize:120|{steps}|format:png"
    ).convert("RGB")


def test_only_the_area_differs_from_the_plain_enlargement(drawn):
    plain, hidden = (drawn(f"{first}resize:1200", (70, 10, 20, 20)) for first in ("", f"{AREA}:ff0000|"))

    assert ImageChops.difference(plain, hidden).getbbox() == (239, 239, 481, 481)
    assert hidden.getpixel((300, 300)) == (255, 0, 0)


@pytest.mark.parametrize("style", ["blur", "pixelate", "000000"])
@pytest.mark.parametrize(
    "steps", ["resize:777", "crop:6x6+30+30|resize:300", "resize:50", "resize:500|rotate:90|resize:33"]
)
def test_no_size_shows_detail_of_the_area(drawn, style, steps):
    one, other = (
        drawn(f"{AREA}:{style}|{steps}", *((x, 24, 2, 24) for x in range(first, 48, 4))) for first in (24, 26)
    )

    assert one.tobytes() == other.tobytes()


@pytest.mark.parametrize("turn", ["rotate:90", "rotate:270", "mirror", "flip", "rotate:90|mirror", "crop:9x9+70+70"])
def test_the_blocks_turn_with_the_picture(drawn, turn):
    small, large = (drawn(f"{AREA}:pixelate|{turn}{more}", (24, 24, 16, 8)) for more in ("", "|resize:1440"))

    assert is_near(small.tobytes(), large.resize(small.size, 0).tobytes(), by=40)


def test_an_earlier_colour_step_leaves_the_cover_alone(drawn):
    assert drawn(f"grayscale|{AREA}:ff0000|resize:1200").getpixel((360, 360)) == (255, 0, 0)

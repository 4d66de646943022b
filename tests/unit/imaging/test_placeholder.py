"""Placeholders agree with the reference implementation of ThumbHash, and are those of the picture as it came out."""

import io
from base64 import b64decode
from pathlib import Path

import pytest
from PIL import Image, ImageStat

from tests.support.files.pictures import photo, png
from tests.support.imaging.rendering import BLUE, GREEN, RED, render
from worker.imaging.placeholder import placeholder_of


def pattern(mode: str, width: int, height: int) -> Image.Image:
    """Made of whole numbers alone, so that it is the same everywhere."""
    factors = {"L": (3,), "RGB": (3, 5, 7), "RGBA": (3, 5, 7, 4)}[mode]
    levels = (
        (40 * channel + factor * x * (height + y) // height + factor * y * y // height) % 256
        for y in range(height)
        for x in range(width)
        for channel, factor in enumerate(factors)
    )
    return Image.frombytes(mode, (width, height), bytes(levels))


# By the function `rgbaToThumbHash` of https://github.com/evanw/thumbhash.
@pytest.mark.parametrize(
    ("mode", "size", "thumbhash"),
    [
        ("RGB", (100, 75), "3/cBDYQWZlZUcGNlw3d3WgRCRTBk"),
        ("RGB", (60, 100), "3/cBFAggRUAjcaQ6upUBIwFmYQ=="),
        ("RGB", (90, 9), "n+cFIYoCUiVWpaS1AmYoYJc="),
        ("L", (64, 48), "HggKBYAwZHcEtohnTldahwAAAAAA"),
        ("RGBA", (80, 80), "4eeBDQQIMmYFZ3WJZgEFByOV+Vmafoptdg=="),
        ("RGBA", (100, 40), "4deBCoQIA0YmhoYFUwYRiMp/uvxnmKc="),
    ],
)
def test_it_is_what_the_reference_implementation_returns(mode: str, size: tuple[int, int], thumbhash: str) -> None:
    assert placeholder_of(pattern(mode, *size))[1] == thumbhash


@pytest.mark.slow
def test_a_large_picture_has_the_mean_colour_of_all_its_pixels() -> None:
    striped = Image.new("RGB", (1600, 1200), BLUE)
    for x in range(0, 1600, 2):
        striped.paste(GREEN, (x, 0, x + 1, 1200))
    for picture in (striped, photo(2000, 1500), photo(301, 1999)):
        mean = ImageStat.Stat(picture).mean
        assert list(bytes.fromhex(placeholder_of(picture)[0][1:])) == pytest.approx(mean, abs=2)


def test_a_large_picture_has_the_hash_of_a_small_one() -> None:
    """But for rounding: each half of a byte is the level of a wave."""
    large = photo(1600, 1200)
    one, other = (b64decode(placeholder_of(picture)[1]).hex() for picture in (large, large.resize((100, 75))))

    assert one[:4] == other[:4]
    assert all(abs(int(a, 16) - int(b, 16)) <= 1 for a, b in zip(one[10:], other[10:], strict=True))


@pytest.mark.parametrize(
    ("steps", "color"),
    [
        ("format:png", "#ff0000"),
        ("format:jpeg", "#ff8080"),
        ("format:webp|background:0000ff", "#800080"),
        ("grayscale|format:png", "#4c4c4c"),
    ],
)
def test_the_placeholder_shows_the_rendered_picture(tmp_path: Path, steps: str, color: str) -> None:
    half = Image.new("RGBA", (64, 48), (*RED, 255))
    half.paste((*GREEN, 0), (32, 0, 64, 48))

    assert render(tmp_path, png(half), steps)[0].color == color


def test_an_animation_has_the_placeholder_of_its_first_frame(tmp_path: Path) -> None:
    buffer = io.BytesIO()
    Image.new("RGB", (32, 24), RED).save(buffer, "GIF", save_all=True, append_images=[Image.new("RGB", (32, 24), BLUE)])
    first, _ = render(tmp_path, buffer.getvalue(), "resize:16")

    assert (first.color, first.thumbhash) == placeholder_of(Image.new("RGB", (16, 12), RED))

"""Renditions that begin from a shared picture look like those that decode the file themselves."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from PIL import Image, ImageChops, ImageStat

from bench.rendering import render_file
from common.domain.processings.processing import Processing, parse
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.errors import PictureRefused
from common.formats import Limits, Size
from tests.support.files.pictures import exif_block, jpeg, photo, png, with_exif
from worker.imaging.shared_decode import share
from worker.pool.files import open_files, shared_beside
from worker.pool.shared_size import shared_processing

SIZE = (1605, 1067)
RENDITIONS = [
    "resize:800",
    "resize:300x500:fill:0.2x0.9",
    "resize:700x90:stretch",
    "resize:x200:down|flip",
    "grayscale|resize:401",
]


def _share(source: Path, size: Size, renditions: list[str]) -> Processing | None:
    requested = shared_processing(size, [parse(steps) for steps in renditions])
    if requested is not None:
        with open_files(source, shared_beside(source)) as files:
            share(files, requested.canonical, Limits(), DEFAULT_OPTIONS)
    return requested


def _gray_on_its_side(picture: Image.Image) -> bytes:
    """Isn't progressive, or each size would leave out other scans (see test_jpeg_detail.py)."""
    return with_exif(jpeg(picture.convert("L")), exif_block(6))


def _rendered(source: Path, steps: str) -> Image.Image:
    target = source.with_name("target")
    render_file(source, target, f"{steps}|format:png", Limits())
    with Image.open(target) as image:
        image.load()
        return image


@pytest.mark.slow
@pytest.mark.parametrize(
    ("encode", "size"),
    [
        (jpeg, SIZE),
        pytest.param(_gray_on_its_side, SIZE[::-1], marks=pytest.mark.slow),
        pytest.param(png, SIZE, marks=pytest.mark.slow),
    ],
)
def test_a_shared_picture_makes_no_visible_difference(
    tmp_path: Path, encode: Callable[[Image.Image], bytes], size: Size
) -> None:
    """On average less than half a level, and a PSNR of more than 50 dB."""
    source = tmp_path / "source"
    source.write_bytes(encode(photo(*SIZE)))
    alone = {steps: _rendered(source, steps) for steps in RENDITIONS}

    assert _share(source, size, RENDITIONS)

    for steps, plain in alone.items():
        shared = _rendered(source, steps)
        assert (shared.mode, shared.size) == (plain.mode, plain.size), steps
        difference = ImageStat.Stat(ImageChops.difference(shared, plain))
        assert max(difference.mean) < 0.5, steps
        assert max(difference.rms) < 255 / 10 ** (50 / 20), steps


@pytest.mark.slow
def test_a_transparent_picture_is_not_shared(tmp_path: Path) -> None:
    picture = photo(*SIZE)
    picture.putalpha(200)
    source = tmp_path / "source"
    source.write_bytes(png(picture))

    _share(source, SIZE, RENDITIONS)

    assert not shared_beside(source).read_bytes()


@pytest.mark.slow
def test_renditions_that_cannot_use_the_shared_picture_decode_the_file(tmp_path: Path) -> None:
    source = tmp_path / "source"
    source.write_bytes(jpeg(photo(*SIZE)))
    others = ["resize:1400|grayscale", "crop:900x900+5+5|resize:90", "trim|resize:80"]
    alone = {steps: _rendered(source, steps) for steps in others}

    assert _share(source, SIZE, ["resize:500|grayscale", "resize:200|grayscale", *others])

    assert all(_rendered(source, steps) == plain for steps, plain in alone.items())


@pytest.mark.parametrize(
    ("size", "renditions", "shared"),
    [
        ((4000, 3000), ["resize:2000", "resize:200x200:fill", "flip"], "resize:2000x1500:stretch"),
        ((4000, 3000), ["resize:800|grayscale", "grayscale|resize:x300"], "resize:800x600:stretch|grayscale"),
        ((4000, 3000), ["resize:800x800:fill", "resize:100"], "resize:1334x1000:stretch"),
        ((4000, 3000), ["resize:800"], None),
        ((4000, 3000), ["resize:800", "resize:3900", "crop:9x9+1+1|resize:5"], None),
        ((8000, 6000), ["resize:800", "resize:5000"], None),
        ((640, 480), ["resize:200", "resize:100"], None),
    ],
)
def test_a_picture_is_shared_if_that_saves_time(size: Size, renditions: list[str], shared: str | None) -> None:
    requested: Any = shared_processing(size, [parse(steps) for steps in renditions])

    assert (requested and requested.canonical) == shared


def test_a_damaged_picture_is_not_shared(tmp_path: Path) -> None:
    source = tmp_path / "source"
    source.write_bytes(jpeg(photo(*SIZE))[:-9000])

    with pytest.raises(PictureRefused):
        _share(source, SIZE, RENDITIONS)

    assert list(tmp_path.iterdir()) == [source]

"""A quick thumbnail of a JPEG hides its areas in the reduced picture, and hides no less than the whole one would."""

import io
import random

import numpy as np
import pytest
from PIL import Image, ImageFile, ImageOps

from common.domain.processings.processing import parse
from common.formats import Limits
from tests.support.files.pictures import exif_block, photo, saved
from tests.support.imaging.rendering import render
from worker.imaging.decoding import jpeg_covers
from worker.imaging.decoding.icc_profiles import numbered
from worker.imaging.opening import open_picture

SIZE = (403, 301)
# For each orientation, what turns the upright picture into the stored one.
TO_STORED = {2: "FLIP_LEFT_RIGHT", 3: "ROTATE_180", 4: "FLIP_TOP_BOTTOM", 5: "TRANSPOSE"}
TO_STORED |= {6: "ROTATE_90", 7: "TRANSVERSE", 8: "ROTATE_270"}
RESIZES = ["resize:{}", "resize:{}x30:fill:top", "resize:{}x41:stretch", "grayscale|resize:{}|sharpen:3|rotate:90"]


@pytest.fixture(autouse=True)
def small_pictures_count_as_large(monkeypatch):
    monkeypatch.setattr(jpeg_covers, "_LEAST_PIXELS", 0)


def stored(upright, orientation=1, **options):
    picture = upright.transpose(Image.Transpose[TO_STORED[orientation]]) if orientation > 1 else upright
    return saved(picture, "JPEG", exif=b"Exif\0\0" + exif_block(orientation), **options)


def noise(dice, mode, size):
    return Image.frombytes(mode, size, dice.randbytes(size[0] * size[1] * len(mode)))


def is_reduced(content, steps, is_quick=True):
    header, frames = open_picture(content, parse(steps), Limits(), is_quick=is_quick)
    return max(next(frames).image.size) < max(header.size)


def thumbnail(folder, content, steps, is_quick=True):
    result = render(folder, content, f"{steps}|format:png", is_quick=is_quick)[1]
    return np.asarray(Image.open(io.BytesIO(result)).convert("RGB")).astype(int)


@pytest.mark.parametrize("seed", range(48))
def test_no_pixel_under_a_colour_changes_the_thumbnail(tmp_path, monkeypatch, seed):
    monkeypatch.setattr(ImageFile, "MAXBLOCK", 1 << 21)  # Pillow's buffer is too small for progressive noise.
    dice = random.Random(seed)
    picture = noise(dice, dice.choice(["RGB", "RGB", "RGB", "L", "CMYK"]), SIZE)
    other = picture.copy()
    covers = []
    in_every_result = dice.randint(60, 300), dice.randrange(100)
    anywhere = [(dice.randrange(SIZE[0]), dice.randrange(SIZE[1])) for _ in range(dice.randrange(3))]
    for x, y in (in_every_result, *anywhere):
        width, height = dice.randint(1, 120), dice.randint(1, 120)
        other.paste(noise(dice, picture.mode, (1, 1)).resize((width, height)), (x, y))
        covers.append(f"redact:{width}x{height}+{x}+{y}:{dice.randbytes(3).hex()}")
    options = {
        "orientation": seed % 8 + 1,
        "subsampling": seed % 3,
        "quality": dice.choice([30, 75, 100]),
        "progressive": dice.random() < 0.3,
    }
    first, second = stored(picture, **options), stored(other, **options)
    resize = dice.choice(RESIZES).format(dice.randint(30, 100))
    steps = "|".join([*covers, resize])

    assert is_reduced(first, steps)
    assert (thumbnail(tmp_path, first, resize) != thumbnail(tmp_path, second, resize)).any()
    assert (thumbnail(tmp_path, first, steps) == thumbnail(tmp_path, second, steps)).all()


@pytest.mark.parametrize("seed", range(12))
def test_only_the_means_of_a_blurred_areas_blocks_change_the_thumbnail(tmp_path, seed):
    dice = random.Random(seed)
    x, y = 16 * dice.randrange(6), 16 * dice.randrange(10)
    # Middle levels, because the decoder would clip extreme ones.
    picture = noise(dice, "RGB", (51, 38)).resize(SIZE).point(lambda level: 64 + level // 2)
    other = picture.copy()
    for left in range(x, x + 288, 48):
        for top in (y, y + 48):
            other.paste(picture.crop((left, top, left + 48, top + 48)).rotate(180), (left, top))
    first, second = (stored(each, quality=95, subsampling=seed % 3) for each in (picture, other))
    resize = f"resize:{dice.randint(30, 100)}"
    steps = f"redact:288x96+{x}+{y}:{dice.choice(['blur', 'pixelate'])}|{resize}"

    assert is_reduced(first, steps)
    assert np.abs(thumbnail(tmp_path, first, resize) - thumbnail(tmp_path, second, resize)).max() > 30
    assert np.abs(thumbnail(tmp_path, first, steps) - thumbnail(tmp_path, second, steps)).max() <= 3


def test_each_reduction_shows_the_same_blocks(tmp_path):
    picture = noise(random.Random(1), "L", (100, 75)).resize((400, 304)).point(lambda level: 64 + level // 2)
    content = stored(picture, quality=95)

    # The cover reaches from 16 to 304 and from 32 to 128, so each block takes 48 pixels.
    quarter = thumbnail(tmp_path, content, "redact:277x87+21+35:pixelate|resize:100")[8:32:12, 4:76:12]
    eighth = thumbnail(tmp_path, content, "redact:277x87+21+35:pixelate|resize:50")[4:16:6, 2:38:6]
    whole = thumbnail(tmp_path, content, "redact:277x87+21+35:pixelate")[55:122:44, 44:298:46]

    assert np.ptp(whole) > 5
    assert np.abs(quarter - eighth).max() <= 1
    assert np.abs(quarter - whole).max() <= 2


@pytest.mark.parametrize("orientation", [1, 3, 6, 7])
@pytest.mark.parametrize(
    "steps",
    [
        "redact:300x200+101+51|resize:150",
        "redact:300x200+700+500:ff0000|redact:9x9+900+0:00ff00|resize:100x100:fill:right|gamut:p3",
        "redact:300x200+101+51:pixelate|resize:150|margin:9|trim",
    ],
)
def test_the_thumbnail_looks_like_one_of_the_whole_picture(tmp_path, orientation, steps):
    content = stored(photo(803, 601), orientation, icc_profile=numbered(12, 13))
    assert ImageOps.exif_transpose(Image.open(io.BytesIO(content))).size == (803, 601)

    quick, exact = (thumbnail(tmp_path, content, steps, is_quick) for is_quick in (True, False))

    assert is_reduced(content, steps)
    assert np.abs(quick - exact).mean() < 4


@pytest.mark.parametrize(
    ("steps", "is_quick"),
    [
        ("redact:50x50+0+0|resize:50", False),
        ("redact:50x50+0+0|resize:101", True),
        ("redact:50x50+0+0|redact:50x50+50+0:000000|resize:50", True),
        ("redact:50x50+0+0|crop:200x200+0+0|resize:20", True),
        ("redact:faces|resize:50", True),
    ],
)
def test_other_pictures_are_covered_at_their_whole_size(steps, is_quick):
    assert not is_reduced(stored(photo(*SIZE)), steps, is_quick)

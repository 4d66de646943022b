"""JPEG XL: its header, its pixels, and what is written.

cjxl made the files in tests/data.
"""

import random
import sys
from contextlib import suppress
from importlib.metadata import version
from pathlib import Path

import numpy as np
import pytest
from imagecodecs import jpegxl_decode, jpegxl_encode
from PIL import Image

from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import Processing
from common.errors import TooLarge, UnsupportedMedia
from common.formats import Format, Limits
from common.formats.check_upload import read_header
from common.formats.jxl import CONTAINER
from common.formats.photo_detection import is_opaque_and_lossy
from tests.support.files.credited_files import read_credit
from tests.support.files.pictures import photo, png
from tests.support.imaging.rendering import corners, image, is_near, quarters, refusal, render
from worker.imaging.decoding import decode
from worker.imaging.decoding.jxl import libjxl
from worker.imaging.metadata.credit import credit_of
from worker.imaging.metadata.write_credit import with_credit

DATA = Path(__file__).parents[2] / "data"
QUARTERS = quarters(48, 32)


def jxl(picture, **options):
    return bytes(jpegxl_encode(np.asarray(picture), effort=1, **options))


def box(name, content):
    return (8 + len(content)).to_bytes(4) + name + content


def in_pieces(codestream, at):
    pieces = box(b"jxlp", bytes(4) + codestream[:at]) + box(b"jxlp", b"\x80\0\0\1" + codestream[at:])
    return CONTAINER + box(b"ftyp", b"jxl \0\0\0\0jxl ") + pieces


def test_the_header_has_the_size_in_every_wrapping():
    chance = random.Random(1)
    ratios = [(40, 40), (48, 40), (40, 30), (48, 32), (64, 36), (50, 40), (64, 32), (9000, 5), (5, 600)]
    for width, height in ratios + [(chance.randint(5, 300), chance.randint(5, 300)) for _ in range(30)]:
        pixels = np.zeros((height, width), np.uint8)
        bare = jxl(pixels)
        for content in (bare, jxl(pixels, usecontainer=True), in_pieces(bare, chance.randint(0, 12))):
            header = read_header(content, Limits())
            assert (header.kind, header.size, header.orientation) == (Format.JXL, (width, height), 1)


@pytest.mark.slow
def test_a_damaged_header_is_refused_or_within_the_limits():
    chance = random.Random(2)
    bare = jxl(QUARTERS)
    for _ in range(3000):
        content = bytearray(chance.choice([bare, in_pieces(bare, 3)]))
        for _ in range(3):
            content[chance.randrange(2, 64)] = chance.choice([0, 1, chance.randrange(256)])
        damaged = bytes(content[: chance.choice([chance.randint(1, 70), None])])
        is_opaque_and_lossy(damaged)
        with suppress(UnsupportedMedia, TooLarge):
            width, height = read_header(damaged, Limits(pixels=5000)).size
            assert 0 < width * height <= 5000


def test_a_cut_file_is_never_half_a_picture(tmp_path):
    bare = jxl(photo(300, 300), level=85)
    for length in (2, 5, 40, len(bare) // 2, len(bare) - 2):
        assert refusal(tmp_path, bare[:length], "format:png").failure_code is FailureCode.CORRUPT_IMAGE
    with pytest.raises(UnsupportedMedia, match="cut off"):
        read_header(in_pieces(bare, 30)[:-100], Limits())


def test_it_is_turned_upright(tmp_path):
    result = image(tmp_path, (DATA / "cjxl-turned.jxl").read_bytes(), "format:png").convert("RGB")

    assert result.size == (32, 48)
    assert is_near(corners(result), corners(QUARTERS.transpose(Image.Transpose.ROTATE_270)))


@pytest.mark.parametrize("name", ["p3-lossless", "p3-lossy", "profile"])
def test_a_wide_gamut_becomes_srgb(tmp_path, name):
    """Each has Display P3's (200, 100, 50)."""
    result = image(tmp_path, (DATA / f"cjxl-{name}.jxl").read_bytes(), "format:png").convert("RGB")

    assert is_near(result.getpixel((8, 8)), (215, 93, 31), by=3)


@pytest.mark.parametrize(("kind", "white"), [(np.uint16, 65535), (np.float32, 1)])
def test_deep_linear_light_keeps_its_shadows(tmp_path, kind, white):
    pixels = np.full((8, 8, 4), np.array([0.0015, 0.2158, 1, 0.4]) * white).astype(kind)

    # Before 2027, imagecodecs labels all deep samples as linear, and has no option for that.
    content = jxl(pixels, transfer="linear") if version("imagecodecs") >= "2027" else jxl(pixels)

    assert is_near(image(tmp_path, content, "format:png").convert("RGBA").getpixel((4, 4)), (5, 128, 255, 102), by=1)


def test_an_animation_gives_its_first_frame(tmp_path):
    result = image(tmp_path, jxl([np.asarray(QUARTERS), np.zeros((32, 48, 3), np.uint8)]), "format:gif")

    assert (result.n_frames, corners(result.convert("RGB"))) == (1, corners(QUARTERS))


@pytest.mark.parametrize("size", [(1, 1), (3, 2), (2, 4), (40, 30)])
@pytest.mark.parametrize(
    ("mode", "colour"), [("L", 90), ("LA", (90, 128)), ("RGB", (200, 90, 40)), ("RGBA", (200, 90, 40, 128))]
)
def test_gray_and_transparency_are_written_and_read(tmp_path, mode, colour, size):
    rendered, content = render(tmp_path, png(Image.new(mode, size, colour)), "format:jxl|quality:100")
    result = next(decode(content, Processing(), Limits())[1]).image

    assert (rendered.content_type, result.size, result.mode) == ("image/jxl", size, mode.replace("LA", "RGBA"))
    assert is_near(result.convert(mode).getpixel((0, 0)), colour)


def test_gray_with_transparency_is_read(tmp_path):
    result = image(tmp_path, (DATA / "cjxl-gray-alpha.jxl").read_bytes(), "format:png")

    assert result.convert("LA").getpixel((4, 4)) == (90, 128)


def test_only_a_lossy_opaque_one_is_a_photo():
    translucent = Image.new("RGBA", (8, 8), (1, 2, 3, 99))
    files = jxl(QUARTERS, level=80), (DATA / "cjxl-turned.jxl").read_bytes(), jxl(QUARTERS), jxl(translucent, level=80)

    assert [is_opaque_and_lossy(each) for each in files] == [True, True, False, False]


def test_the_credit_is_written_and_read():
    credit = credit_of(["Zoë"], ["© Zoë"])
    content = with_credit(jxl(QUARTERS), Format.JXL, QUARTERS.size, credit)

    assert read_credit(content, Format.JXL) == credit
    assert (jpegxl_decode(content) == np.asarray(QUARTERS)).all()


def test_without_the_extra_the_failure_names_it(tmp_path, monkeypatch):
    content = jxl(QUARTERS)
    monkeypatch.setitem(sys.modules, "imagecodecs._jpegxl", None)
    libjxl.cache_clear()

    for refused in (refusal(tmp_path, content, "format:png"), refusal(tmp_path, png(QUARTERS), "format:jxl")):
        assert (refused.failure_code, "the extra `jxl`" in refused.detail) == ("missing-extra", True)

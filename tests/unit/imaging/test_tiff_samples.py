"""TIFFs in CIELAB, and gray ones with 16 or 32 bits, in every order of bytes and with or without libtiff."""

import io
import struct
import zlib

import pytest
from PIL import Image

from common.formats import tiff
from tests.support.files.pictures import tiff_file
from tests.support.files.profiles import lab_in_srgb
from tests.support.imaging.rendering import image, is_near, refusal

LEVELS = (0, 1, 64, 127, 128, 200, 254, 255)
# By `struct`'s letter: the bits, the kind of number, and LEVELS. The bytes of a sample differ, so that their order
# counts.
GRAYS = {
    "H": (16, 1, [level * 0x0101 ^ 0x40 for level in LEVELS]),
    "I": (32, 1, [level * 0x01010101 ^ 0x40 for level in LEVELS]),
    "f": (32, 3, [level / 255 for level in LEVELS]),
}
PACKERS = {tiff.PLAIN: bytes, tiff.DEFLATE: zlib.compress, tiff.PACKBITS: lambda row: bytes([len(row) - 1]) + row}
LAB = {tiff.BITS: (8, 8, 8), tiff.SAMPLES: (3,), tiff.PHOTOMETRIC: (8,)}
FLOATS = {tiff.BITS: (32,), tiff.SAMPLE_FORMAT: (3,), tiff.PHOTOMETRIC: (1,)}


def one_row(fields, width, row, compression=tiff.PLAIN, order="<"):
    layout = {tiff.WIDTH: (width,), tiff.HEIGHT: (1,), tiff.COMPRESSION: (compression,)}
    return tiff_file(fields | layout, PACKERS[compression](row), order=order)


@pytest.mark.parametrize("compression", PACKERS)
@pytest.mark.parametrize("order", "<>")
@pytest.mark.parametrize("photometric", [tiff.WHITE_IS_ZERO, tiff.BLACK_IS_ZERO])
@pytest.mark.parametrize("letter", GRAYS)
def test_deep_gray_has_its_levels_and_may_lack_none(tmp_path, letter, photometric, order, compression):
    bits, kind, samples = GRAYS[letter]
    fields = {tiff.BITS: (bits,), tiff.SAMPLE_FORMAT: (kind,), tiff.PHOTOMETRIC: (photometric,)}
    row = struct.pack(f"{order}8{letter}", *samples)

    result = image(tmp_path, one_row(fields, 8, row, compression, order), "format:png")

    assert list(result.tobytes()) == [level if photometric else 255 - level for level in LEVELS]
    assert "cut off" in refusal(tmp_path, one_row(fields, 8, row[:-1], compression, order)).detail


@pytest.mark.parametrize("compression", PACKERS)
def test_cielab_has_its_colours_and_may_lack_none(tmp_path, compression):
    colours = [(255, 0, 0), (0, 0, 0), (128, 60, 0), (150, -30, 40), (110, 10, -45)]
    row = b"".join(struct.pack("Bbb", *colour) for colour in colours)

    result = image(tmp_path, one_row(LAB, 5, row, compression), "format:png")

    expected = [lab_in_srgb(light / 2.55, a, b) for light, a, b in colours]
    assert is_near([result.getpixel((x, 0)) for x in range(5)], expected, by=3)
    assert "cut off" in refusal(tmp_path, one_row(LAB, 5, row[:-1], compression)).detail


def test_many_rows_of_floats_with_their_own_predictor(tmp_path):
    ramp = Image.linear_gradient("L").resize((9, 700))
    buffer = io.BytesIO()
    ramp.convert("F").point(lambda level: level / 255).save(
        buffer, "TIFF", compression="tiff_lzw", tiffinfo={tiff.PREDICTOR: 3}
    )

    assert image(tmp_path, buffer.getvalue(), "format:png").tobytes() == ramp.tobytes()


@pytest.mark.parametrize("level", [-0.5, 255, float("inf"), float("nan")])
def test_floats_that_are_no_shade_of_gray_are_named(tmp_path, level):
    assert "0 to 1" in refusal(tmp_path, one_row(FLOATS, 2, struct.pack("<2f", 0.5, level))).detail

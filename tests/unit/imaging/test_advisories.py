"""The checks of input keep uploads away from kinds of fault that Pillow has had."""

import pytest

from common.formats import tiff
from tests.support.files.pictures import jpeg, photo, tiff_file
from tests.support.imaging.rendering import image, refusal, render


def test_no_field_of_an_uploaded_tiff_reaches_the_writer(tmp_path):
    """GHSA-xcvg-w56q-r89m, GHSA-xvh5-g6gv-559v, GHSA-pchr-8j38-3x4p."""
    fields = {tiff.WIDTH: (2,), tiff.HEIGHT: (1,), tiff.BITS: (8,), tiff.PHOTOMETRIC: (1,)}
    more = {tiff.COLOUR_MAP: (7,) * 768, 297: (1, 2, 3), 700: (9,) * 20_000}

    plain, with_more = (
        render(tmp_path, tiff_file(given, b"\1\2"), "format:tiff")[1] for given in (fields, fields | more)
    )

    assert plain == with_more


@pytest.mark.parametrize("between", [b"", b"\xff\xd9\xff\xd8"], ids=["same stream", "next stream"])
def test_a_jpeg_with_two_widths_is_refused_by_its_header(tmp_path, between):
    """GHSA-5x8w-8jj5-q52h, GHSA-8g5g-8vmr-9782."""
    narrow = jpeg(photo(8, 8))
    wide = jpeg(photo(640, 8))

    detail = refusal(tmp_path, narrow[: narrow.index(b"\xff\xda")] + between + wide[2:]).detail

    assert ("must not come before the pixels" if between else "twice") in detail


def test_pillow_and_libtiff_agree_on_a_field_that_is_given_twice(tmp_path):
    """GHSA-462x-pgg6-55fp.

    libtiff would go by the first one, and Pillow would read twice as much of its tile.
    """
    fields = {
        tiff.WIDTH: (16,),
        tiff.HEIGHT: (16,),
        tiff.TILE_WIDTH: (16,),
        tiff.TILE_HEIGHT: (16,),
        tiff.PHOTOMETRIC: (1,),
    }
    fields |= {tiff.COMPRESSION: (tiff.PACKBITS,), tiff.BITS: (8,), 0xFAFA: (16,)}
    content = tiff_file(fields, b"\xf1\x07" * 16, places=(tiff.TILE_OFFSETS, tiff.TILE_BYTES))

    result = image(tmp_path, content.replace(b"\xfa\xfa", tiff.BITS.to_bytes(2, "little")), "format:png")

    assert result.tobytes() == b"\x07" * 256

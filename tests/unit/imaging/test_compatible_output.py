"""Results avoid valid forms that other programs can't read, such as PDFKit and python-docx."""

import io

import pytest
from PIL import Image

from common.domain.processings.render_options import RenderOptions
from common.domain.sources.optimizations import Optimizations
from common.formats import Limits, png
from common.formats.check_upload import read_header
from tests.support.files.credited_files import exif, saved
from tests.support.files.pictures import jpeg_segment, photo
from worker.imaging.rendering import render
from worker.imaging.reuse import bare_original
from worker.imaging.svg.picture_metadata import without_metadata
from worker.pool.files import Files

PHOTO = photo(64, 64)
EXIF = jpeg_segment(0xE1, b"Exif\0\0" + exif({0x010F: "secret"}).removeprefix(b"Exif\0\0"))


def pixels(data):
    return Image.open(io.BytesIO(data)).convert("RGBA").tobytes()


@pytest.mark.parametrize(
    "optimizations", [Optimizations.NONE, Optimizations.ORIGINAL], ids=["encoded", "may be reused"]
)
@pytest.mark.parametrize("bits", [1, 2, 4])
@pytest.mark.parametrize("alpha", [128, 255])
def test_only_an_opaque_or_reused_palette_has_fewer_than_8_bits(alpha, bits, optimizations):
    picture = photo(256, 256).quantize(1 << bits)
    original = saved("PNG", picture, transparency=bytes([alpha]), bits=bits)
    target = io.BytesIO()
    render(Files(io.BytesIO(original), target), "format:png", Limits(), RenderOptions(optimizations=optimizations))
    header = read_header(target.getvalue(), Limits())
    assert (header.colour_type, header.depth) == (
        png.PALETTE,
        bits if alpha == 255 or optimizations is Optimizations.ORIGINAL else 8,
    )
    assert pixels(target.getvalue()) == pixels(original)


def jpeg(mode, *segments, **options):
    """Returns a file with these segments in place of JFIF's or Adobe's."""
    data = saved("JPEG", PHOTO.convert(mode), **options)
    return data[:2] + b"".join(segments) + data[data.index(b"\xff\xdb") :]


def adobe(transform):
    return jpeg_segment(0xEE, b"Adobe\0\x64\0\0\0\0" + bytes([transform]))


JPEGS = {
    "YCbCr": (jpeg("RGB", EXIF), True),
    "gray": (jpeg("L", EXIF), True),
    "Adobe's YCbCr": (jpeg("RGB", EXIF, adobe(1)), True),
    "Adobe's gray": (jpeg("L", EXIF, adobe(0)), True),
    "Adobe's RGB": (jpeg("RGB", EXIF, adobe(0)), False),
    "components named RGB": (jpeg("RGB", EXIF, keep_rgb=True), False),
    "CMYK": (jpeg("CMYK", EXIF), False),
    "YCCK": (jpeg("CMYK", EXIF, adobe(2)), False),
    "nothing to remove": (jpeg("RGB"), False),
}


@pytest.mark.parametrize("name", JPEGS)
def test_jfif_replaces_exif_in_gray_and_ycbcr(name):
    original, gets_jfif = JPEGS[name]
    header = read_header(original, Limits())
    image = Image.open(io.BytesIO(original))
    results = [without_metadata(original, header)]
    if image.mode != "CMYK":
        results.append(bare_original(original, header, image))
    for result in results:
        assert result.find(b"JFIF") == (6 if gets_jfif else -1)
        assert b"secret" not in result
        assert len(result) <= len(original)
        assert pixels(result) == pixels(original)

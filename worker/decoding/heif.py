"""Decodes HEIC with libheif, and AVIF with libavif: the file's main picture, with tiles, transparency, and 10 or 12 bits.

If coded pixels are missing, or the memory for them, both libraries make up the rest and report nothing. So this checks first that
everything is there.
"""

from collections.abc import Iterator

import pi_heif  # type: ignore[import-untyped] # it has annotations, and does not say so
from PIL import Image
from pillow_avif import _avif  # type: ignore[import-untyped] # its plugin looks through all of a file's EXIF, however large

from common.formats.heif import HeifHeader
from common.processing import Processing
from worker.decoding.colour import profile_in, to_srgb
from worker.decoding.colour_space import numbered
from worker.decoding.damage import Damaged, errors_as_damage
from worker.decoding.picture import Frame, check_memory, still

# The stacks of libheif's threads would count against the picture's memory limit, and a tile without enough memory is left out.
pi_heif.options.DECODE_THREADS = 0
pi_heif.options.THUMBNAILS = pi_heif.options.DEPTH_IMAGES = pi_heif.options.AUX_IMAGES = False

# For the decoders' own planes, with 16 bits a sample and three samples a pixel, and for a second picture during conversion.
_BYTES_PER_PIXEL = 12
# Where HEVC's settings say how colours are sampled: the byte, and the bits in it. 0 is gray, 1 is halved. Source: ISO/IEC 14496-15,
# 8.3.3.1.
_SAMPLING_AT, _SAMPLING, _HALVED = 16, 3, 1
# The first kind of HEVC unit that has no pixels. Source: ITU-T H.265, table 7-1.
_WITHOUT_PIXELS = 32


def decode_heif(data: bytes, header: HeifHeader, processing: Processing) -> Iterator[Frame]:
    check_memory(_BYTES_PER_PIXEL * header.coded_size[0] * header.coded_size[1])
    if header.coding == b"hvc1":
        _check_units(data, header)
        image, orientation = _decoded_by_libheif(data, header), 1
        size = header.upright_size
    else:
        image, orientation = _decoded_by_libavif(data, header), header.orientation
        size = header.size
    if image.size != size:
        raise Damaged("its parts do not agree on its size")
    profile = profile_in(header.profile or (numbered(*header.colours) if header.colours else None))
    return still(to_srgb(image, profile), orientation)


def _check_units(data: bytes, header: HeifHeader) -> None:
    """Raises Damaged if the coded pixels break HEVC's rules: each unit begins with its length, doesn't end with a zero, and never
    has three zeros in a row. What is missing after a broken download is all zeros.

    Source: ITU-T H.265, section 7.4.2."""
    for extents in header.coded:
        coded = b"".join(data[start:end] for start, end in extents)
        position, has_pixels = 0, False
        while position < len(coded):
            start = position + 4
            position = start + int.from_bytes(coded[position:start], "big")
            if not start + 2 < position <= len(coded) or not coded[position - 1] or coded.find(b"\0\0\0", start, position) != -1:
                raise Damaged("some of its coded pixels are missing")
            has_pixels |= coded[start] >> 1 < _WITHOUT_PIXELS
        if not has_pixels:
            raise Damaged("a part of it has no pixels")


def _decoded_by_libheif(data: bytes, header: HeifHeader) -> Image.Image:
    """Returns the picture cut out and upright.

    For a gray picture, pi_heif trusts the depth that the file claims, and overwrites other memory if that is wrong. Pictures with
    colours it requests in 8 bits. So this makes the file claim that every picture has colours."""
    with errors_as_damage():
        samplings = [at + _SAMPLING_AT for at in header.hevc_settings]
        is_gray = not any(data[at] & _SAMPLING for at in samplings)
        coloured = bytearray(data)
        for at in samplings:
            coloured[at] |= 0 if data[at] & _SAMPLING else _HALVED
        file = pi_heif.open_heif(bytes(coloured))
        if not file.info["primary"]:
            raise Damaged("what it shows is no picture of its own")
        if not file.mode.startswith("RGB"):
            raise Damaged("its parts do not agree on its colours")
        pixels = file.data
        image = Image.frombytes(file.mode, file.size, pixels, "raw", file.mode, file.stride)
    if image.mode == "RGBa":
        image = image.convert("RGBA")
    return image.convert("LA" if image.mode == "RGBA" else "L") if is_gray else image


def _decoded_by_libavif(data: bytes, header: HeifHeader) -> Image.Image:
    with errors_as_damage():
        decoder = _avif.AvifDecoder(data, "auto", "auto", 1)
        width, height, _, mode, *_ = decoder.get_info()
        pixels = decoder.get_frame(0)[0]
    if (width, height) != header.coded_size or len(pixels) != width * height * len(mode):
        raise Damaged("its parts do not agree on its size")
    image = Image.frombytes(mode, header.coded_size, pixels)
    return image if header.part == (0, 0, *header.coded_size) else image.crop(header.part)

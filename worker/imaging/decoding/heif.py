"""Decodes HEIC with libheif, and AVIF with libavif.

It reads the file's main picture or frames, with tiles, transparency, and 10 or 12 bits.

If coded pixels are missing, or the memory for them, both libraries make up the rest and report nothing. So this checks
first that everything is there.

libheif reads beyond its memory if the parts of a file contradict each other. So it never sees the file that was
uploaded. It gets one tile at a time, in a file that is written here.

If a library refuses a whole file, the error says why. Sending such a file again wouldn't help, so it isn't called
damaged.
"""

import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

import numpy as np
import pillow_heif
from PIL import Image

from common.domain.processings.processing import Processing
from common.errors import UnsupportedMedia
from common.formats import Size
from common.formats.heif import HeifHeader, Layer, Tile
from worker.imaging.decoding.colour import Profile, to_target
from worker.imaging.decoding.damage import Damaged, check_memory, errors_as_damage
from worker.imaging.decoding.deep import deep_profile, from_deep
from worker.imaging.decoding.file_profiles import profile_for
from worker.imaging.decoding.libavif import deep_samples, open_decoder, read_frame
from worker.imaging.decoding.picture import Frame, still, turned_upright

# By words in the libraries' errors.
_CAUSES = {
    "Not implemented": "it uses a feature that the decoder lacks, such as tiles that several pictures share",
    "Unsupported depth": "its bit depth is not supported",
    "No codec available": "its coding is not supported",
    "Missing or empty image item": "its picture depends on a property that the decoder doesn't know",
    "Invalid image grid": "the decoder doesn't accept the layout of its tiles",
    "Invalid tone mapped image": "the decoder doesn't accept its HDR gain map",
    "Invalid Exif payload": "the decoder doesn't accept its EXIF data",
    "Unknown NCLX": "the decoder doesn't know its colour space",
    "Invalid ftyp": "it has AV1 inside, but doesn't call itself AVIF",
    "BMFF parsing failed": "its header has a part that the decoder doesn't accept",
    "Security limit exceeded": "a part of it is larger than the decoder allows",
}
_NO_CONVERSION = (
    "Reformat failed",
    "Conversion from YUV failed",
    "Unsupported color conversion",
    "Unknown NCLX matrix",
)
# Source: ITU-T H.273, table 4.
_MATRICES = {
    0: "RGB with subsampling",
    8: "YCgCo",
    10: "BT.2020 with constant luminance",
    11: "SMPTE ST 2085",
    13: "YCbCr with constant luminance",
    14: "ICtCp",
    15: "IPT-C2",
    16: "YCgCo-Re",
    17: "YCgCo-Ro",
}
_LONGEST_AVIF_SIDE = 32_768
# libde265 knows the profiles up to the range extensions. Source: ITU-T H.265, annex A.
_LAST_PROFILE = 4
_PROFILE_AT = 1
_PROFILE = 0x1F
# For the decoders' own planes, with 16 bits a sample and three samples a pixel, and for a second picture during
# conversion.
_BYTES_PER_PIXEL = 12
# Where HEVC's settings say how colours are sampled: the byte, and the bits in it. 0 is gray, 1 is halved. Source:
# ISO/IEC 14496-15, 8.3.3.1.
_SAMPLING_AT = 16
_SAMPLING = 3
_HALVED = 1
# Where they say how many bits more than 8 a sample has.
_DEPTH_AT = 17
_DEPTH = 7
# The first kind of HEVC unit that has no pixels. Source: ITU-T H.265, table 7-1.
_WITHOUT_PIXELS = 32
# Transparency uses all levels, whatever its coding says: sRGB, the matrix of BT.601, and the full range.
_FULL_RANGE = struct.pack(">HHHB", 1, 13, 6, 0x80)


@contextmanager
def _causes_are_named(data: bytes, header: HeifHeader) -> Iterator[None]:
    """Turns Damaged into UnsupportedMedia if a library raised it, and for another reason than broken pixels."""
    try:
        yield
    except Damaged as error:
        if error.__cause__ and (cause := _cause(data, header, str(error))):
            detail = (
                f"The {header.kind.name} file can't be decoded: {cause}. Save it as JPEG, PNG or WebP and send that."
            )
            raise UnsupportedMedia(detail) from error
        raise


def _cause(data: bytes, header: HeifHeader, said: str) -> str | None:
    if any(words in said for words in _NO_CONVERSION):
        coding = (
            "an unusual matrix"
            if header.matrix is None
            else _MATRICES.get(header.matrix, f"matrix {header.matrix} of H.273")
        )
        return f"the coding of its colours ({coding}) is not supported"
    if header.odd_alpha:
        return f"its transparency {header.odd_alpha}"
    if not header.layers and max(header.coded_size) > _LONGEST_AVIF_SIDE:
        return f"a side has more than {_LONGEST_AVIF_SIDE} pixels"
    for layer in header.layers:
        if (profile := data[layer.tiles[0].settings[0] + _PROFILE_AT] & _PROFILE) > _LAST_PROFILE:
            return f"profile {profile} of HEVC is not supported"
    if said.startswith("Unsupported feature"):
        return f"it uses a feature that the decoder lacks ({said.rpartition(': ')[2].strip()[:100]})"
    return next((cause for words, cause in _CAUSES.items() if words in said), None)


def decode_heif(data: bytes, header: HeifHeader, processing: Processing) -> Iterator[Frame]:
    profile = profile_for(data, header, processing)
    with suppress(MemoryError, Damaged):  # decoding with 8 bits names the cause
        deep = deep_profile(profile, is_gray=False)
        if deep and header.frames == 1 and (image := _decoded_deep(data, header, deep)):
            return still(image, 1)
    if header.layers:
        with _causes_are_named(data, header):
            return still(to_target(_decoded_heic(data, header), profile), 1)

    def finished(frame: Frame) -> Frame:
        return replace(frame, image=turned_upright(to_target(frame.image, profile), header.orientation))

    frames = map(finished, _decoded_by_libavif(data, header))
    # A still picture is decoded at once, which frees the decoder's memory.
    return frames if header.frames > 1 else iter([*frames])


def _decoded_deep(data: bytes, header: HeifHeader, profile: Profile) -> Image.Image | None:
    """Returns a picture of 10 or 12 bits, converted, cut out and upright.

    Returns None for others.
    """
    if header.layers:
        is_deep = all(data[tile.settings[0] + _DEPTH_AT] & _DEPTH in (2, 4) for tile in header.layers[0].tiles)
        return _decoded_heic(data, header, profile) if is_deep and not header.is_premultiplied else None
    check_memory(_BYTES_PER_PIXEL * header.coded_size[0] * header.coded_size[1])
    with errors_as_damage():
        samples = deep_samples(data, header.coded_size, mode=open_decoder(data)[3])
    left, top, right, bottom = header.part
    return (
        None
        if samples is None
        else turned_upright(from_deep(samples[top:bottom, left:right], profile), header.orientation)
    )


def _decoded_heic(data: bytes, header: HeifHeader, deep: Profile | None = None) -> Image.Image:
    """Returns the picture cut out and upright."""
    colours, *alphas = header.layers
    is_gray = not any(data[tile.settings[0] + _SAMPLING_AT] & _SAMPLING for tile in colours.tiles)
    image = _put_together(data, colours, "L" if is_gray else "RGB", colours.code_points, deep)
    if not alphas:
        return image
    alpha = _put_together(data, alphas[0], "L", _FULL_RANGE).resize(image.size, Image.Resampling.NEAREST)
    mode = image.mode
    return Image.merge(mode + ("a" if header.is_premultiplied else "A"), (*image.split(), alpha)).convert(mode + "A")


def _put_together(
    data: bytes, layer: Layer, mode: str, code_points: bytes | None, deep: Profile | None = None
) -> Image.Image:
    (left, top, right, bottom), (width, height) = layer.part, layer.tile_size
    image = Image.new(mode, (right - left, bottom - top))
    for number, tile in enumerate(layer.tiles):
        row, column = divmod(number, layer.columns)
        decoded = _decoded_by_libheif(_file_of(data, tile, layer.tile_size, code_points), layer.tile_size, deep)
        image.paste(decoded, (column * width - left, row * height - top))
    return turned_upright(image, layer.orientation)


def _file_of(data: bytes, tile: Tile, size: Size, code_points: bytes | None) -> bytes:
    """Returns a HEIC file with this tile as its only item.

    Source: ISO/IEC 14496-12, 8.11.

    For a gray picture, pillow_heif trusts the depth that the file claims, and overwrites other memory if that is wrong.
    Pictures with colours it requests in a fixed layout. So this file claims to have colours.
    """
    coded = b"".join(data[start:end] for start, end in tile.coded)
    _check_units(coded)
    settings = bytearray(data[slice(*tile.settings)])
    if not settings[_SAMPLING_AT] & _SAMPLING:
        settings[_SAMPLING_AT] |= _HALVED
    properties = [_box(b"hvcC", bytes(settings)), _box(b"ispe", struct.pack(">4xII", *size))]
    if code_points:
        properties.append(_box(b"colr", b"nclx", code_points))
    assigned = struct.pack(">4xIHB", 1, 1, len(properties)) + bytes(range(1, len(properties) + 1))

    def head(coded_at: int) -> bytes:
        return _box(b"ftyp", b"heic", bytes(4), b"mif1heic") + _box(
            b"meta",
            bytes(4),
            _box(b"hdlr", bytes(8), b"pict", bytes(13)),
            _box(b"pitm", struct.pack(">4xH", 1)),
            _box(b"iinf", struct.pack(">4xH", 1), _box(b"infe", struct.pack(">B3xH2x4sx", 2, 1, b"hvc1"))),
            # Offsets and lengths have four bytes. There is one item, number 1, with one extent.
            _box(b"iloc", struct.pack(">4xHHH2xHII", 0x4400, 1, 1, 1, coded_at, len(coded))),
            _box(b"iprp", _box(b"ipco", *properties), _box(b"ipma", assigned)),
        )

    return head(len(head(0) + _box(b"mdat"))) + _box(b"mdat", coded)


def _box(name: bytes, *contents: bytes) -> bytes:
    return b"".join([struct.pack(">I", 8 + sum(map(len, contents))), name, *contents])


def _check_units(coded: bytes) -> None:
    """Checks that the coded pixels follow HEVC's rules, and raises Damaged if not.

    Each unit begins with its length, doesn't end with a zero, and never has three zeros in a row.

    What is missing after a broken download is all zeros.

    Source: ITU-T H.265, section 7.4.2.
    """
    position = 0
    has_pixels = False
    while position < len(coded):
        start = position + 4
        position = start + int.from_bytes(coded[position:start], "big")
        if (
            not start + 2 < position <= len(coded)
            or not coded[position - 1]
            or coded.find(b"\0\0\0", start, position) != -1
        ):
            raise Damaged("some of its coded pixels are missing")
        has_pixels |= coded[start] >> 1 < _WITHOUT_PIXELS
    if not has_pixels:
        raise Damaged("a part of it has no pixels")


def _decoded_by_libheif(content: bytes, size: Size, deep: Profile | None) -> Image.Image:
    check_memory(_BYTES_PER_PIXEL * size[0] * size[1] * (2 if deep else 1))
    with errors_as_damage():
        file = pillow_heif.open_heif(content, convert_hdr_to_8bit=not deep)
        if file.mode != ("RGB;16" if deep else "RGB"):
            raise Damaged("its parts do not agree on its colours")
        pixels = file.data
        if file.size != size:
            raise Damaged("its parts do not agree on its size")
        if deep:
            return from_deep(np.ndarray((size[1], size[0], 3), "<u2", pixels, strides=(file.stride, 6, 2)), deep)
        return Image.frombytes("RGB", size, pixels, "raw", "RGB", file.stride)


def _decoded_by_libavif(data: bytes, header: HeifHeader) -> Iterator[Frame]:
    check_memory(_BYTES_PER_PIXEL * header.coded_size[0] * header.coded_size[1])
    with _causes_are_named(data, header), errors_as_damage():
        decoder, (width, height), frames, mode = open_decoder(data)
    if (width, height) != header.coded_size or frames < header.frames:
        raise Damaged("its parts do not agree on its size")
    for number in range(header.frames):
        with _causes_are_named(data, header), errors_as_damage():
            pixels, duration_ms = read_frame(decoder, number)
        if number + 1 == header.frames:
            del decoder  # and its planes
        if len(pixels) != width * height * len(mode):
            raise Damaged("its parts do not agree on its size")
        image = Image.frombytes(mode, header.coded_size, pixels)
        del pixels
        if header.part != (0, 0, width, height):
            image = image.crop(header.part)
        yield Frame(image=image, duration_ms=duration_ms)

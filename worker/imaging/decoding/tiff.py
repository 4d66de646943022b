"""Decodes TIFF with Pillow's reader and libtiff.

If a strip ends early, libtiff may fill it up, or leave there what was in memory, perhaps of another picture. So it only
gets strips and tiles that are known to be whole. With LZW and PackBits, it reports missing bytes itself. Faxes are
decoded beforehand.
"""

import io
import struct
import zlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np
from PIL import Image, ImageChops, ImageCms
from PIL.TiffImagePlugin import TiffImageFile

from common.domain.processings.processing import Processing
from common.domain.steps import Fit, Resize
from common.errors import UnsupportedMedia
from common.formats import Limits, Size, tiff
from common.formats.header import FileBytes, upright
from common.formats.jpeg import read_jpeg
from common.formats.tiff import TiffHeader
from worker.imaging.decoding.colour import Profile, to_target
from worker.imaging.decoding.damage import Damaged, errors_as_damage
from worker.imaging.decoding.deep import deep_profile
from worker.imaging.decoding.fax import decode_fax
from worker.imaging.decoding.file_profiles import profile_for
from worker.imaging.decoding.jpeg_drawing import check_whole_jpeg
from worker.imaging.decoding.picture import Frame, divided, still, stored_resize
from worker.imaging.decoding.tiff_channels import fields_as_gray, from_gray
from worker.imaging.kernels import reduced
from worker.imaging.steps.resampling import quickly_resampled, resampled

# Turns off Pillow's limit, because common.formats checks the service's own.
Image.MAX_IMAGE_PIXELS = None

# The fields that say what the bits of a pixel mean, and how many numbers each has. Orientation and profile are applied
# here.
_FIELDS = {
    tiff.PHOTOMETRIC: 1,
    tiff.SAMPLES: 1,
    tiff.PREDICTOR: 1,
    tiff.EXTRA_SAMPLES: 1,
    tiff.COLOUR_MAP: 768,
}
_FIELDS_OF_SAMPLES = (tiff.BITS, tiff.SAMPLE_FORMAT)
# Pillow's raw modes for 32 bits in this machine's order of bytes.
_NATIVE = {"I": "I;32NS", "F": "F;32NF"}
_LONG = 4
_LONGEST_TABLES = 1 << 16
_FROM_THE_LOWEST_BIT = 2
_HAS_TAGS = 1
_REVERSED = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))
# A whole picture of 32 bits would be in memory several times.
_ROWS_AT_ONCE = 256
# Pillow divides in fixed point, which makes the mean of a large block too dark.
_MAX_BLOCK = 8


def decode_tiff(data: bytes, header: TiffHeader, processing: Processing, *, is_quick: bool = False) -> Iterator[Frame]:
    """Decodes a TIFF's page, at its size on paper.

    `is_quick`: an opaque picture first shrinks by taking the means of blocks, which is a little less exact.
    """
    image = None
    profile = profile_for(data, header, processing)
    number = header.directory.number
    kind = number(tiff.PHOTOMETRIC, tiff.WHITE_IS_ZERO)
    with suppress(MemoryError):
        if (
            number(tiff.BITS, 1) == 16
            and kind in (tiff.BLACK_IS_ZERO, tiff.RGB)
            and deep_profile(profile, is_gray=kind != tiff.RGB)
        ):
            image = _decoded(data, header, profile, is_deep=True)
    image = image or _decoded(data, header, profile, is_deep=False)
    if header.size != header.grid:
        image = resampled(image, _stretched_size(header, processing.leading_resize))
    may_shrink = is_quick and image.size == header.size and image.mode in ("L", "RGB")
    if may_shrink and (plan := stored_resize(header, processing.leading_resize, 4)):
        part, target, factor = plan
        block = min(factor // 2, _MAX_BLOCK)
        image = quickly_resampled(reduced(image, (block, block)), target, divided(part, block))
    return still(image, header.orientation)


def _stretched_size(header: TiffHeader, resize: Resize | None) -> Size:
    """Returns the size on paper, or the size after a resize that keeps the whole page, which saves resampling twice."""
    if resize is None or resize.fit is Fit.FILL:
        return header.size
    return upright(resize.size_after(header.upright_size), header.orientation)


def _decoded(data: bytes, header: TiffHeader, profile: Profile | None, *, is_deep: bool) -> Image.Image:
    as_gray = is_deep or tiff.has_many_channels(header.directory)
    extents = zip(header.offsets, header.lengths, header.rows(), strict=True)
    view = memoryview(data)
    pieces = [_whole(view[offset : offset + length], header, rows) for offset, length, rows in extents]
    if header.compression in tiff.FAXES:
        pieces = [*decode_fax(pieces, header, partial(_for_libtiff, data, header, as_gray=False))]
        header = replace(header, compression=tiff.PLAIN)
    with errors_as_damage(), io.BytesIO(_for_libtiff(data, header, pieces, as_gray=as_gray)) as file:
        picture = TiffImageFile(file)
        del pieces
        if picture.mode in _NATIVE and header.compression != tiff.PLAIN:
            _expect_native_order(picture)
        picture.load()
    return from_gray(picture, header, profile, is_deep=is_deep) if as_gray else _converted(picture, header, profile)


def _expect_native_order(picture: TiffImageFile) -> None:
    """libtiff has put the bytes of each sample in this machine's order.

    With 32 bits, Pillow would swap them again.
    """
    arguments: Any = picture.tile[0].args
    picture.tile = [picture.tile[0]._replace(args=(_NATIVE[picture.mode], *arguments[1:]))]


def _converted(picture: Image.Image, header: TiffHeader, profile: Profile | None) -> Image.Image:
    if picture.mode == "LAB":
        return _from_lab(picture)
    if picture.mode in _NATIVE:
        picture = _from_32_bits(picture)
    if _is_deep_negative(header):
        picture = ImageChops.invert(to_target(picture, None))
    if picture.mode == "P":
        levels = header.directory.numbers(tiff.COLOUR_MAP, 3 * 256)
        if max(levels) < 256:  # some writers give 8 bits of each colour in place of 16
            picture.putpalette(bytes(levels), "RGB;L")
    return to_target(picture, profile)


def _is_deep_negative(header: TiffHeader) -> bool:
    """Returns whether zero is white in samples of more than 8 bits.

    Pillow doesn't invert those.
    """
    number = header.directory.number
    return number(tiff.PHOTOMETRIC, tiff.WHITE_IS_ZERO) == tiff.WHITE_IS_ZERO and number(tiff.BITS, 1) > 8


def _for_libtiff(data: bytes, header: TiffHeader, pieces: Sequence[bytes | memoryview], *, as_gray: bool) -> bytes:
    """Returns a TIFF of these strips or tiles.

    Its directory has only numbers that were read here: libtiff ignores some fields with more numbers than they should
    have, and would decode something else than what was checked. And in the first directory, Pillow would read all
    fields, and could run out of memory for a comment.
    """
    directory = header.directory
    at = 8
    offsets = []
    for piece in pieces:
        offsets.append(at)
        at += len(piece)
    fields = {tag: directory.numbers(tag, max_count) for tag, max_count in _FIELDS.items()}
    fields |= {tag: directory.numbers(tag, directory.number(tiff.SAMPLES, 1)) for tag in _FIELDS_OF_SAMPLES}
    if _is_deep_negative(header):
        fields[tiff.PHOTOMETRIC] = (tiff.BLACK_IS_ZERO,)
    if fields[tiff.BITS] == (32,) and fields[tiff.SAMPLE_FORMAT] != (tiff.FLOATING,):
        fields[tiff.SAMPLE_FORMAT] = (tiff.SIGNED,)  # the same bits, and Pillow reads these in both orders of bytes
    if header.compression == tiff.FAX_3:
        fields[tiff.FAX_3_OPTIONS] = (directory.number(tiff.FAX_3_OPTIONS, 0) & _HAS_TAGS,)
    fields |= {
        tiff.WIDTH: header.grid[:1],
        tiff.HEIGHT: header.grid[1:],
        tiff.COMPRESSION: (header.compression,),
    }
    lengths = tuple(map(len, pieces))
    if header.is_tiled:
        fields |= {tiff.TILE_WIDTH: header.piece[:1], tiff.TILE_HEIGHT: header.piece[1:]}
        fields |= {tiff.TILE_OFFSETS: tuple(offsets), tiff.TILE_BYTES: lengths}
    else:
        fields |= {tiff.STRIP_ROWS: header.piece[1:], tiff.STRIP_OFFSETS: tuple(offsets), tiff.STRIP_BYTES: lengths}
    if as_gray:
        fields |= fields_as_gray(header)
    entries = []
    lists = b""
    for tag, numbers in sorted(fields.items()):
        packed = struct.pack(f"{directory.order}{len(numbers)}I", *numbers)
        if len(numbers) > 1:
            packed, lists = struct.pack(f"{directory.order}I", at + len(lists)), lists + packed
        if numbers:
            entries.append(struct.pack(f"{directory.order}HHI", tag, _LONG, len(numbers)) + packed)
    start = struct.pack(f"{directory.order}I", at + len(lists))
    count = struct.pack(f"{directory.order}H", len(entries))
    return b"".join((data[:4], start, *pieces, lists, count, *entries, bytes(4)))


def _whole(piece: bytes | memoryview, header: TiffHeader, rows: int) -> bytes | memoryview:
    """Returns a strip or tile that has `rows` rows, with the highest bit of each byte first.

    Raises Damaged, or zlib's error, if some are missing. The rows of a fax are counted when it is decoded.
    """
    if header.compression == tiff.JPEG:
        return _whole_jpeg(bytes(piece), header, rows)
    if header.directory.number(tiff.FILL_ORDER, 1) == _FROM_THE_LOWEST_BIT:
        piece = bytes(piece).translate(_REVERSED)
    if header.compression in (tiff.DEFLATE, tiff.OLD_DEFLATE):
        return _deflated_anew(piece, header.row_bytes * rows)
    return piece


def _deflated_anew(piece: bytes | memoryview, expected_bytes: int) -> bytes:
    """Returns exactly the expected pixels, deflated without compression, which takes no time.

    libtiff doesn't decode a strip that contains more than it should.
    """
    inflater = zlib.decompressobj()
    pixels = inflater.decompress(piece, expected_bytes)
    if len(pixels) < expected_bytes:
        raise Damaged("a strip or tile ends early")
    inflater.decompress(inflater.unconsumed_tail, 1)  # raises an error if the checksum at the end is wrong
    return zlib.compress(pixels, 0)


def _whole_jpeg(piece: bytes, header: TiffHeader, rows: int) -> bytes:
    """Returns the strip or tile together with its tables, which are in a field of the directory.

    Raises Damaged if it isn't whole.

    libtiff would read the tables by themselves. If their end is missing, it could find other pixels than those checked
    here.
    """
    tables = header.directory.content(tiff.JPEG_TABLES, _LONGEST_TABLES)
    jpeg = tables[:-2] + piece[2:] if tables else piece
    inner = read_jpeg(FileBytes(header.kind, jpeg, Limits()))
    if inner.size[0] != header.piece[0] or not rows <= inner.size[1] <= header.piece[1]:
        raise Damaged("a strip or tile is not as large as it should be")
    check_whole_jpeg(jpeg, inner)
    return jpeg


def _from_lab(picture: Image.Image) -> Image.Image:
    """Returns the picture in sRGB.

    Its white is taken to be D50. Source: TIFF 6.0, section 23.
    """
    return ImageCms.buildTransform(ImageCms.createProfile("LAB"), ImageCms.createProfile("sRGB"), "LAB", "RGB").apply(
        picture
    )


def _from_32_bits(picture: Image.Image) -> Image.Image:
    """Scales unsigned integers (mode I), or floats from 0 to 1 (mode F).

    Raises UnsupportedMedia for other floats, such as heights or temperatures, because nothing says which of them is
    black.
    """
    gray = Image.new("L", picture.size)
    for top in range(0, picture.height, _ROWS_AT_ONCE):
        rows = picture.crop((0, top, picture.width, min(top + _ROWS_AT_ONCE, picture.height)))
        samples = np.frombuffer(rows.tobytes(), np.float32 if picture.mode == "F" else np.uint32)
        levels = (samples if picture.mode == "F" else samples / 0xFFFFFFFF) * 255 + 0.5
        if not 0 <= levels.min() <= levels.max() < 256:
            raise UnsupportedMedia(
                "A TIFF with levels outside 0 to 1 is not supported. Save it with 8 or 16 bits a sample."
            )
        gray.paste(Image.frombytes("L", rows.size, levels.astype(np.uint8).tobytes()), (0, top))
    return gray

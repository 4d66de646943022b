"""Reads one page of a TIFF: its fields, and whether the file contains all pixels that they list.

Other pages, and fields that say nothing about pixels, may be damaged or missing.
Source: TIFF 6.0, sections 2 (directories), 3 to 8 (fields), 10 and 11 (fax), 15 (tiles) and 22 (JPEG).
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Size
from common.formats.exif import orientation_of
from common.formats.header import FileBytes, Header, upright
from common.formats.tiff_directory import Directory
from common.formats.tiff_pages import find_page, pages_of, size_in
from common.formats.tiff_paper import size_on_paper
from common.formats.unsupported import refuse_raw

WIDTH = 256
HEIGHT = 257
BITS = 258
COMPRESSION = 259
PHOTOMETRIC = 262
FILL_ORDER = 266
STRIP_OFFSETS = 273
SAMPLES = 277
STRIP_ROWS = 278
STRIP_BYTES = 279
PLANES = 284
PREDICTOR = 317
COLOUR_MAP = 320
TILE_WIDTH = 322
TILE_HEIGHT = 323
TILE_OFFSETS = 324
TILE_BYTES = 325
EXTRA_SAMPLES = 338
SAMPLE_FORMAT = 339
FAX_3_OPTIONS = 292
JPEG_TABLES = 347
PROFILE = 34675
PLAIN = 1
FAX_3 = 3
FAX_4 = 4
LZW = 5
JPEG = 7
DEFLATE = 8
PACKBITS = 32773
OLD_DEFLATE = 32946
MODIFIED_HUFFMAN = 2
FAXES = (MODIFIED_HUFFMAN, FAX_3, FAX_4)
WHITE_IS_ZERO = 0
BLACK_IS_ZERO = 1
RGB = 2
PALETTE = 3
CMYK = 5
YCBCR = 6
CIELAB = 8
UNSIGNED = 1
SIGNED = 2
FLOATING = 3

_COMPRESSIONS = (PLAIN, *FAXES, LZW, JPEG, DEFLATE, PACKBITS, OLD_DEFLATE)
_OTHERS = {6: "the old kind of JPEG compression", 34712: "JPEG 2000"}
# For each colour space: how many samples a pixel has, and how many bits a sample may have.
_COLOURS = {
    WHITE_IS_ZERO: (1, (1, 2, 4, 8, 16, 32)),
    BLACK_IS_ZERO: (1, (1, 2, 4, 8, 16, 32)),
    RGB: (3, (8, 16)),
    PALETTE: (1, (1, 2, 4, 8)),
    CMYK: (4, (8, 16)),
    YCBCR: (3, (8,)),
    CIELAB: (3, (8,)),
}
# What an additional sample may be: 0 for something unknown, 1 for alpha that the colours are multiplied by, 2 for
# alpha, 999 for Corel's alpha. The keys are the bits of a sample.
_FURTHER_SAMPLES = {8: (0, 1, 2, 999), 16: (0, 1, 2)}
_GRAYS = (WHITE_IS_ZERO, BLACK_IS_ZERO)
PREMULTIPLIED_ALPHA = 1
ALPHA = 2
NO_PREDICTOR = 1
DIFFERENCES = 2
# As many channels as Photoshop allows.
_MAX_SAMPLES = 56
USUAL_SAMPLES = 4
"""A pixel of RGBA or CMYK has this many samples."""
_APART = 2
# Strips may share bytes of the file, and each is read as a whole.
_MAX_OVERLAP = 8
_INSTEAD = "an uncompressed RGB TIFF with 8 bits a sample, or as PNG"


@dataclass(frozen=True, slots=True, kw_only=True)
class TiffHeader(Header):
    """What a TIFF file says about its picture.

    `size` is that on paper, and `grid` that of the pixels in the file.
    `piece`: the size of a tile or strip; the last strip may have fewer rows. `offsets` and `lengths`: where each piece
    is in the file.
    """

    directory: Directory
    grid: Size
    compression: int
    row_bytes: int
    is_tiled: bool
    piece: Size
    offsets: tuple[int, ...]
    lengths: tuple[int, ...]

    def rows(self) -> Iterator[int]:
        """Yields how many rows each piece has.

        Tiles are always whole, even if they reach beyond the picture.
        """
        (width, height), (across, down) = self.grid, self.piece
        for y in range(0, height, down):
            for _ in range(0, width, across):
                yield down if self.is_tiled else min(down, height - y)


def read_tiff(data: FileBytes, page: int = 1, original_size: Size | None = None) -> TiffHeader:
    """Returns the header of a page, counted from 1. Raises InvalidProcessing if there is no such page.

    `original_size` is the size that the file's image was measured with. If that is the size of the first directory's
    pixels, and not of the first page on paper, the image shows that directory, and all its pages keep their pixels.
    """
    first = Directory(data)
    refuse_raw(data, first)
    keeps_pixels = original_size is not None and original_size == _size_by_pixels(data, first)
    directory = first if keeps_pixels and page == 1 else find_page(data, page)
    grid = size_in(directory)
    size = grid if keeps_pixels else size_on_paper(directory)
    data.check_size(size)
    compression = directory.number(COMPRESSION, PLAIN)
    if compression not in _COMPRESSIONS:
        raise data.unsupported(_OTHERS.get(compression, f"compression {compression}"), _INSTEAD)
    is_tiled = TILE_WIDTH in directory
    piece = _piece(data, directory, grid, is_tiled)
    offsets, lengths = _offsets_and_lengths(
        data, directory, is_tiled, -(-grid[0] // piece[0]) * -(-grid[1] // piece[1])
    )
    header = TiffHeader(
        kind=data.kind,
        size=size,
        orientation=orientation_of(directory),
        directory=directory,
        grid=grid,
        compression=compression,
        row_bytes=(piece[0] * _bits_a_pixel(data, directory, compression) + 7) // 8,
        is_tiled=is_tiled,
        piece=piece,
        offsets=offsets,
        lengths=lengths,
    )
    if header.row_bytes * sum(header.rows()) > 2 * USUAL_SAMPLES * data.limits.total_pixels:
        raise TooLarge("The TIFF has too many channels for its size. Save it with fewer channels.")
    _check_pieces(data, header)
    return header


def sizes_of_pages(data: FileBytes) -> tuple[tuple[Size, ...], tuple[Size, ...]]:
    """Returns the `page_sizes` and the `pixel_sizes` of a Header."""
    on_paper = []
    by_pixels = []
    for page in pages_of(data):
        on_paper.append(_size_or_zeros(size_on_paper, page))
        by_pixels.append(_size_or_zeros(size_in, page))
    first = _size_by_pixels(data, Directory(data))
    return tuple(on_paper), (first, *by_pixels[1:]) if first else ()


def _size_or_zeros(size_of: Callable[[Directory], Size], page: Directory | None) -> Size:
    if page:
        with suppress(UnsupportedMedia):
            return _upright(size_of(page), page)
    return 0, 0


def _size_by_pixels(data: FileBytes, first: Directory) -> Size | None:
    """Returns the upright size of the first directory's pixels, or None if the first page has that on paper too."""
    page = find_page(data, 1)
    size = _upright(size_in(first), first)
    return None if size == _upright(size_on_paper(page), page) else size


def _upright(size: Size, directory: Directory) -> Size:
    return upright(size, orientation_of(directory))


def has_many_channels(directory: Directory) -> bool:
    """Returns whether a gray pixel has more than one sample, or any other more than four.

    These are decoded in another way.
    """
    return directory.number(SAMPLES, 1) > (
        1 if directory.number(PHOTOMETRIC, WHITE_IS_ZERO) in _GRAYS else USUAL_SAMPLES
    )


def _bits_a_pixel(data: FileBytes, directory: Directory, compression: int) -> int:
    samples = directory.number(SAMPLES, 1)
    photometric = directory.number(PHOTOMETRIC, WHITE_IS_ZERO)
    colours, depths = _COLOURS.get(photometric, (0, ()))
    if not colours or not colours <= samples <= (_MAX_SAMPLES if photometric in (*_GRAYS, RGB, CMYK) else colours):
        raise data.unsupported(f"{samples} samples a pixel of colour space {photometric}", _INSTEAD)
    bits = directory.numbers(BITS, samples, (1,))
    formats = directory.numbers(SAMPLE_FORMAT, samples, (UNSIGNED,))
    is_known = set(formats) == {UNSIGNED} or (bits, formats) == ((32,), (FLOATING,))
    if len(set(bits)) != 1 or not is_known or bits[0] not in depths:
        raise data.unsupported(f"samples of {bits} bits and kind {formats} in colour space {photometric}", _INSTEAD)
    if samples > colours:
        # Beside CMYK, a sample that the file doesn't explain may be another ink.
        kinds = directory.numbers(EXTRA_SAMPLES, samples - colours) or (() if photometric == CMYK else (ALPHA,))
        if len(kinds) < samples - colours or not set(kinds) <= set(_FURTHER_SAMPLES.get(bits[0], ())):
            raise data.unsupported(
                f"{samples - colours} further samples of kinds {[*kinds]} in colour space {photometric}", _INSTEAD
            )
    if has_many_channels(directory) and compression == JPEG:
        raise data.unsupported(f"JPEG compression of {samples} channels", _INSTEAD)
    if has_many_channels(directory) and (predictor := directory.number(PREDICTOR, NO_PREDICTOR)) > DIFFERENCES:
        raise data.unsupported(f"predictor {predictor} for whole numbers", _INSTEAD)
    if photometric == YCBCR and compression != JPEG:
        raise data.unsupported("YCbCr colours without JPEG compression", _INSTEAD)
    if compression in FAXES and (samples, bits[0]) != (1, 1):
        raise data.unsupported("a fax with more than black and white", _INSTEAD)
    if samples > 1 and directory.number(PLANES, 1) == _APART:
        raise data.unsupported("a plane for each colour", _INSTEAD)
    return int(bits[0] * samples)


def _piece(data: FileBytes, directory: Directory, size: Size, is_tiled: bool) -> Size:
    if not is_tiled:
        piece = size[0], min(directory.number(STRIP_ROWS, size[1]), size[1])
    else:
        piece = directory.number(TILE_WIDTH), directory.number(TILE_HEIGHT)
    if not all(piece):
        raise data.damaged("its strips or tiles have no pixels")
    # Tiles may be far larger than the picture, and are decoded as a whole.
    if -(-size[0] // piece[0]) * piece[0] * -(-size[1] // piece[1]) * piece[1] > data.limits.total_pixels:
        raise TooLarge(f"The TIFF's tiles have more than {data.limits.total_pixels} pixels. Save it with smaller ones.")
    return piece


def _offsets_and_lengths(
    data: FileBytes, directory: Directory, is_tiled: bool, count: int
) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Returns the offsets and the lengths of all strips or tiles."""
    # Some writers use the fields of strips for tiles.
    offsets = directory.numbers(TILE_OFFSETS if is_tiled and TILE_OFFSETS in directory else STRIP_OFFSETS, count)
    lengths = directory.numbers(TILE_BYTES if is_tiled and TILE_BYTES in directory else STRIP_BYTES, count)
    if count == len(offsets) == 1 and not lengths:
        lengths = (max(0, data.size - offsets[0]),)
    if min(len(offsets), len(lengths)) < count:
        raise data.damaged("it does not say where all of its pixels are")
    return offsets, lengths


def _check_pieces(data: FileBytes, header: TiffHeader) -> None:
    """Checks that the file has every strip or tile, and that each uncompressed one has enough bytes."""
    is_plain = header.compression == PLAIN
    for offset, length, rows in zip(header.offsets, header.lengths, header.rows(), strict=True):
        expected_bytes = header.row_bytes * rows if is_plain else 1
        if length < expected_bytes or offset + expected_bytes > data.size:
            raise data.cut_off()
        if not is_plain:
            data.check_end(offset + length)
    if not is_plain and sum(header.lengths) > _MAX_OVERLAP * data.size:
        raise data.damaged("its strips or tiles overlap")

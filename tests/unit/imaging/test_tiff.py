"""TIFF: every way to lay pixels out that is decoded, and a word about why for the others."""

import io
import random
import struct
import tracemalloc
import zlib
from pathlib import Path

import pytest
from PIL import Image, ImageChops

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused
from common.formats import Limits
from tests.support.files.pictures import jpeg, photo, stored, tiff_file
from tests.support.imaging.rendering import QUARTERS, corners, image, is_near, refusal, render

ALPHAS = (51, 102, 204, 255)
# Tags of TIFF 6.0.
WIDTH = 256
HEIGHT = 257
BITS = 258
COMPRESSION = 259
PHOTOMETRIC = 262
SAMPLES = 277
ROWS = 278
PLANES = 284
COLOUR_MAP = 320
TILE_WIDTH = 322
TILE_HEIGHT = 323
EXTRA = 338
SAMPLE_FORMAT = 339
JPEG_TABLES = 347
T4_OPTIONS = 292
FILL_ORDER = 266
PREDICTOR = 317
TILES = (324, 325)


def gray(width: int, *strips: bytes, order: str = "<", **more: tuple[int, ...]) -> bytes:
    """Of 8 bits, unless `bits` says otherwise; each strip is a row."""
    names = {
        "bits": BITS,
        "photometric": PHOTOMETRIC,
        "samples": SAMPLES,
        "extra": EXTRA,
        "kind": SAMPLE_FORMAT,
        "coded": COMPRESSION,
    }
    fields = {WIDTH: (width,), HEIGHT: (len(strips),), BITS: (8,), PHOTOMETRIC: (1,), ROWS: (1,)}
    return tiff_file(fields | {names[name]: value for name, value in more.items()}, *strips, order=order)


# As libtiff, ImageMagick and Ghostscript make them


@pytest.mark.parametrize(
    "name",
    [
        *(
            f"{pieces}-{compression}"
            for pieces in ("strips", "tiles")
            for compression in ("none", "lzw", "zip", "packbits")
        ),
        *("big-endian", "jpeg-ycbcr", "jpeg-rgb", "palette-8", "palette-4", "pages"),
    ],
)
def test_colours(tmp_path: Path, name: str) -> None:
    result = image(tmp_path, stored(f"{name}.tif"), "resize:96|format:png")

    assert (result.mode, result.size) == ("RGB", (96, 64))
    assert is_near(corners(result), QUARTERS, by=4)


@pytest.mark.parametrize(
    "name", ["black-is-zero", "g3-1d", "g3-2d", "g4", "packbits", "ghostscript-g4", "palette-1"]
)  # all but the first and the last one have zeros for white
def test_one_bit(tmp_path: Path, name: str) -> None:
    assert corners(image(tmp_path, stored(f"mono-{name}.tif"), "grayscale|format:png")) == [0, 255, 0, 255]


@pytest.mark.parametrize(
    ("coded", "options"), [("tiff_ccitt", 0), ("group3", 0), ("group3", 1), ("group3", 4), ("group3", 5), ("group4", 0)]
)
def test_a_fax_of_every_code_is_whole(tmp_path: Path, coded: str, options: int) -> None:
    # given every length of a run that has a code of its own, in black and in white, and pixels without any order
    lengths = [*range(64), *range(64, 2561, 64), 2600]
    runs = Image.new("1", (5300, len(lengths)), 1)
    for row, length in enumerate(lengths):
        runs.paste(0, (length, row, 2 * length, row + 1))
    for picture in (runs, Image.frombytes("1", (133, 40), random.Random(2).randbytes(17 * 40))):
        buffer = io.BytesIO()
        picture.save(buffer, "TIFF", compression=coded, tiffinfo={T4_OPTIONS: options} if options else {})

        # then
        result = image(tmp_path, buffer.getvalue(), "format:png")
        assert ImageChops.difference(result, picture.convert("L")).getbbox() is None


def test_a_fax_may_end_with_zeros_and_may_not_lack_rows(tmp_path: Path) -> None:
    # given a page whose end isn't marked
    buffer = io.BytesIO()
    picture = photo(133, 40).convert("1")
    picture.save(buffer, "TIFF", compression="group4")
    tags = Image.open(buffer).tag_v2  # type: ignore[attr-defined] # of TIFFs
    (start,), (length,) = tags[273], tags[279]
    coded = buffer.getvalue()[start : start + length]
    fields = {WIDTH: (133,), HEIGHT: (40,), BITS: (1,), COMPRESSION: (4,), PHOTOMETRIC: (1,)}

    result = image(tmp_path, tiff_file(fields, coded[:-3] + bytes(9)), "format:png")

    assert ImageChops.difference(result, picture.convert("L")).getbbox() is None
    # and where there is nothing but zeros, or another end, in place of rows
    half = coded[: length // 2]
    for missing in (bytes(length - len(half)), coded[-4:], b"\0\x10\x01" + coded[length // 2 :]):
        assert refusal(tmp_path, tiff_file(fields, half + missing)).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize(
    "more", [{}, {FILL_ORDER: 2}, {ROWS: 7}, {T4_OPTIONS: 1}], ids=["plain", "reversed", "strips", "options"]
)
def test_modified_huffman_has_the_pixels_that_pillow_finds(tmp_path: Path, more: dict[int, int]) -> None:
    buffer = io.BytesIO()
    photo(133, 40).convert("1").save(buffer, "TIFF", compression="tiff_ccitt", tiffinfo=more)

    result = image(tmp_path, buffer.getvalue(), "format:png")

    assert result.tobytes() == Image.open(buffer).convert("L").tobytes()


@pytest.mark.parametrize("last_row", [b"", b"\x70", bytes(4), b"\xa0"], ids=["missing", "cut", "zeros", "too-long"])
def test_modified_huffman_with_a_damaged_row_is_refused(tmp_path: Path, last_row: bytes) -> None:
    # given a row of two white and six black pixels, and one of eight white ones with three spare bits
    rows = bytes([0b0111_0010, 0b10011_000])
    fields = {WIDTH: (8,), HEIGHT: (3,), BITS: (1,), COMPRESSION: (2,), PHOTOMETRIC: (0,)}
    whole = image(tmp_path, tiff_file(fields, rows + rows[:1]), "format:png")
    assert whole.tobytes() == b"\xff\xff" + bytes(6) + 10 * b"\xff" + bytes(6)

    refused = refusal(tmp_path, tiff_file(fields, rows + last_row))

    assert refused.failure_code is FailureCode.CORRUPT_IMAGE


def test_a_fax_with_an_early_end_is_refused(tmp_path: Path) -> None:
    """Seven zeros could be taken for the end of a fax."""
    white_rows = "1" * 100
    other = "1" * 20
    fields = {WIDTH: (4000,), HEIGHT: (4000,), BITS: (1,), COMPRESSION: (4,), PHOTOMETRIC: (1,)}
    for zeros in range(7, 11):
        bits = white_rows + "0" * zeros + other
        coded = int(bits.ljust(-len(bits) % 8 + len(bits), "0"), 2).to_bytes(-(-len(bits) // 8))

        assert refusal(tmp_path, tiff_file(fields, coded)).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize("options", [0, 1])
@pytest.mark.parametrize("left_out", [1, 40], ids=["first", "all"])
def test_group_3_may_lack_its_ends_of_lines_and_may_not_lack_rows(tmp_path: Path, options: int, left_out: int) -> None:
    buffer = io.BytesIO()
    picture = photo(133, 40).convert("1")
    picture.save(buffer, "TIFF", compression="group3", tiffinfo={T4_OPTIONS: options})
    tags = Image.open(buffer).tag_v2  # type: ignore[attr-defined] # of TIFFs
    strip = buffer.getvalue()[tags[273][0] :][: tags[279][0]]
    bits = "".join(f"{byte:08b}" for byte in strip).replace("000000000001", "", left_out)
    coded = int(bits + "0" * (-len(bits) % 8), 2).to_bytes(-(-len(bits) // 8))
    fields = {WIDTH: (133,), HEIGHT: (40,), COMPRESSION: (3,), PHOTOMETRIC: (1,), T4_OPTIONS: (options,)}

    assert image(tmp_path, tiff_file(fields, coded), "format:png").tobytes() == picture.convert("L").tobytes()
    assert refusal(tmp_path, tiff_file(fields, coded[: len(coded) // 2])).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize("coded", ["group3", "group4", "tiff_ccitt"])
def test_a_fax_that_is_cut_anywhere_is_refused(tmp_path: Path, coded: str) -> None:
    buffer = io.BytesIO()
    picture = photo(40, 12).convert("1")
    picture.save(buffer, "TIFF", compression=coded)
    tags = Image.open(buffer).tag_v2  # type: ignore[attr-defined] # of TIFFs
    strip = buffer.getvalue()[tags[273][0] :][: tags[279][0]]
    fields = {WIDTH: (40,), HEIGHT: (12,), COMPRESSION: (tags[COMPRESSION],), PHOTOMETRIC: (1,)}

    # The last bytes only mark the end.
    for length in range(1, len(strip) - 4):
        assert refusal(tmp_path, tiff_file(fields, strip[:length])).failure_code is FailureCode.CORRUPT_IMAGE


def test_a_fax_in_tiles(tmp_path: Path) -> None:
    # given two tiles, in which each bit says that a row is as white as the one above
    fields = {WIDTH: (20,), HEIGHT: (9,), COMPRESSION: (4,), PHOTOMETRIC: (0,), 322: (16,), 323: (16,)}

    assert image(tmp_path, tiff_file(fields, b"\xff\xff", b"\xff\xff"), "format:png").tobytes() == b"\xff" * 180
    assert refusal(tmp_path, tiff_file(fields, b"\xff\xff", b"\xff")).failure_code is FailureCode.CORRUPT_IMAGE


def test_a_fax_with_empty_runs_gets_no_rows_that_are_made_up(tmp_path: Path) -> None:
    """libtiff finds a change of colour where one of the runs above is empty.

    So it runs out of codes before the last row.
    """
    # given runs of 2, 2, 0 and 2 pixels and a rest, then a row that passes two of them, and more rows like that
    two_white = "0111"
    two_black = "11"
    no_white = "00110101"
    runs = "001"
    beside = "1"
    passes = "0001"
    first = runs + two_white + two_black + runs + no_white + two_black + beside
    bits = first + passes + beside + 6 * beside
    coded = int(bits.ljust(-len(bits) % 8 + len(bits), "0"), 2).to_bytes(-(-len(bits) // 8))
    fields = {WIDTH: (8,), HEIGHT: (8,), BITS: (1,), COMPRESSION: (4,), PHOTOMETRIC: (0,)}

    assert refusal(tmp_path, tiff_file(fields, coded)).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize("compression", ["tiff_lzw", "tiff_adobe_deflate"])
@pytest.mark.parametrize("name", ["strips-none", "alpha-16", "ramp16-gray-big-endian", "cmyk-16"])
def test_differences_of_neighbours_are_added_up(tmp_path: Path, name: str, compression: str) -> None:
    with Image.open(io.BytesIO(stored(f"{name}.tif"))) as picture:
        buffer = io.BytesIO()
        picture.save(buffer, "TIFF", compression=compression, tiffinfo={PREDICTOR: 2})

        plain = io.BytesIO()
        predicted = buffer.getvalue()
        picture.save(plain, "TIFF", compression="raw")

    assert render(tmp_path, predicted, "format:png")[1] == render(tmp_path, plain.getvalue(), "format:png")[1]


def test_the_lowest_bit_may_come_first(tmp_path: Path) -> None:
    fields = {WIDTH: (3,), HEIGHT: (1,), BITS: (8,), PHOTOMETRIC: (1,), FILL_ORDER: (2,)}
    assert image(tmp_path, tiff_file(fields, b"\x80\x40\x01"), "format:png").tobytes() == b"\x01\x02\x80"


@pytest.mark.parametrize(
    ("name", "first", "last"),
    [("gray", 0, 255), ("gray-big-endian", 0, 255), ("rgb", 0, 255), ("rgba", 0, 255), ("white-is-zero", 255, 0),
     ("unsigned-32", 0, 255)],
)  # fmt: skip
def test_deep_samples_are_scaled_not_clipped(tmp_path: Path, name: str, first: int, last: int) -> None:
    shades = image(tmp_path, stored(f"ramp16-{name}.tif"), "grayscale|format:png").getchannel("L")

    assert len(set(shades.tobytes())) >= 250
    assert shades.getextrema() == (0, 255)
    assert list(shades.tobytes()[:1024]) == pytest.approx(
        [first + column * (last - first) / 1023 for column in range(1024)], abs=1
    )


@pytest.mark.parametrize(
    ("name", "levels", "by"),
    [("white-is-zero", range(255, -1, -1), 0), ("4", range(256), 17), ("float-32", range(256), 0)],
)
def test_gray_of_few_or_many_bits(tmp_path: Path, name: str, levels: range, by: float) -> None:
    result = image(tmp_path, stored(f"ramp8-{name}.tif"), "grayscale|format:png")

    assert list(result.tobytes()[:256]) == pytest.approx(list(levels), abs=by)


@pytest.mark.parametrize("name", ["alpha", "alpha-16", "alpha-premultiplied"])
def test_alpha_whether_multiplied_into_the_colours_or_not(tmp_path: Path, name: str) -> None:
    result = image(tmp_path, stored(f"{name}.tif"), "resize:96|format:png")

    assert is_near(corners(result), [(*colour, alpha) for colour, alpha in zip(QUARTERS, ALPHAS, strict=True)], by=3)


def test_gray_with_alpha(tmp_path: Path) -> None:
    result = image(tmp_path, stored("gray-alpha.tif"), "resize:96|format:png")

    # ImageMagick weighs colours by BT.709 for gray
    assert is_near(corners(result), list(zip((54, 182, 18, 255), ALPHAS, strict=True)), by=3)


def test_of_several_pages_the_first(tmp_path: Path) -> None:
    content = stored("pages.tif")
    assert getattr(Image.open(io.BytesIO(content)), "n_frames", 1) == 2

    assert image(tmp_path, content, "flip").size == (48, 32)


# Put together by hand


def test_a_palette_of_eight_bits_by_mistake(tmp_path: Path) -> None:
    levels = (0,) * 255 + (200,) + (0,) * 255 + (100,) + (0,) * 255 + (50,)
    fields = {WIDTH: (2,), HEIGHT: (1,), PHOTOMETRIC: (3,), BITS: (8,), COLOUR_MAP: levels}

    assert image(tmp_path, tiff_file(fields, b"\xff\0"), "flip|format:png").getpixel((0, 0)) == (200, 100, 50)


@pytest.mark.parametrize(("extra", "mode"), [((), "RGBA"), ((0,), "RGB"), ((2,), "RGBA"), ((999,), "RGBA")])
def test_what_the_fourth_sample_means(tmp_path: Path, extra: tuple[int, ...], mode: str) -> None:
    fields = {WIDTH: (1,), HEIGHT: (1,), BITS: (8,) * 4, PHOTOMETRIC: (2,), SAMPLES: (4,)} | (
        {EXTRA: extra} if extra else {}
    )

    result = image(tmp_path, tiff_file(fields, bytes((200, 100, 50, 128))), "flip|format:png")

    assert (result.mode, result.getpixel((0, 0))) == (mode, (200, 100, 50, 128)[: len(mode)])


def test_a_tile_larger_than_the_picture(tmp_path: Path) -> None:
    fields = {WIDTH: (3,), HEIGHT: (2,), BITS: (8,), PHOTOMETRIC: (1,), TILE_WIDTH: (16,), TILE_HEIGHT: (16,)}

    result = image(tmp_path, tiff_file(fields, bytes(range(256)), places=TILES), "flip|format:png")

    assert result.tobytes() == bytes((16, 17, 18, 0, 1, 2))


def test_strips_of_one_row_in_any_order_of_bytes(tmp_path: Path) -> None:
    for order in "<>":
        result = image(tmp_path, gray(2, b"\1\2", b"\3\4", b"\5\6", order=order), "grayscale|format:png")
        assert result.tobytes() == bytes(range(1, 7))


# Refused


@pytest.mark.parametrize(
    "content",
    [
        gray(1, bytes(4), bits=(32,), kind=(2,)),
        gray(1, bytes(2), bits=(16,), kind=(2,)),
        gray(1, bytes(8), bits=(64,), kind=(3,)),
        gray(1, bytes(12), bits=(32,) * 3, samples=(3,), photometric=(2,)),
        gray(1, bytes(2), bits=(4, 4), samples=(2,), extra=(1,)),
        gray(1, bytes(6), bits=(16,) * 3, samples=(3,), photometric=(8,)),
        gray(1, bytes(3), bits=(8, 8, 8), samples=(3,), photometric=(6,)),
        gray(1, bytes(9), coded=(2,)),
        stored("planes.tif"),
        gray(1, bytes(12), bits=(32, 32, 32), samples=(3,), extra=(2, 0)),
        gray(1, bytes(8), bits=(16,) * 4, photometric=(2,), samples=(4,), extra=(77,)),
        gray(1, bytes(2), bits=(12,)),
        gray(1, bytes(2), bits=(8, 4), samples=(2,), extra=(2,)),
        gray(1, bytes(9), coded=(6,)),
        gray(1, bytes(9), coded=(34712,)),
        gray(1, bytes(9), photometric=(32844,)),
        gray(1, bytes(9), samples=(9,), bits=(8,) * 9),
    ],
    ids=[
        *("int-32", "int-16", "double", "rgb-32", "4-bit-alpha", "lab-16", "ycbcr", "gray-fax", "planes", "deep-extra"),
        *("deep-unknown", "12-bits", "uneven", "old-jpeg", "jpeg-2000", "log-luminance", "9-samples"),
    ],
)
def test_an_unsupported_variant_is_refused_with_a_reason(tmp_path: Path, content: bytes) -> None:
    refused = refusal(tmp_path, content)

    assert refused.failure_code is FailureCode.CORRUPT_IMAGE
    assert "not supported" in refused.detail


COMPRESSED = ["strips-lzw", "strips-zip", "strips-packbits", "tiles-lzw", "tiles-zip", "jpeg-ycbcr", "jpeg-rgb",
              "mono-g3-1d", "mono-g3-2d", "mono-g4", "mono-packbits", "alpha-16", "cmyk-jpeg", "ramp16-rgb",
              "ramp16-white-is-zero", "ramp16-unsigned-32"]  # fmt: skip


@pytest.mark.parametrize("name", COMPRESSED)
def test_a_strip_or_tile_that_is_cut_is_refused_although_the_file_is_whole(tmp_path: Path, name: str) -> None:
    # given a file whose first strip or tile says that it is shorter, with zeros in place of the rest
    content = stored(f"{name}.tif")
    whole = image(tmp_path, content, "format:png").tobytes()
    tags = Image.open(io.BytesIO(content)).tag_v2  # type: ignore[attr-defined] # of TIFFs
    offsets, lengths = (tags[TILES[0]], tags[TILES[1]]) if TILES[0] in tags else (tags[273], tags[279])
    refused = 0
    for eighth in range(1, 8):
        length = lengths[0] * eighth // 8
        cut = content[: offsets[0] + length] + bytes(lengths[0] - length) + content[offsets[0] + lengths[0] :]
        cut = _with_first_number(cut, 325 if TILES[0] in tags else 279, length)

        # then, unless all pixels came before what is missing
        try:
            result = image(tmp_path, cut, "format:png")
        except PictureRefused:
            refused += 1
        else:
            assert result.tobytes() == whole
    assert refused >= 4


def _with_first_number(content: bytes, tag: int, number: int) -> bytes:
    """The file with another first value of one field."""
    order = "<" if content.startswith(b"II") else ">"
    (directory,) = struct.unpack_from(f"{order}I", content, 4)
    (entries,) = struct.unpack_from(f"{order}H", content, directory)
    changed = bytearray(content)
    for place in range(directory + 2, directory + 2 + 12 * entries, 12):
        found, kind, count = struct.unpack_from(f"{order}HHI", content, place)
        code, size = {3: ("H", 2), 4: ("I", 4)}.get(kind, ("", 0))
        if found == tag:
            value_at = place + 8 if size * count <= 4 else struct.unpack_from(f"{order}I", content, place + 8)[0]
            struct.pack_into(f"{order}{code}", changed, value_at, number)
    return bytes(changed)


@pytest.mark.parametrize("name", ["fax-ends-early", "deflate-claims-too-much"])
def test_a_strip_that_lacks_what_it_claims_is_refused(tmp_path: Path, name: str) -> None:
    content = (Path(__file__).parents[2] / "data" / "fuzz" / f"tiff-{name}.tif").read_bytes()
    assert refusal(tmp_path, content).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize("coded", [1, 8, 32773])
def test_excess_data_in_a_strip_is_ignored(tmp_path: Path, coded: int) -> None:
    rows = bytes(range(1, 13))
    packed = {1: rows, 8: zlib.compress(rows), 32773: b"\x0b" + rows}[coded]
    fields = {WIDTH: (3,), HEIGHT: (2,), BITS: (8,), PHOTOMETRIC: (1,), ROWS: (2,), COMPRESSION: (coded,)}

    assert image(tmp_path, tiff_file(fields, packed), "format:png").tobytes() == bytes(range(1, 7))


@pytest.mark.parametrize("strips", [(b"\1\2", b"\3"), (b"\1\2", b""), (b"\1",)])
def test_a_plain_strip_that_is_too_short_is_refused(tmp_path: Path, strips: tuple[bytes, ...]) -> None:
    fields = {WIDTH: (2,), HEIGHT: (2,), BITS: (8,), PHOTOMETRIC: (1,), ROWS: (1,)}
    assert refusal(tmp_path, tiff_file(fields, *strips)).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize("tag", [WIDTH, HEIGHT, 273, 279])
def test_a_missing_field_is_refused(tmp_path: Path, tag: int) -> None:
    content = gray(2, b"\1\2", b"\3\4").replace(struct.pack("<HH", tag, 4), struct.pack("<HH", 65_000, 4))
    assert refusal(tmp_path, content).failure_code is FailureCode.CORRUPT_IMAGE


def test_pages_that_follow_each_other_in_a_circle_end(tmp_path: Path) -> None:
    content = bytearray(gray(2, b"\1\2"))
    (directory,) = struct.unpack_from("<I", content, 4)
    struct.pack_into("<I", content, directory + 2 + 12 * content[directory], directory)

    assert image(tmp_path, bytes(content), "grayscale").size == (2, 1)


# Bombs


def test_strips_in_the_same_place_are_refused(tmp_path: Path) -> None:
    """A thousand of which each claims a million bytes."""
    packed = bytes(1_000_000)
    count = 1000
    fields = {
        WIDTH: (16,),
        HEIGHT: (count,),
        ROWS: (1,),
        COMPRESSION: (8,),
        273: (8,) * count,
        279: (len(packed),) * count,
    }

    assert "overlap" in refusal(tmp_path, tiff_file(fields, packed)).detail


@pytest.mark.slow
def test_a_tag_bomb_costs_little_memory(tmp_path: Path) -> None:
    """50,000 fields of which each claims the whole file."""
    content = bytearray(gray(2, b"\1\2"))
    (directory,) = struct.unpack_from("<I", content, 4)
    (count,) = struct.unpack_from("<H", content, directory)
    honest = bytes(content[directory + 2 : directory + 2 + 12 * count])
    bombs = b"".join(struct.pack("<HHII", 400 + number, 7, 700_000, 8) for number in range(50_000))
    content[directory:] = struct.pack("<H", count + 50_000) + honest + bombs + bytes(4)

    tracemalloc.start()
    try:
        assert image(tmp_path, bytes(content), "grayscale").size == (2, 1)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert peak < 64 << 20


@pytest.mark.parametrize(
    ("fields", "places"),
    [
        ({WIDTH: (100_000,), HEIGHT: (100_000,)}, (273, 279)),
        ({WIDTH: (10,), HEIGHT: (10,), TILE_WIDTH: (65_536,), TILE_HEIGHT: (65_536,)}, TILES),
        ({WIDTH: (1,), HEIGHT: (50_000,), TILE_WIDTH: (65_536,), TILE_HEIGHT: (16,)}, TILES),
    ],
    ids=["pixels", "tile", "tiles"],
)
def test_more_pixels_than_are_allowed_are_refused(
    tmp_path: Path, fields: dict[int, tuple[int, ...]], places: tuple[int, int]
) -> None:
    content = tiff_file({BITS: (8,), PHOTOMETRIC: (1,), COMPRESSION: (5,)} | fields, bytes(9), places=places)

    assert refusal(tmp_path, content, "grayscale").failure_code is FailureCode.LIMIT_EXCEEDED


def test_limits_are_looked_at_first(tmp_path: Path) -> None:
    refused = refusal(tmp_path, stored("strips-lzw.tif"), limits=Limits(pixels=1000))
    assert refused.failure_code is FailureCode.LIMIT_EXCEEDED


def test_fields_with_too_many_numbers_mean_the_same_to_the_check_and_to_the_decoder(tmp_path: Path) -> None:
    """libtiff ignores them.

    It then read this fax from the highest bit, and filled up what was missing from memory.
    """
    picture = photo(64, 64).convert("1")
    buffer = io.BytesIO()
    picture.save(buffer, "TIFF", compression="group4")
    tags = Image.open(buffer).tag_v2  # type: ignore[attr-defined] # of TIFFs
    strip = buffer.getvalue()[tags[273][0] :][: tags[279][0]]
    turned = strip.translate(bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256)))
    fields = {WIDTH: (64,), HEIGHT: (64,), ROWS: (64,), PHOTOMETRIC: (1,), COMPRESSION: (4,), FILL_ORDER: (2, 2)}

    assert image(tmp_path, tiff_file(fields, turned), "format:png").tobytes() == picture.convert("L").tobytes()


def test_tables_without_an_end_hide_nothing_from_the_check(tmp_path: Path) -> None:
    """They end within a comment, which goes on in the strip if both are read as one.

    The strip has a lower picture in there, and libtiff used to decode that, and to fill up the rest from memory.
    """
    low, whole = (jpeg(photo(64, height).convert("L")) for height in (8, 64))
    comment = b"\xff\xd8\xff\xfe" + struct.pack(">H", len(low)) + b"\xff\xd9"
    fields = {WIDTH: (64,), HEIGHT: (64,), BITS: (8,), ROWS: (64,), PHOTOMETRIC: (1,), COMPRESSION: (7,)}
    content = tiff_file(fields | {JPEG_TABLES: struct.unpack("<2I", comment)}, low + whole[2:])
    as_bytes = content.replace(struct.pack("<HHI", JPEG_TABLES, 4, 2), struct.pack("<HHI", JPEG_TABLES, 7, 8))

    assert image(tmp_path, as_bytes, "format:png").tobytes() == Image.open(io.BytesIO(whole)).tobytes()


def test_a_photo_in_jpeg_strips_is_as_pillow_reads_it(tmp_path: Path) -> None:
    buffer = io.BytesIO()
    photo(203, 151).save(buffer, "TIFF", compression="jpeg", quality=90)

    result = image(tmp_path, buffer.getvalue(), "flip|flip|format:png")

    assert ImageChops.difference(result, Image.open(buffer)).getbbox() is None

"""Profiles are converted to sRGB before anything looks at colour; CMYK comes out as it would on paper."""

import io
import struct
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from PIL import Image, ImageCms

from tests.support.files.heif_files import coded, colours, heif
from tests.support.files.pictures import (
    chunk,
    jpeg,
    jpeg_segment,
    linear_profile,
    png,
    raw_png,
    stored,
    swapped_profile,
    with_exif,
    with_segments,
)
from tests.support.files.profiles import (
    ADOBE_GAMMA,
    ADOBE_RGB,
    CYAN_INK,
    D65,
    DISPLAY_P3,
    cmyk_profile,
    in_srgb,
    lab_in_srgb,
    matrix_profile,
    srgb_decoded,
    swelling_profile,
)
from tests.support.imaging.rendering import BLUE, GREEN, QUARTERS, RED, WHITE, corners, image, is_near, quarters
from worker.imaging.decoding.colour import profile_in

COLOURS = [(200, 100, 50), (60, 180, 90), (10, 20, 200), (128, 128, 128), (250, 40, 40), (0, 0, 0), (255, 255, 255)]


def _tiff(picture: Image.Image, **options: Any) -> bytes:
    buffer = io.BytesIO()
    picture.save(buffer, "TIFF", **options)
    return buffer.getvalue()


def _bmp(picture: Image.Image, icc_profile: bytes) -> bytes:
    """With BITMAPV5HEADER, which can hold a profile behind the pixels."""
    pixels = picture.tobytes("raw", "BGRX", 0, -1)
    header = (
        struct.pack("<IiiHHIIiiII", 124, *picture.size, 1, 32, 0, len(pixels), 0, 0, 0, 0).ljust(56, b"\0") + b"DEBM"
    )
    header = header.ljust(108, b"\0") + struct.pack("<IIII", 4, 124 + len(pixels), len(icc_profile), 0)
    return b"BM" + struct.pack("<IHHI", 0, 0, 0, 14 + 124) + header + pixels + icc_profile


@pytest.mark.parametrize("encode", [jpeg, png, _tiff, _bmp])
@pytest.mark.parametrize(
    ("profile", "primaries", "decoded"),
    [
        (matrix_profile(DISPLAY_P3), DISPLAY_P3, srgb_decoded),
        (matrix_profile(ADOBE_RGB, ADOBE_GAMMA), ADOBE_RGB, lambda level: level**ADOBE_GAMMA),
    ],
    ids=["display-p3", "adobe-rgb"],
)
def test_wide_colours_come_out_as_the_published_numbers_say(
    tmp_path: Path, encode: Callable[..., bytes], profile: bytes, primaries: Any, decoded: Callable[[float], float]
) -> None:
    picture = Image.new("RGB", (32 * len(COLOURS), 32))
    for place, colour in enumerate(COLOURS):
        picture.paste(colour, (32 * place, 0, 32 * place + 32, 32))

    result = image(tmp_path, encode(picture, icc_profile=profile), "flip|format:png")

    for place, colour in enumerate(COLOURS):
        assert is_near(result.getpixel((32 * place + 16, 16)), in_srgb(colour, primaries, decoded), by=4), colour
    assert "icc_profile" not in result.info


@pytest.mark.slow
def test_a_profile_is_converted_to_srgb_before_anything_looks_at_colour(tmp_path: Path) -> None:
    for encode in (jpeg, png):
        content = encode(quarters(1200, 800), icc_profile=swapped_profile())

        colour = image(tmp_path, content, "resize:300")
        gray = image(tmp_path, content, "resize:300|grayscale")

        assert is_near(corners(colour), (GREEN, RED, BLUE, WHITE))
        assert is_near(corners(gray), (150, 76, 29, 255))


def test_tables_of_floats_in_a_profile_are_not_used(tmp_path: Path) -> None:
    """This one would make everything black."""
    result = image(tmp_path, png(Image.new("L", (60, 40), 90), icc_profile=swelling_profile(1)), "resize:30")

    assert result.getpixel((15, 10)) == 90


def test_a_profile_leaves_alpha_as_it_is(tmp_path: Path) -> None:
    see_through = Image.new("RGBA", (60, 40), (255, 0, 0, 100))
    assert image(tmp_path, png(see_through, icc_profile=swapped_profile()), "resize:30").getpixel((15, 10)) == (
        0,
        255,
        0,
        100,
    )


@pytest.mark.parametrize("space", [b"RGB ", b"GRAY"])
def test_gray_with_a_profile_stays_gray_and_takes_its_levels_from_it(tmp_path: Path, space: bytes) -> None:
    for encode in (jpeg, png):
        gray = image(tmp_path, encode(Image.new("L", (60, 40), 90), icc_profile=linear_profile(space)), "resize:30")

        # 90/255 of the light is level 160 in sRGB: 255 · (1.055 · (90/255)^(1/2.4) − 0.055), IEC 61966-2-1
        assert gray.mode == "L"
        assert is_near([gray.getpixel((15, 10))], [160], by=2)


@pytest.mark.parametrize(
    "profile", [linear_profile(b"GRAY"), linear_profile(b"CMYK"), linear_profile(b"Lab ")], ids=["gray", "cmyk", "lab"]
)
def test_a_profile_for_another_kind_of_colour_is_ignored(tmp_path: Path, profile: bytes) -> None:
    result = image(tmp_path, png(quarters(60, 40), icc_profile=profile), "resize:60")

    assert corners(result) == [RED, GREEN, BLUE, WHITE]


@pytest.mark.parametrize(
    "profile",
    [b"", b"not a profile", swapped_profile()[:300], bytes(3000), linear_profile(b"RG\xff ")],
    ids=["empty", "text", "cut", "zeros", "unnamed colours"],
)
def test_a_broken_profile_is_ignored(tmp_path: Path, profile: bytes) -> None:
    segment = jpeg_segment(0xE2, b"ICC_PROFILE\0\x01\x01" + profile)
    for content in (
        with_segments(jpeg(quarters(1200, 800)), segment),
        png(quarters(1200, 800), icc_profile=profile or b"\0"),
    ):
        result = image(tmp_path, content, "resize:300")
        assert is_near(corners(result), QUARTERS)


def test_a_profile_in_pieces_that_come_in_any_order(tmp_path: Path) -> None:
    profile = swapped_profile()
    pieces = [
        jpeg_segment(0xE2, b"ICC_PROFILE\0" + bytes((part + 1, 3)) + profile[part * 200 : part * 200 + 200])
        for part in range(2)
    ]
    pieces.append(jpeg_segment(0xE2, b"ICC_PROFILE\0\3\3" + profile[400:]))

    for order in ((0, 1, 2), (2, 0, 1)):
        result = image(tmp_path, with_segments(jpeg(quarters(96, 64)), *(pieces[part] for part in order)), "flip|flip")
        assert is_near(corners(result), (GREEN, RED, BLUE, WHITE))

    result = image(tmp_path, with_segments(jpeg(quarters(96, 64)), pieces[0], pieces[2]), "flip|flip")
    assert is_near(corners(result), QUARTERS)


def test_a_palette_has_a_profile(tmp_path: Path) -> None:
    profile = chunk(b"iCCP", b"a\0\0" + zlib.compress(swapped_profile()))
    palette = chunk(b"PLTE", bytes((255, 0, 0, 0, 255, 0))) + chunk(b"tRNS", b"\x80")
    result = image(tmp_path, raw_png(2, 1, 8, 3, b"\0\0\1", before=profile + palette), "flip")

    assert is_near([result.getpixel((x, 0)) for x in (0, 1)], [(0, 255, 0, 128), (255, 0, 0, 255)])


# CMYK


@pytest.mark.parametrize(
    "name", ["cmyk-imagemagick.jpg", "cmyk-ghostscript.jpg", "cmyk.tif", "cmyk-16.tif", "cmyk-jpeg.tif"]
)
def test_cmyk_of_other_programs(tmp_path: Path, name: str) -> None:
    result = image(tmp_path, stored(name), "resize:96|format:png")

    assert result.mode == "RGB"
    assert is_near(corners(result), QUARTERS, by=6)
    assert is_near(corners(image(tmp_path, stored(name), "grayscale")), (76, 150, 29, 255), by=4)


@pytest.mark.slow
def test_cmyk_jpeg(tmp_path: Path) -> None:
    # given a CMYK JPEG with Adobe's inversion, as Photoshop writes them
    result = image(tmp_path, jpeg(quarters(1200, 800).convert("CMYK")), "resize:300")

    assert result.mode == "RGB"
    assert is_near(corners(result), QUARTERS, by=12)
    assert is_near(corners(image(tmp_path, jpeg(quarters(1200, 800).convert("CMYK")))), (76, 150, 29, 255), by=8)


def _ycck(picture: Image.Image, **options: Any) -> bytes:
    """A CMYK picture as Photoshop stores it: inverted, and cyan, magenta and yellow as lightness and two colours.

    Pillow makes CMYK of the same samples; Adobe's segment says which of the two they are.
    """
    cyan, magenta, yellow, black = picture.split()
    lightness, blue, red = Image.merge("RGB", (cyan, magenta, yellow)).convert("YCbCr").split()
    as_stored = [channel.point(lambda level: 255 - level) for channel in (lightness, blue, red)]
    content = jpeg(Image.merge("CMYK", (*as_stored, black)), quality=95, **options)
    transform = content.index(b"Adobe") + 11
    assert content[transform] == 0
    return content[:transform] + b"\2" + content[transform + 1 :]


@pytest.mark.parametrize("encode", [jpeg, _ycck, _tiff])
def test_inks_without_a_profile(tmp_path: Path, encode: Callable[..., bytes]) -> None:
    """White paper stays white."""
    inks = {
        (0, 0, 0, 0): WHITE,
        (255, 0, 0, 0): (0, 255, 255),
        (0, 255, 0, 0): (255, 0, 255),
        (0, 0, 255, 0): (255, 255, 0),
        (0, 0, 0, 255): (0, 0, 0),
        (0, 0, 0, 128): (127, 127, 127),
        (255, 255, 0, 0): BLUE,
    }
    for ink, colour in inks.items():
        result = image(tmp_path, encode(Image.new("CMYK", (32, 32), ink)), "flip|format:png")
        assert is_near(result.getpixel((16, 16)), colour, by=4), ink


@pytest.mark.parametrize("encode", [jpeg, _ycck, _tiff])
def test_inks_with_a_profile(tmp_path: Path, encode: Callable[..., bytes]) -> None:
    inks = {(0, 0, 0, 0): WHITE, (255, 0, 0, 0): lab_in_srgb(*CYAN_INK), (0, 0, 0, 255): (0, 0, 0)}
    picture = Image.new("CMYK", (96, 32))
    for place, ink in enumerate(inks):
        picture.paste(ink, (32 * place, 0, 32 * place + 32, 32))

    result = image(tmp_path, encode(picture, icc_profile=cmyk_profile()), "flip|format:png")

    assert is_near([result.getpixel((32 * place + 16, 16)) for place in range(3)], list(inks.values()), by=14)
    assert "icc_profile" not in result.info


def test_cmyk_that_says_nothing_about_adobe_is_inverted_all_the_same(tmp_path: Path) -> None:
    """As every other program takes it."""
    content = jpeg(quarters(96, 64).convert("CMYK"))
    segment = content.index(b"\xff\xee")
    length = int.from_bytes(content[segment + 2 : segment + 4], "big")

    result = image(tmp_path, content[:segment] + content[segment + 2 + length :], "flip|flip|format:png")

    assert is_near(corners(result), QUARTERS, by=12)


# What counts is what a file says of its colours, not what it calls them


def test_a_profile_counts_by_what_it_does_whatever_it_is_called(tmp_path: Path) -> None:
    """Linear light under the usual name, and sRGB under another."""
    linear = image(tmp_path, stored("linear-profile-named-srgb.png"), "flip|format:png")
    assert is_near(linear.getpixel((0, 0)), (128, 128, 128), by=1)

    for name in (b"sRGB", b"else"):
        profile = ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()
        renamed = profile.replace("sRGB".encode("utf-16-be"), name.decode().encode("utf-16-be"))
        assert profile_in(renamed) is None


def _png(*chunks: bytes, level: int = 55) -> bytes:
    return raw_png(1, 1, 8, 2, bytes((0, level, level, level)), before=b"".join(chunks))


GAMMA_1 = chunk(b"gAMA", struct.pack(">I", 100_000))
GAMMA_45455 = chunk(b"gAMA", struct.pack(">I", 45_455))
SRGB_CHUNK = chunk(b"sRGB", b"\0")
LINEAR_CICP = chunk(b"cICP", bytes((1, 8, 0, 1)))
PROFILE = chunk(b"iCCP", b"a\0\0" + zlib.compress(linear_profile()))
SRGB_PROFILE = chunk(
    b"iCCP", b"a\0\0" + zlib.compress(ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes())
)


@pytest.mark.parametrize(
    ("chunks", "level"),
    [
        ((), 55),
        ((GAMMA_45455,), 55),
        ((GAMMA_1,), 128),
        ((GAMMA_1, SRGB_CHUNK), 55),
        ((GAMMA_1, SRGB_PROFILE), 55),
        ((SRGB_CHUNK, PROFILE), 128),
        ((SRGB_PROFILE, LINEAR_CICP), 128),
        ((chunk(b"gAMA", bytes(4)),), 55),
        ((chunk(b"gAMA", b"\1"), chunk(b"cICP", b"\1")), 55),
        ((GAMMA_1, chunk(b"cHRM", bytes(32))), 128),
    ],
    ids=[
        "none",
        "gamma of srgb",
        "gamma",
        "srgb",
        "profile",
        "profile before srgb",
        "cicp",
        "no gamma",
        "cut off",
        "no colours",
    ],
)
def test_of_what_a_png_says_of_its_colours_the_most_exact_counts(
    chunks: tuple[bytes, ...], level: int, tmp_path: Path
) -> None:
    assert is_near(image(tmp_path, _png(*chunks), "flip").getpixel((0, 0)), (level,) * 3, by=2)


def test_a_pngs_primaries_count_beside_its_gamma(tmp_path: Path) -> None:
    points = struct.pack(">8I", *(round(100_000 * value) for point in (D65, *DISPLAY_P3) for value in point))
    for colour in COLOURS:
        content = raw_png(1, 1, 8, 2, bytes((0, *colour)), before=GAMMA_45455 + chunk(b"cHRM", points))
        result = image(tmp_path, content, "flip").getpixel((0, 0))
        assert is_near(result, in_srgb(colour, DISPLAY_P3, srgb_decoded), by=4), colour


def _camera_exif(colour_space: int, interoperability: bytes, order: str) -> bytes:
    """Three directories, each with one entry that matters."""
    entries = (
        (0x8769, 4, 26),
        (0xA001, 3, colour_space),
        (0xA005, 4, 56),
        (1, 2, int.from_bytes(interoperability, "big")),
    )
    packed = [
        struct.pack(f"{order}HHI", tag, kind, 4 if kind == 2 else 1)
        + struct.pack({2: ">I", 3: f"{order}HH"}.get(kind, f"{order}I"), *values)
        for tag, kind, value in entries
        for values in ((value, 0) if kind == 3 else (value,),)
    ]
    one = struct.pack(f"{order}H", 1)
    two = struct.pack(f"{order}H", 2)
    head = (b"MM\0*" if order == ">" else b"II*\0") + struct.pack(f"{order}I", 8)
    return head + one + packed[0] + bytes(4) + two + packed[1] + packed[2] + bytes(4) + one + packed[3] + bytes(4)


@pytest.mark.parametrize("order", ["<", ">"])
def test_a_camera_says_adobe_rgb_in_its_exif(order: str, tmp_path: Path) -> None:
    colour = (60, 180, 90)
    adobe = in_srgb(colour, ADOBE_RGB, lambda level: level**ADOBE_GAMMA)
    for space, interoperability, seen in ((0xFFFF, b"R03\0", adobe), (1, b"R98\0", colour), (0xFFFF, b"R98\0", colour)):
        content = with_exif(jpeg(Image.new("RGB", (32, 32), colour)), _camera_exif(space, interoperability, order))

        assert is_near(image(tmp_path, content, "flip|format:png").getpixel((16, 16)), seen, by=4)
        assert is_near([image(tmp_path, content, "grayscale|format:png").getpixel((16, 16))], [_luma(seen)], by=4)


def _luma(colour: tuple[int, ...]) -> int:
    return round(sum(share * level for share, level in zip((0.299, 0.587, 0.114), colour, strict=True)))


@pytest.mark.parametrize("name", ["ramp8-gray.heic", "ramp8-gray-12.avif"])
@pytest.mark.parametrize(
    ("numbers", "level"), [((1, 8), 128), ((2, 2), 55), ((1, 13), 55)], ids=["linear", "open", "srgb"]
)
def test_heic_and_avif_name_their_colours_by_numbers(
    name: str, numbers: tuple[int, int], level: int, tmp_path: Path
) -> None:
    result = image(tmp_path, heif(coded(stored(name)), colours(*numbers)), "flip|format:png")

    assert is_near([result.getpixel((55, 30))], [level], by=3)


@pytest.mark.parametrize(("transfer", "white"), [(16, 148), (18, 191)], ids=["pq", "hlg"])
def test_the_white_of_bright_pictures_stays_bright_and_lights_are_brighter(
    transfer: int, white: int, tmp_path: Path
) -> None:
    """PQ has white at 58 % of its range, HLG at 75 %, by ITU-R BT.2408."""
    rendered = [
        image(tmp_path, _png(chunk(b"cICP", bytes((9, transfer, 0, 1))), level=level), "flip").getpixel((0, 0))
        for level in (0, white, white + 20, 255)
    ]
    levels = [pixel[0] for pixel in rendered if isinstance(pixel, tuple)]

    assert levels == sorted(set(levels))
    assert levels[0] == 0
    assert 215 <= levels[1] <= 235
    assert levels[-1] == 255

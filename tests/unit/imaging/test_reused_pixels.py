"""An original's compressed pixels are reused without anything else, or not at all."""

import io
import random
import struct
import zlib
from dataclasses import replace

import pytest
from PIL import Image, ImageCms, ImageDraw

from common.domain.processings.processing import Processing
from common.errors import PictureRefused
from common.formats import Limits
from common.formats.webp import riff_chunk
from tests.support.files import heif_files as heif
from tests.support.files.credited_files import NAME, NOTICE, exif, read_credit, saved, xmp
from tests.support.files.pictures import chunk, exif_block, jpeg_segment, photo, raw_png, swapped_profile, with_segments
from worker.imaging.decoding import damage_is_refused, decode
from worker.imaging.encoding.profile_tag import extended_webp
from worker.imaging.metadata.credit import Credit
from worker.imaging.reuse import bare_original
from worker.imaging.reuse.av1 import picture_units, stream_of

KINDS = ("JPEG", "PNG", "WEBP", "AVIF")
PHOTO = photo(64, 64)
GPS_EXIF = exif({0x8825: {1: "N", 2: (52.0, 31.0, 12.0), 18: "secret"}})
GPS_XMP = xmp("", 'xmlns:e="http://ns.adobe.com/exif/1.0/" e:GPSLatitude="52,31.2N" e:GPSMapDatum="secret"')
ZIP = b"PK\3\4" + b"secret" * 20 + b"PK\5\6" + bytes(18)
VIDEO = heif.box(b"ftyp", b"mp42") + heif.box(b"mdat", b"secret" * 20)
THUMBNAIL = saved("JPEG", photo(16, 16), comment="secret")
SRGB = ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()


def with_hole(colours_below=False):
    picture = PHOTO.convert("RGBA")
    ImageDraw.Draw(picture).rectangle((0, 0, 31, 63), (0, 0, 0, 0))
    if colours_below:
        ImageDraw.Draw(picture).rectangle((8, 8, 20, 40), (255, 255, 255, 0))
    return picture


def decoded(data):
    with damage_is_refused():
        header, frames = decode(data, Processing(), Limits(pixels=100_000))
        return header, next(frames).image


def bare(data, *credit):
    return bare_original(data, *decoded(data), *credit)


def pixels(data):
    return decoded(data)[1].convert("RGBA").tobytes()


def avif(*items, references=()):
    return heif.of_items(items, *references).replace(b"heic", b"avif")


def webp(*chunks, flags=0):
    return extended_webp(flags, PHOTO.size, *chunks)


def png_of(stream):
    return PNG[:33] + chunk(b"IDAT", stream) + chunk(b"IEND")


def with_height(jpeg, height):
    at = decoded(jpeg)[0].height_at
    return jpeg[:at] + height.to_bytes(2) + jpeg[at + 2 :]


def before_last_scan(jpeg, extra):
    at = jpeg.rindex(b"\xff\xc4")
    return jpeg[:at] + extra + jpeg[at:]


JPEG, PNG, WEBP, AVIF = (saved(kind, PHOTO) for kind in KINDS)
PROGRESSIVE = saved("JPEG", PHOTO, progressive=True)
RESTARTS = saved("JPEG", PHOTO, restart_marker_blocks=1)
FIRST_SCAN = PROGRESSIVE[PROGRESSIVE.index(b"\xff\xda") :].partition(b"\xff\xc4")[0]
LOSSLESS = saved("WEBP", PHOTO, lossless=True)
ROWS = b"".join(b"\0" + PHOTO.crop((0, y, 64, y + 1)).tobytes() for y in range(64))
AV1 = heif.coded(AVIF)
SEQUENCE_HEADER, FRAME = picture_units(AV1.pixels, AV1.size)
ITEM = heif.item(AV1)
TILES = [(b"dimg", 1, (2, 3))]

ORDINARY = {
    "baseline": JPEG,
    "optimized": saved("JPEG", PHOTO, optimize=True, subsampling=0),
    "progressive": PROGRESSIVE,
    "restarts": RESTARTS,
    "progressive with restarts": saved("JPEG", PHOTO, progressive=True, restart_marker_rows=1),
    "gray JPEG": saved("JPEG", PHOTO.convert("L")),
    "JPEG in RGB": saved("JPEG", PHOTO, keep_rgb=True)
    .replace(b"R\x11\0G\x11\0B", b"\1\x11\0\2\x11\0\3")
    .replace(b"R\0G\0B", b"\1\0\2\0\3"),
    "JPEG without its end": JPEG[:-2],
    "PNG": PNG,
    "1 bit": saved("PNG", PHOTO.convert("1")),
    "16 bits": raw_png(1, 1, 16, 0, b"\0\x12\x34"),
    "interlaced": raw_png(2, 2, 8, 0, b"\0\1\0\2\0\3\4", interlace=1),
    "palette": saved("PNG", PHOTO.quantize(16)),
    "transparent palette": saved("PNG", with_hole().quantize(32)),
    "transparent colour": saved("PNG", with_hole().convert("RGB"), transparency=(0, 0, 0)),
    "PNG with alpha": saved("PNG", with_hole()),
    "lossy WebP": WEBP,
    "lossless WebP": LOSSLESS,
    "lossy WebP with alpha": saved("WEBP", with_hole()),
    "lossless WebP with alpha": saved("WEBP", with_hole(), lossless=True),
    "AVIF": AVIF,
    "AVIF with alpha": saved("AVIF", with_hole()),
    "grid": avif(heif.derived(b"grid", (128, 64), grid=(2, 1)), ITEM, ITEM, references=TILES),
}

# Each is the file without the extra part, and with it.
EXTRAS = {
    **{f"{kind} with EXIF": (saved(kind, PHOTO), saved(kind, PHOTO, exif=GPS_EXIF + THUMBNAIL)) for kind in KINDS},
    **{f"{kind} with XMP": (saved(kind, PHOTO), saved(kind, PHOTO, xmp=GPS_XMP)) for kind in ("JPEG", "WEBP", "AVIF")},
    **{f"{kind} with a ZIP": (saved(kind, PHOTO), saved(kind, PHOTO) + ZIP) for kind in ("JPEG", "PNG", "WEBP")},
    **{
        f"{kind} with sRGB": (saved(kind, PHOTO), saved(kind, PHOTO, icc_profile=SRGB))
        for kind in ("JPEG", "PNG", "WEBP")
    },
    "JFIF thumbnail": (JPEG, JPEG[:2] + jpeg_segment(0xE0, JPEG[6:18] + b"\2\1secret") + JPEG[20:]),
    "comment and IPTC": (JPEG, with_segments(JPEG, jpeg_segment(0xFE, b"secret"), jpeg_segment(0xED, b"secret"))),
    "JPEG motion photo": (JPEG, JPEG + VIDEO),
    "JPEG gain map": (JPEG, saved("MPO", PHOTO, save_all=True, append_images=[PHOTO.convert("L")])),
    "segment between scans": (PROGRESSIVE, before_last_scan(PROGRESSIVE, jpeg_segment(0xE1, GPS_EXIF) + b"secret")),
    "PNG with XMP": (PNG, PNG[:33] + chunk(b"iTXt", b"XML:com.adobe.xmp" + bytes(5) + GPS_XMP) + PNG[33:]),
    "private chunk": (PNG, PNG[:-12] + chunk(b"prVt", THUMBNAIL) + PNG[-12:]),
    "ZIP in IDAT": (png_of(zlib.compress(ROWS)), png_of(zlib.compress(ROWS) + ZIP)),
    "unused colours": tuple(
        raw_png(2, 1, 8, 3, b"\0\0\3", chunk(b"PLTE", b"abc" + unused + b"def" + unused))
        for unused in (bytes(6), b"secret")
    ),
    "unknown WebP chunk": (WEBP, webp(WEBP[12:], riff_chunk(b"priv", VIDEO))),
    "AVIF with a ZIP": (AVIF, AVIF + heif.box(b"free", ZIP)),
    "AVIF motion photo": (AVIF, AVIF + heif.box(b"mpvd", VIDEO)),
    "AV1 padding": (avif(ITEM), avif(replace(ITEM, content=stream_of([SEQUENCE_HEADER, (15, ZIP), FRAME])))),
    "AV1 metadata": (
        avif(ITEM),
        avif(replace(ITEM, content=stream_of([SEQUENCE_HEADER, (5, b"\6secret\x80"), FRAME]))),
    ),
}

REFUSED = {
    "GIF": saved("GIF", PHOTO),
    **{f"animated {kind}": saved(kind, PHOTO, save_all=True, append_images=[photo(64, 64, 2)]) for kind in KINDS[1:]},
    **{f"turned {kind}": saved(kind, PHOTO, exif=b"Exif\0\0" + exif_block(3)) for kind in KINDS},
    **{f"{kind} with a profile": saved(kind, PHOTO, icc_profile=swapped_profile()) for kind in KINDS},
    **{f"hidden colours in {kind}": saved(kind, with_hole(colours_below=True), exact=True) for kind in KINDS[1:]},
    "hidden colours in lossless WebP": saved("WEBP", with_hole(colours_below=True), exact=True, lossless=True),
    "CMYK": saved("JPEG", PHOTO.convert("CMYK")),
    "more rows": with_height(JPEG, 48),
    "more progressive rows": with_height(PROGRESSIVE, 48),
    "more restart intervals": with_height(RESTARTS, 48),
    "ZIP in the last scan": JPEG[:-2] + ZIP + JPEG[-2:],
    "ZIP in an earlier scan": before_last_scan(PROGRESSIVE, ZIP),
    "ZIP in a restart interval": RESTARTS.replace(b"\xff\xd3", ZIP + b"\xff\xd3", 1),
    "scan sent twice": PROGRESSIVE.replace(FIRST_SCAN, FIRST_SCAN * 2),
    "gamma": PNG[:33] + chunk(b"gAMA", struct.pack(">I", 100_000)) + PNG[33:],
    "more rows in a PNG": png_of(zlib.compress(ROWS + ROWS[:193])),
    "two transparent entries": raw_png(2, 1, 8, 3, b"\0\0\1", chunk(b"PLTE", bytes(6)) + chunk(b"tRNS", bytes(2))),
    "index beyond the palette": raw_png(2, 1, 8, 3, b"\0\0\1", chunk(b"PLTE", b"abc")),
    "ZIP in VP8": webp(riff_chunk(b"VP8 ", WEBP[20:], ZIP)),
    "ZIP in VP8L": webp(riff_chunk(b"VP8L", LOSSLESS[20:], ZIP)),
    "ZIP in ALPH": webp(riff_chunk(b"ALPH", b"\0", b"\x80" * 64 * 64, ZIP), WEBP[12:], flags=0x10),
    "alpha that is switched off": webp(riff_chunk(b"ALPH", b"\0", b"\x80" * 64 * 64), WEBP[12:]),
    "crop": heif.heif(AV1, heif.shown(32, 32)),
    "mirrored AVIF": heif.heif(AV1, heif.mirrored(1)),
    "HDR": heif.heif(AV1, heif.colours(9, 16)),
    "scaled frame": heif.heif(AV1, size=(32, 32)),
    "grid beyond the picture": avif(heif.derived(b"grid", (100, 64), grid=(2, 1)), ITEM, ITEM, references=TILES),
    "AVIF thumbnail": avif(ITEM, ITEM, references=[(b"thmb", 2, (1,))]),
    "AVIF gain map": avif(ITEM, heif.derived(b"tmap", AV1.size), ITEM, references=[(b"dimg", 2, (1, 3))]),
    "second frame": avif(replace(ITEM, content=AV1.pixels * 2)),
    "ZIP in the frame": avif(replace(ITEM, content=stream_of([SEQUENCE_HEADER, (FRAME[0], FRAME[1] + ZIP)]))),
}


@pytest.mark.parametrize("name", ORDINARY)
def test_ordinary_file_keeps_its_pixels_and_does_not_grow(name):
    original = ORDINARY[name]
    result = bare(original)
    assert pixels(result) == pixels(original)
    assert len(result) <= 1.05 * len(original) + 200
    with Image.open(io.BytesIO(result)) as opened:
        opened.load()


@pytest.mark.parametrize("name", EXTRAS)
def test_extra_part_leaves_no_trace(name):
    plain, original = EXTRAS[name]
    assert original != plain
    assert bare(original) == bare(plain) is not None
    assert b"secret" not in bare(original)


def test_avif_loses_its_srgb_profile():
    original = saved("AVIF", PHOTO, icc_profile=SRGB)
    assert b"acsp" in original
    assert b"acsp" not in bare(original)


@pytest.mark.parametrize("name", REFUSED)
def test_file_is_not_reused(name):
    assert bare(REFUSED[name]) is None


@pytest.mark.parametrize(
    "name", ["progressive", "palette", "lossy WebP", "lossless WebP with alpha", "AVIF with alpha", "grid"]
)
def test_credit_comes_on_top(name):
    original = ORDINARY[name]
    credit = Credit(authors=(NAME,), notice=NOTICE, licence="https://example.com/licence")
    result = bare(original, credit)
    assert read_credit(result, decoded(original)[0].kind) == credit
    assert pixels(result) == pixels(original)
    with Image.open(io.BytesIO(result)) as opened:
        assert 33432 in opened.getexif()


@pytest.mark.parametrize("name", ORDINARY)
def test_changed_file_is_refused_or_keeps_its_pixels(name):
    dice = random.Random(name)
    for _ in range(20):
        data = bytearray(ORDINARY[name])
        data[dice.randrange(dice.choice((min(400, len(data)), len(data))))] ^= 1 << dice.randrange(8)
        data = with_right_checksums(data) if data.startswith(b"\x89PNG") else bytes(data)
        try:
            header, image = decoded(data)
        except PictureRefused:
            continue
        result = bare_original(data, header, image)
        assert result is None or pixels(result) == image.convert("RGBA").tobytes()


def with_right_checksums(png):
    at = 8
    parts = [png[:8]]
    while at + 12 <= len(png):
        end = at + 8 + int.from_bytes(png[at : at + 4])
        parts.append(chunk(bytes(png[at + 4 : at + 8]), bytes(png[at + 8 : end])))
        at = end + 4
    return b"".join(parts)


jpeg_layouts = pytest.mark.parametrize(
    "options",
    [{}, {"subsampling": 0}, {"subsampling": 1, "quality": 90}, {"progressive": True, "restart_marker_rows": 1}],
    ids=["4:2:0", "4:4:4", "4:2:2", "progressive"],
)


def with_size(jpeg, width, height):
    """Crops without loss, within the last blocks."""
    at = decoded(jpeg)[0].height_at
    return jpeg[:at] + struct.pack(">2H", height, width) + jpeg[at + 4 :]


@jpeg_layouts
@pytest.mark.parametrize("mode", ["RGB", "L"])
def test_jpeg_of_any_size_is_reused(mode, options):
    picture = PHOTO.convert(mode)
    ImageDraw.Draw(picture).text((2, 46), "Across the edges", "red")
    for side in range(49, 65):
        assert bare(saved("JPEG", picture.crop((0, 0, side, 113 - side)), **options)), side


@jpeg_layouts
@pytest.mark.parametrize("at", [(20, 55), (58, 20), (58, 55)], ids=["below", "right", "corner"])
@pytest.mark.parametrize(
    ("ground", "ink"), [(PHOTO, "white"), (Image.new("L", (64, 64), 255), 210)], ids=["photo", "faint"]
)
def test_jpeg_with_text_beyond_its_edge_is_not_reused(ground, ink, at, options):
    picture = Image.new(ground.mode, (64, 64), "black" if ink == "white" else "white")
    picture.paste(ground.crop((0, 0, 57, 57)))
    assert bare(with_size(saved("JPEG", picture, **options), 57, 57))
    ImageDraw.Draw(picture).text(at, "4711", ink)
    assert bare(with_size(saved("JPEG", picture, **options), 57, 57)) is None

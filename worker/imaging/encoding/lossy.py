"""Encodes still pictures as JPEG, WebP and AVIF.

`scripts/bench bytes` measures what the settings save and cost.
"""

import io
from functools import cache
from math import hypot
from typing import Any

from PIL import Image, ImageFile

from common.domain.processings.encoder_effort import Effort, level_of
from common.domain.processings.quality import FULL_COLOUR_QUALITY
from common.formats import Format
from worker.imaging.decoding import libavif  # noqa: F401 - lets Pillow save AVIF
from worker.imaging.decoding.damage import check_memory
from worker.imaging.encoding.graphics import Demand, has_memory, suits_graphics_encoder
from worker.imaging.encoding.palette import MAX_COLOURS
from worker.imaging.encoding.preparation import has_alpha

# For each channel of a JPEG (luma, blue, red): the quantization step of a block's mean, that of its lowest frequencies,
# and how fast the steps grow with the frequency.
_JPEG_STEPS = ((11, 13, 4.5), (8.5, 15, 2.5), (7, 12, 2.5))
# More than noise takes at quality 100.
_JPEG_BYTES_PER_PIXEL = 5
# For optimized codes, libjpeg also keeps all coefficients, and Pillow a copy of the file.
_OPTIMIZED_JPEG_BYTES_PER_PIXEL = 16
# Method 6 tries everything on the alpha channel, which takes many times as long.
_WEBP_METHOD_WITH_ALPHA = 5
# With less memory than this, libaom crashes. It takes about 30 bytes a pixel, and fails properly if it has nearly as
# much.
_AVIF_BYTES_PER_PIXEL = 24
# An AVIF with colours at full resolution is smaller for the same look, but takes up to 46 bytes a pixel to write.
_AVIF_FULL_COLOUR_PIXELS = 13_000_000
_AVIF_FULL_COLOUR_BYTES = 56
_QUICK_AVIF_SPEED = 9
# At faster speeds, libaom leaves out its tools for graphics: palettes, and copies of blocks such as letters.
_GRAPHICS_AVIF_SPEED = 7
_GRAPHICS_AVIF_PIXELS = 3_000_000
# Without and with transparency, which has an encoder of its own.
_GRAPHICS_AVIF = {False: Demand(1, 8, 100), True: Demand(2, 12, 120)}
_GRAPHICS_WEBP = Demand(0.6, 2, 60)
# Without loss, libwebp's quality is a measure of effort.
_LOSSLESS_WEBP = {Effort.NORMAL: {"method": 2, "quality": 40}, Effort.HIGH: {"method": 4, "quality": 60}}
# The trial encodes a band of so many rows out of every so many. It misses repetitions, so its estimate is often too
# high.
_TRIED_ROWS = 8
_TRIED_EVERY = 64
_TRIAL_MARGIN = 1.6
# Qualities on AVIF's scale.
_AVIF_HALF_BOOST_UP_TO = 56
_AVIF_FULL_BOOST_FROM = 70


def write_jpeg(output: io.BytesIO, image: Image.Image, quality: int, effort: Effort, *, is_quick: bool = False) -> None:
    """Both efforts give the same pixels."""
    options: dict[str, Any] = {"quality": quality, "subsampling": "4:4:4"}
    if quality < FULL_COLOUR_QUALITY and image.mode == "RGB":
        options = {"qtables": _jpeg_tables(quality)}
    if level_of(Format.JPEG, effort, image.size).setting:
        # Progressive scans save bytes in photos, and cost some in tiny or plain pictures.
        output.write(min((_optimized_jpeg(image, progressive=each, **options) for each in (False, True)), key=len))
    elif is_quick and has_memory(_OPTIMIZED_JPEG_BYTES_PER_PIXEL * (image.width + 16) * (image.height + 16)):
        output.write(_optimized_jpeg(image, **options))
    else:
        image.save(output, "JPEG", **options)


@cache
def _jpeg_tables(quality: int) -> list[list[int]]:
    """Returns quantization tables that are flatter than the standard's examples, and finer for colours.

    They save little in gray pictures, and nothing from quality 90 on.

    The figures are fitted to photos: the shape for the fewest bytes at equal SSIMULACRA2 and PSNR, and the scale so
    that a quality looks as it does with libjpeg's tables.
    """
    scale = (50 / quality if quality < 50 else 2 - quality / 50) ** 0.92
    frequencies = [(hypot(*divmod(index, 8)) / 7) ** 1.8 for index in range(1, 64)]
    tables = ([mean, *(lowest * (1 + growth * each) for each in frequencies)] for mean, lowest, growth in _JPEG_STEPS)
    return [[min(255, round(step * scale)) for step in table] for table in tables]


def _optimized_jpeg(image: Image.Image, **options: Any) -> bytes:
    """libjpeg needs a buffer for the whole file here, and Pillow's guess is too small for a grainy picture."""
    output = io.BytesIO()
    usual = ImageFile.MAXBLOCK
    ImageFile.MAXBLOCK = usual + _JPEG_BYTES_PER_PIXEL * (image.width + 16) * (image.height + 16)
    try:
        image.save(output, "JPEG", optimize=True, **options)
    finally:
        ImageFile.MAXBLOCK = usual
    return output.getvalue()


def write_webp(output: io.BytesIO, image: Image.Image, quality: int, effort: Effort, passes: int) -> None:
    """Writes a graphic without loss if that is smaller."""
    method = level_of(Format.WEBP, effort, image.size).setting
    method = min(method, _WEBP_METHOD_WITH_ALPHA) if has_alpha(image) else method
    # Without `exact`, libwebp replaces the colours that were spread under transparent pixels.
    content = _webp(image, quality=quality, method=method, exact=True)
    if may_win_without_loss(image, len(content), passes):
        content = min(_webp(image, lossless=True, **_LOSSLESS_WEBP[effort]), content, key=len)
    output.write(content)


def may_win_without_loss(image: Image.Image, lossy_bytes: int, passes: int = 1) -> bool:
    """Returns whether it is worth encoding a lossless WebP.

    A resized graphic usually loses, after several times the CPU time.
    """
    if not suits_graphics_encoder(image, _GRAPHICS_WEBP, passes):
        return False
    if image.height < 2 * _TRIED_EVERY or image.getcolors(MAX_COLOURS):
        return True
    tops = range(_TRIED_EVERY // 2, image.height - _TRIED_ROWS, _TRIED_EVERY)
    bands = Image.new(image.mode, (image.width, _TRIED_ROWS * len(tops)))
    for number, top in enumerate(tops):
        bands.paste(image.crop((0, top, image.width, top + _TRIED_ROWS)), (0, number * _TRIED_ROWS))
    return (
        len(_webp(bands, lossless=True, method=1, quality=0)) * image.height / bands.height
        < _TRIAL_MARGIN * lossy_bytes
    )


def write_lossless_webp(output: io.BytesIO, image: Image.Image, effort: Effort) -> None:
    output.write(_webp(image, lossless=True, **_LOSSLESS_WEBP[effort]))


def _webp(image: Image.Image, **options: Any) -> bytes:
    output = io.BytesIO()
    image.save(output, "WEBP", **options)
    return output.getvalue()


def write_avif(
    output: io.BytesIO,
    image: Image.Image,
    quality: int,
    effort: Effort,
    passes: int,
    *,
    is_quick: bool = False,
    **metadata: bytes,
) -> None:
    pixels = image.width * image.height
    speed = _QUICK_AVIF_SPEED if is_quick else level_of(Format.AVIF, effort, image.size).setting
    may_slow_down = speed > _GRAPHICS_AVIF_SPEED and pixels <= _GRAPHICS_AVIF_PIXELS
    if may_slow_down and suits_graphics_encoder(image, _GRAPHICS_AVIF[has_alpha(image)], passes):
        speed = _GRAPHICS_AVIF_SPEED
    subsampling = "4:0:0" if image.mode in ("L", "LA") else "4:4:4" if _fits_in_full_colour(pixels) else "4:2:0"
    check_memory(_AVIF_BYTES_PER_PIXEL * pixels)
    advanced = {"color:deltaq-strength": str(_smooth_area_boost(quality))}
    if is_quick:
        # By default, libaom keeps faint noise. Without it, a soft photo has up to 15 % fewer bytes, and a detailed one
        # looks alike.
        advanced["color:sharpness"] = "0"
    # One thread, as the other cores have pictures of their own, and each thread's stack counts against the memory
    # limit.
    image.save(
        output,
        "AVIF",
        quality=quality,
        speed=speed,
        subsampling=subsampling,
        max_threads=1,
        advanced=advanced,
        **metadata,
    )


def _smooth_area_boost(quality: int) -> int:
    """Returns how much finer libaom codes smooth areas, in percent of its default.

    At middle qualities, the default makes a soft photo 1.4 times as large as the WebP that `format:auto` would send
    instead. A lower quality would blur detailed photos too, which are smaller than their WebP already.
    """
    share = (quality - _AVIF_HALF_BOOST_UP_TO) / (_AVIF_FULL_BOOST_FROM - _AVIF_HALF_BOOST_UP_TO)
    return round(50 + 50 * min(max(share, 0), 1))


def _fits_in_full_colour(pixels: int) -> bool:
    return pixels <= _AVIF_FULL_COLOUR_PIXELS and has_memory(_AVIF_FULL_COLOUR_BYTES * pixels)

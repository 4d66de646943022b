"""Encodes still WebP.

`scripts/bench bytes` measures what the settings save and cost.
"""

import io

from PIL import Image

from common.domain.processings.encoder_effort import Effort, level_of
from common.formats import Format
from worker.imaging.encoding.graphics import Demand, suits_graphics_encoder
from worker.imaging.encoding.options import EncoderOptions
from worker.imaging.encoding.palette import MAX_COLOURS
from worker.imaging.encoding.preparation import has_alpha

# Method 6 tries everything on the alpha channel, which takes many times as long.
_MAX_METHOD_WITH_ALPHA = 5
# Without loss, libwebp's quality is a measure of effort.
_LOSSLESS_SETTINGS = {Effort.NORMAL: {"method": 2, "quality": 40}, Effort.HIGH: {"method": 4, "quality": 60}}
_LOSSLESS_DEMAND = Demand(flat_seconds=0.6, detail_seconds=2, bytes_per_pixel=60)

# The size of a lossless file is estimated from a sample: a band of 8 rows out of every 64.
_BAND_ROWS = 8
_BAND_SPACING = 64
# The sample misses repetitions, so the estimate is often too high. This factor allows for that.
_ESTIMATE_MARGIN = 1.6


def write_webp(output: io.BytesIO, image: Image.Image, options: EncoderOptions) -> None:
    """Writes a WebP. It is lossless if the options say so, or if that makes a graphic smaller."""
    if options.is_lossless:
        output.write(_encode_lossless(image, options.effort))
        return

    content = _encode_lossy(image, options.quality, options.effort)
    if may_win_without_loss(image, len(content), options.passes):
        lossless = _encode_lossless(image, options.effort)
        content = min(lossless, content, key=len)
    output.write(content)


def may_win_without_loss(image: Image.Image, lossy_bytes: int, passes: int = 1) -> bool:
    """Returns whether a lossless WebP is likely enough to be smaller than `lossy_bytes` to be worth encoding."""
    if not suits_graphics_encoder(image, _LOSSLESS_DEMAND, passes):
        return False

    is_too_low_to_sample = image.height < 2 * _BAND_SPACING
    if is_too_low_to_sample or image.getcolors(MAX_COLOURS):
        return True
    # A graphic with many colours was probably resized. It usually loses, after several times the CPU time.
    return _estimate_lossless_bytes(image) < _ESTIMATE_MARGIN * lossy_bytes


def encode_webp(image: Image.Image, **settings: int) -> bytes:
    """Returns the file that libwebp makes with these settings."""
    output = io.BytesIO()
    image.save(output, "WEBP", **settings)
    return output.getvalue()


def _encode_lossy(image: Image.Image, quality: int, effort: Effort) -> bytes:
    method = level_of(Format.WEBP, effort, image.size).setting
    if has_alpha(image):
        method = min(method, _MAX_METHOD_WITH_ALPHA)
    # Without `exact`, libwebp replaces the colours that were spread under transparent pixels.
    return encode_webp(image, quality=quality, method=method, exact=True)


def _encode_lossless(image: Image.Image, effort: Effort) -> bytes:
    return encode_webp(image, lossless=True, **_LOSSLESS_SETTINGS[effort])


def _estimate_lossless_bytes(image: Image.Image) -> float:
    tops = range(_BAND_SPACING // 2, image.height - _BAND_ROWS, _BAND_SPACING)
    sample = Image.new(image.mode, (image.width, _BAND_ROWS * len(tops)))
    for number, top in enumerate(tops):
        band = image.crop((0, top, image.width, top + _BAND_ROWS))
        sample.paste(band, (0, number * _BAND_ROWS))

    sample_bytes = len(encode_webp(sample, lossless=True, method=1, quality=0))
    return sample_bytes * image.height / sample.height

"""Encodes still AVIF.

`scripts/bench bytes` measures what the settings save and cost.
"""

import io

from PIL import Image

from common.domain.processings.encoder_effort import level_of
from common.formats import Format
from worker.imaging.decoding import libavif  # noqa: F401 - lets Pillow save AVIF
from worker.imaging.decoding.damage import check_memory
from worker.imaging.decoding.icc_profiles import display_p3
from worker.imaging.encoding.graphics import Demand, has_memory, suits_graphics_encoder
from worker.imaging.encoding.options import EncoderOptions
from worker.imaging.encoding.preparation import has_alpha

# libaom needs about 30 bytes a pixel. It reports a small shortage properly, but crashes with less than this.
_MIN_BYTES_PER_PIXEL = 24

# Colours at full resolution make a smaller file for the same look, but take up to 46 bytes a pixel to encode.
_FULL_COLOUR_MAX_PIXELS = 13_000_000
_FULL_COLOUR_BYTES_PER_PIXEL = 56

_QUICK_SPEED = 9
# At faster speeds, libaom leaves out its tools for graphics: palettes, and repeated blocks such as letters.
_GRAPHICS_SPEED = 7
_GRAPHICS_MAX_PIXELS = 3_000_000
_GRAPHICS_DEMAND = Demand(flat_seconds=1, detail_seconds=8, bytes_per_pixel=100)
# Transparency has an encoder of its own.
_GRAPHICS_DEMAND_WITH_ALPHA = Demand(flat_seconds=2, detail_seconds=12, bytes_per_pixel=120)

# Between these qualities, on AVIF's scale, the boost of smooth areas rises from 50 to 100 percent.
_HALF_BOOST_QUALITY = 56
_FULL_BOOST_QUALITY = 70


def write_avif(output: io.BytesIO, image: Image.Image, options: EncoderOptions) -> None:
    """Writes an AVIF. Raises MemoryError if libaom would crash for lack of memory."""
    check_memory(_MIN_BYTES_PER_PIXEL * image.width * image.height)
    image.save(
        output,
        "AVIF",
        quality=options.quality,
        speed=_choose_speed(image, options),
        subsampling=_choose_subsampling(image),
        advanced=_libaom_settings(options),
        # The other cores have pictures of their own, and each thread's stack counts against the memory limit.
        max_threads=1,
        **metadata_of(options),
    )


def metadata_of(options: EncoderOptions) -> dict[str, bytes]:
    """Returns the `exif`, `xmp` and `icc_profile` that an AVIF should store."""
    if options.is_p3:
        return options.avif_metadata | {"icc_profile": display_p3()}
    return options.avif_metadata


def _choose_speed(image: Image.Image, options: EncoderOptions) -> int:
    """Returns libaom's speed, which is slower for a graphic if the render can afford that."""
    speed = _QUICK_SPEED if options.is_quick else level_of(Format.AVIF, options.effort, image.size).setting
    if speed <= _GRAPHICS_SPEED or image.width * image.height > _GRAPHICS_MAX_PIXELS:
        return speed

    demand = _GRAPHICS_DEMAND_WITH_ALPHA if has_alpha(image) else _GRAPHICS_DEMAND
    return _GRAPHICS_SPEED if suits_graphics_encoder(image, demand, options.passes) else speed


def _choose_subsampling(image: Image.Image) -> str:
    if image.mode in ("L", "LA"):
        return "4:0:0"
    pixels = image.width * image.height
    if pixels <= _FULL_COLOUR_MAX_PIXELS and has_memory(_FULL_COLOUR_BYTES_PER_PIXEL * pixels):
        return "4:4:4"
    return "4:2:0"


def _libaom_settings(options: EncoderOptions) -> dict[str, str]:
    settings = {"color:deltaq-strength": str(_smooth_area_boost(options.quality))}
    if options.is_quick:
        # By default, libaom keeps faint noise. Without it, a soft photo has up to 15 % fewer bytes, and a detailed one
        # looks alike.
        settings["color:sharpness"] = "0"
    return settings


def _smooth_area_boost(quality: int) -> int:
    """Returns how much finer libaom codes smooth areas, in percent of its default.

    At middle qualities, the default makes a soft photo 1.4 times as large as the WebP that `format:auto` would send
    instead. A lower quality would blur detailed photos too, which are smaller than their WebP already.
    """
    share = (quality - _HALF_BOOST_QUALITY) / (_FULL_BOOST_QUALITY - _HALF_BOOST_QUALITY)
    return round(50 + 50 * min(max(share, 0), 1))

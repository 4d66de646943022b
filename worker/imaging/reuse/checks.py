"""Checks that several formats need before their compressed pixels may be reused."""

from PIL import Image, ImageChops, ImageFilter

from common.domain.processings.processing import Processing
from common.errors import UnsupportedMedia
from common.formats import Limits, Size
from common.formats.check_upload import read_header
from worker.imaging.decoding import frames_of
from worker.imaging.decoding.damage import Damaged

SPARE_BYTES = 16
"""Encoders end a stream with a few bytes that no decoder needs.

A stream that decodes without this many holds something else.
"""
# Lossy coding smears visible colours this many pixels into a transparent area, and makes a plain one vary by this many
# levels.
_SMEARED_PIXELS = 3
_NOISE_LEVELS = 24


class NotReusable(Exception):
    """The original's data must not be reused."""


def require(condition: object) -> None:
    """Checks that the condition is true, and raises NotReusable if not."""
    if not condition:
        raise NotReusable


def has_invisible_colours(image: Image.Image, *, is_lossy: bool) -> bool:
    """Returns whether the fully transparent pixels have more than one colour."""
    if image.mode not in ("LA", "RGBA"):
        return False
    visible = image.getchannel("A").point([0] + [255] * 255)
    if is_lossy:
        visible = visible.filter(ImageFilter.BoxBlur(_SMEARED_PIXELS))
    counts = image.histogram(visible.point([255] + [0] * 255))
    bands = ([level for level in range(256) if counts[at + level]] for at in range(0, len(counts), 256))
    return any(levels and levels[-1] - levels[0] > (_NOISE_LEVELS if is_lossy else 0) for levels in bands)


def decoded(content: bytes, size: Size) -> Image.Image | None:
    """Returns the picture in a file, or None if it is damaged.

    `size` is the largest that it may have.
    """
    pixels = size[0] * size[1]
    try:
        return next(
            frames_of(content, read_header(content, Limits(pixels=pixels, total_pixels=pixels)), Processing())
        ).image
    except Damaged, UnsupportedMedia:
        return None


def shows(content: bytes, image: Image.Image) -> bool:
    """Returns whether the file decodes to exactly this picture."""
    found = decoded(content, image.size)
    if found is None or found.size != image.size:
        return False
    if found.mode != image.mode:
        found, image = found.convert("RGBA"), image.convert("RGBA")
    return not any(
        any(counts[1:]) for counts in map(Image.Image.histogram, ImageChops.difference(found, image).split())
    )

"""Generates JPEGs that cost about as much as cameras' photos.

`bench pipeline --photos FOLDER` compares them with real ones.
"""

import numpy as np
from PIL import Image
from PIL.ExifTags import IFD, Base

from common.formats.exif import PREFIX
from tests.support.files.pictures import jpeg, photo, with_exif
from worker.imaging.decoding.icc_profiles import display_p3

_SIZE = 4080, 3072
_HELD_UPRIGHT = 6


def phone_photo() -> bytes:
    """Has about 3 MB, is in Display P3, must be turned, and has a date that its first job records."""
    exif = Image.Exif()
    exif[Base.Orientation] = _HELD_UPRIGHT
    exif.get_ifd(IFD.Exif)[Base.DateTimeOriginal] = "2024:05:01 14:03:22"
    return with_exif(phone_photo_without_exif(), exif.tobytes().removeprefix(PREFIX))


def phone_photo_without_exif() -> bytes:
    return jpeg(_grainy(3.7), quality=92, optimize=True, icc_profile=display_p3())


def progressive_photo() -> bytes:
    """Has about 1.3 MB, and libjpeg's usual scans and quality."""
    return jpeg(_grainy(5.6), quality=75, progressive=True)


def _grainy(levels: float) -> Image.Image:
    """Adds a sensor's noise, which takes most of a real photo's bytes.

    `levels` is its standard deviation.
    """
    noise = np.random.default_rng(1).standard_normal((_SIZE[1], _SIZE[0], 1), np.float32)
    return Image.fromarray((np.asarray(photo(*_SIZE)) + levels * noise).clip(0, 255).astype(np.uint8))

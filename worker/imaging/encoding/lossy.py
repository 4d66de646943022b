"""Encodes still pictures as JPEG, WebP and AVIF."""

import io

import pillow_avif  # type: ignore[import-untyped] # noqa: F401 - writes AVIF, which only some builds of Pillow do themselves
from PIL import Image

from common.domain.processing import Effort
from worker.imaging.decoding.picture import check_memory

# libaom's fastest for still pictures. With 6, the plugin's choice, files are 4 % smaller and take twenty times as long.
_AVIF_SPEED = 9
# With less memory than this, libaom crashes. It takes about 30 bytes a pixel, and fails properly if it has nearly as much.
_AVIF_BYTES_PER_PIXEL = 24


def write_jpeg(output: io.BytesIO, image: Image.Image, quality: int, effort: Effort) -> None:
    image.save(output, "JPEG", quality=quality, progressive=effort is Effort.HIGH)


def write_webp(output: io.BytesIO, image: Image.Image, quality: int, effort: Effort) -> None:
    image.save(output, "WEBP", quality=quality, method=6 if effort is Effort.HIGH else 2)


def write_avif(output: io.BytesIO, image: Image.Image, quality: int, effort: Effort, **metadata: bytes) -> None:
    check_memory(_AVIF_BYTES_PER_PIXEL * image.width * image.height)
    # One thread, as the other cores have pictures of their own, and each thread's stack counts against the memory limit.
    image.save(output, "AVIF", quality=quality, speed=6 if effort is Effort.HIGH else _AVIF_SPEED, max_threads=1, **metadata)

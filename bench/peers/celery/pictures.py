"""The work that the Celery systems do on a picture.

Pillow decodes no more than the result needs.
"""

import io
import os
from collections.abc import Callable
from functools import lru_cache

from minio import Minio
from PIL import ExifTags, Image, ImageCms, ImageOps

store = Minio(
    os.environ["MINIO_ENDPOINT"], os.environ["MINIO_ACCESS_KEY"], os.environ["MINIO_SECRET_KEY"], secure=False
)
RAW = os.environ["RAW_BUCKET"]
PROCESSED = os.environ["PROCESSED_BUCKET"]


def as_stored(image: Image.Image) -> Image.Image:
    """Ignores the orientation and the profile."""
    size = 800, round(image.height * 800 / image.width)
    image.draft("L", size)
    return image.convert("L").resize(size, Image.Resampling.LANCZOS)


def as_shown(image: Image.Image) -> Image.Image:
    """Converts the profile and turns the picture after resizing it, when it has the fewest pixels."""
    is_sideways = image.getexif().get(ExifTags.Base.Orientation) in (5, 6, 7, 8)
    scale = 800 / (image.height if is_sideways else image.width)
    size = round(image.width * scale), round(image.height * scale)
    transform = to_srgb(image.info.get("icc_profile")) if image.mode == "RGB" else None
    _, box = image.draft("RGB" if transform else "L", size)
    small = image.resize(size, Image.Resampling.LANCZOS, box)
    if transform:
        transform.apply_in_place(small)
    gray = small if small.mode == "L" else small.convert("L")
    ImageOps.exif_transpose(gray, in_place=True)
    return gray


@lru_cache(8)
def to_srgb(profile: bytes | None) -> ImageCms.ImageCmsTransform | None:
    if not profile or "sRGB" in ImageCms.getProfileDescription(io.BytesIO(profile)):
        return None
    return ImageCms.buildTransform(io.BytesIO(profile), ImageCms.createProfile("sRGB"), "RGB", "RGB")


def render(key: str, process: Callable[[Image.Image], Image.Image] = as_stored) -> None:
    response = store.get_object(RAW, key)
    try:
        content = response.read()
    finally:
        response.close()
        response.release_conn()
    result = io.BytesIO()
    with Image.open(io.BytesIO(content)) as image:
        process(image).save(result, "JPEG", quality=85)
    length = result.tell()
    result.seek(0)
    store.put_object(PROCESSED, key, result, length, content_type="image/jpeg")

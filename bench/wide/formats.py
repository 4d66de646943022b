"""The cases of file formats: a generated file is uploaded, and becomes a JPEG. An item is a megapixel."""

import io
from collections.abc import Callable
from functools import cache, partial
from math import sqrt
from typing import Any

import av
import pillow_heif
import rawpy
from PIL import Image

from bench.wide.baselines import shrink
from bench.wide.case import Case, Work
from bench.wide.site import Site
from tests.support.files.pictures import photo
from tests.support.files.raw_files import dng
from tests.support.files.video_files import video

WIDTH = 800
# Of the file that makes the service load a format's libraries.
_WARM_UP_MEGAPIXELS = 0.05
_VIDEO_FRAMES = 3

Encode = Callable[[Image.Image], bytes]
Decode = Callable[[io.BytesIO], Image.Image]


def _saved(picture: Image.Image, kind: str, **options: Any) -> bytes:
    file = io.BytesIO()
    picture.save(file, kind, **options)
    return file.getvalue()


def _heic(picture: Image.Image) -> bytes:
    file = io.BytesIO()
    pillow_heif.from_pillow(picture).save(file, quality=40, enc_params={"preset": "ultrafast"})
    return file.getvalue()


def _fax(picture: Image.Image) -> bytes:
    return _saved(picture.convert("1"), "TIFF", compression="group4")


def _video(picture: Image.Image) -> bytes:
    return video(size=picture.size, frames=_VIDEO_FRAMES * [picture], codec_options={"preset": "ultrafast"})


def _raw(picture: Image.Image) -> bytes:
    return dng(picture.size, scene=picture)


def _raw_with_jpeg(picture: Image.Image) -> bytes:
    return dng(picture.size, scene=picture, camera_preview=picture)


def _open_heic(file: io.BytesIO) -> Image.Image:
    return pillow_heif.open_heif(file).to_pillow()


def _open_video(file: io.BytesIO) -> Image.Image:
    with av.open(file, "r") as container:
        *_, last = container.decode(video=0)  # the poster of a video of less than a second
        return Image.fromarray(last.to_ndarray(format="rgb24"))


def _open_raw(file: io.BytesIO) -> Image.Image:
    with rawpy.imread(file) as raw:
        return Image.fromarray(raw.postprocess(half_size=raw.sizes.width >= 2 * WIDTH))


def _open_camera_preview(file: io.BytesIO) -> Image.Image:
    with rawpy.imread(file) as raw:
        return Image.open(io.BytesIO(bytes(raw.extract_thumb().data)))


@cache
def _file(encode: Encode, megapixels: float) -> bytes:
    unit = 2 * round(sqrt(megapixels * 1e6 / 12) / 2)
    return encode(photo(4 * unit, 3 * unit))


def _convert(site: Site, file: bytes) -> None:
    site.client.wait(site.client.upload_direct(file, processing=f"resize:{WIDTH}|format:jpeg")["id"])


def _case(name: str, encode: Encode, decode: Decode = Image.open) -> Case:
    def plan(site: Site, megapixels: int) -> Work:
        _convert(site, _file(encode, _WARM_UP_MEGAPIXELS))
        return partial(_convert, site, _file(encode, megapixels))

    def baseline(_: Site, megapixels: int) -> Work:
        file = _file(encode, megapixels)
        return lambda: shrink(decode(io.BytesIO(file)), WIDTH)

    return Case(f"format {name}", plan, 1, "megapixel", baseline)


CASES = (
    _case("jpeg", partial(_saved, kind="JPEG", quality=90)),
    _case("png", partial(_saved, kind="PNG", compress_level=1)),
    _case("webp", partial(_saved, kind="WEBP", method=0)),
    _case("avif", partial(_saved, kind="AVIF", speed=10)),
    _case("heic", _heic, _open_heic),
    _case("halftone fax", _fax),
    _case("video", _video, _open_video),
    _case("raw", _raw, _open_raw),
    _case("raw with a JPEG", _raw_with_jpeg, _open_camera_preview),
)

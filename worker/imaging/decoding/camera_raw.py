"""Decodes a camera's raw file with rawpy (LibRaw).

It takes the camera preview if that is large enough, else the sensor's data.

The library is an extra, so only `load` and the functions import it. Source: LibRaw's "Data structures" (`flip`,
`pixel_aspect`). A DNG's default crop is ignored, so edges that other programs hide may show.
"""

import io
import os
from bisect import bisect_left
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from importlib import import_module
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import NDArray
from PIL import Image, ImageOps

from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import Processing
from common.domain.processings.reduced_decoding import reduced_size
from common.domain.steps import Resize
from common.errors import PictureRefused, UnsupportedMedia
from common.formats import Format, Limits, Size
from common.formats.header import FileBytes, upright
from common.formats.jpeg import read_jpeg
from worker.imaging.decoding import damage_is_refused
from worker.imaging.decoding.jpeg import decode_jpeg
from worker.imaging.decoding.picture import Taken, reduction_before, turned_upright
from worker.imaging.decoding.raw_gain_maps import apply_gain_maps
from worker.imaging.decoding.srgb import srgb_levels

if TYPE_CHECKING:
    from rawpy import RawPy

# EXIF's orientation for each `flip`.
_ORIENTATIONS = {0: 1, 1: 2, 2: 4, 3: 3, 4: 5, 5: 8, 6: 6, 7: 7}
# The exponent and the slope near black. LibRaw's default is BT.709's curve, which looks too dark as sRGB.
_SRGB_CURVE = (2.4, 12.92)
# The factors by which the light may be multiplied: from two stops darker to eight brighter.
_EXPOSURES = [2 ** (step / 32) for step in range(-2 * 32, 8 * 32 + 1)]
_SAMPLE_SIDE = 128
_UNKNOWN = (
    "The raw file is damaged, or its camera or compression isn't supported. "
    "Send the whole file, or export it as a JPEG."
)


@dataclass(frozen=True, slots=True)
class _Source:
    """The camera preview or the sensor's data.

    `size` is the whole picture's before it is turned. `decode` takes an orientation and the resize that follows, and
    returns the upright picture, which may be smaller.
    """

    size: Size
    orientation: int
    decode: Callable[[int, Resize | None], Image.Image]


def load() -> None:
    """Imports rawpy.

    Does nothing without the extra.
    """
    os.environ["OMP_NUM_THREADS"] = "1"  # OpenMP reads it once, when it is loaded
    with suppress(ImportError):
        import_module("rawpy")


def measure(data: bytes, limits: Limits) -> tuple[Size, float | None]:
    """Returns the upright size, and no duration.

    Doesn't read the sensor's data. Raises PictureRefused.
    """
    with _open_source(data, limits) as source:
        return upright(source.size, source.orientation), None


def picture(data: bytes, limits: Limits, second: float | None = None, resize: Resize | None = None) -> Taken:
    """Returns the upright picture in sRGB, without metadata.

    Ignores `second`. Raises PictureRefused.
    """
    with _open_source(data, limits) as source:
        return Taken(upright(source.size, source.orientation), source.decode(source.orientation, resize))


@contextmanager
def _open_source(data: bytes, limits: Limits) -> Iterator[_Source]:
    load()
    import rawpy

    try:
        with damage_is_refused(), rawpy.RawPy() as raw:
            raw.open_buffer(io.BytesIO(data))  # `imread` would import a module
            preview = _camera_preview(raw, limits)
            source = _sensor(raw, data, preview, limits)
            if preview and 2 * max(preview.size) >= max(source.size):
                source = _oriented(preview, source)
            _check_size(source.size, limits)
            yield source
    except rawpy.LibRawUnsufficientMemoryError as error:
        raise MemoryError from error
    except rawpy.LibRawTooBigError as error:
        raise PictureRefused(
            FailureCode.LIMIT_EXCEEDED, "The raw file has too many pixels. Export a smaller JPEG."
        ) from error
    except (rawpy.LibRawError, OSError) as error:
        raise PictureRefused(FailureCode.CORRUPT_IMAGE, _UNKNOWN) from error


def _check_size(size: Size, limits: Limits) -> None:
    if size[0] * size[1] > limits.pixels:
        detail = (
            f"The raw file has {size[0]} × {size[1]} pixels; {limits.pixels} in all are allowed. Export a smaller JPEG."
        )
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail)


def _sensor(raw: RawPy, data: bytes, preview: _Source | None, limits: Limits) -> _Source:
    width, height = raw.sizes.width, raw.sizes.height
    aspect = raw.sizes.pixel_aspect
    size = (width, int(height / aspect + 0.5)) if 0 < aspect < 1 else (int(width * max(1, aspect) + 0.5), height)

    def decode(orientation: int, resize: Resize | None) -> Image.Image:
        level = _camera_preview_level(preview, size) if preview else None
        apply_gain_maps(raw, data, limits)
        is_halved = aspect == 1 and reduction_before(resize, upright(size, orientation)) > 1
        image = _develop(raw, size, _exposure_for(raw, level) if level else None, is_halved=is_halved)
        return turned_upright(image, orientation)

    return _Source(size, _ORIENTATIONS.get(raw.sizes.flip, 1), decode)


def _camera_preview_level(preview: _Source, size: Size) -> float | None:
    """Returns the mean level of the camera preview, or None if it is damaged or blank."""
    with suppress(PictureRefused), damage_is_refused():
        image = preview.decode(1, None)
        # Cutting it to the sensor's shape removes a thumbnail's black bars.
        shape = _SAMPLE_SIDE, max(1, _SAMPLE_SIDE * min(size) // max(size))
        level = _mean_level(ImageOps.fit(image, shape if image.width >= image.height else shape[::-1]))
        return level if 2 < level < 253 else None
    return None


def _mean_level(image: Image.Image) -> float:
    return float(np.mean(np.asarray(image.convert("L"))))


def _exposure_for(raw: RawPy, level: float) -> float:
    """Returns the factor for the light that gives the developed picture this mean level."""
    draft = raw.postprocess(
        use_camera_wb=True, half_size=True, no_auto_bright=True, gamma=(1, 1), output_bps=16, user_flip=0
    )
    step = max(1, max(draft.shape) // _SAMPLE_SIDE)

    def level_at(exposure: float) -> float:
        light = np.minimum(draft[::step, ::step] * (exposure / 65535), 1)
        return _mean_level(_from_array(srgb_levels(light)))

    return _EXPOSURES[bisect_left(_EXPOSURES, level, hi=len(_EXPOSURES) - 1, key=level_at)]


def _develop(raw: RawPy, size: Size, exposure: float | None, *, is_halved: bool) -> Image.Image:
    """Develops the sensor's data.

    Without an `exposure`, LibRaw brightens them, because cameras expose raw data dark.
    If `is_halved`, four of the sensor's cells become one pixel, which needs no interpolation.
    """
    import rawpy

    pixels = raw.postprocess(
        use_camera_wb=True,
        gamma=_SRGB_CURVE,
        user_flip=0,
        half_size=is_halved,
        demosaic_algorithm=rawpy.DemosaicAlgorithm.PPG,
        no_auto_bright=exposure is not None,
        bright=exposure or 1.0,
    )
    raw.close()  # frees 10 bytes a pixel before Pillow takes 4
    image = _from_array(pixels)
    if is_halved and image.size != size:  # LibRaw halves only a mosaic
        size = reduced_size(size, 2)
    # LibRaw turns a diagonal sensor's picture by 45°, and doesn't tell the resulting size in advance.
    return image if image.size == size else ImageOps.pad(image, size)


def _from_array(pixels: NDArray[Any]) -> Image.Image:
    image = Image.fromarray(pixels[..., 0] if pixels.shape[2] == 1 else pixels)
    return image if image.mode == "RGB" else image.convert("RGB")


def _camera_preview(raw: RawPy, limits: Limits) -> _Source | None:
    """Returns the camera preview, if it is readable."""
    import rawpy

    try:
        content = raw.extract_thumb().data
        return _camera_preview_jpeg(content, limits) if isinstance(content, bytes) else _camera_preview_bitmap(content)
    except rawpy.LibRawNonFatalError, NotImplementedError, UnsupportedMedia:
        return None


def _oriented(found: _Source, sensor: _Source) -> _Source:
    # Most cameras store the picture as the sensor lies. If its shape is the other one, it was turned already.
    if sensor.orientation >= 5 and (found.size[0] - found.size[1]) * (sensor.size[0] - sensor.size[1]) < 0:
        return replace(found, orientation=1)
    return found if sensor.orientation == 1 else replace(found, orientation=sensor.orientation)


def _camera_preview_jpeg(data: bytes, limits: Limits) -> _Source:
    header = read_jpeg(FileBytes(Format.JPEG, data, limits))

    def decode(orientation: int, resize: Resize | None) -> Image.Image:
        processing = Processing(steps=(resize,) if resize else ())
        image = next(decode_jpeg(data, replace(header, orientation=orientation), processing)).image
        return image if image.mode == "RGB" else image.convert("RGB")

    return _Source(header.size, header.orientation, decode)


def _camera_preview_bitmap(pixels: NDArray[Any]) -> _Source:
    size = pixels.shape[1], pixels.shape[0]
    return _Source(size, 1, lambda orientation, _: turned_upright(_from_array(pixels), orientation))

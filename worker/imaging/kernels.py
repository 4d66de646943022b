"""Runs pillow-simd's vector code on stock Pillow's pictures.

Where pillow-simd is missing, stock Pillow does the work.

Only pillow-simd's C core is installed (see scripts/lib/install_simd_kernels.py), and it never sees a file. The two
share pixels through Arrow's C interface, without a copy. So a result may be read-only: Pillow copies it before it draws
on it.
"""

from dataclasses import dataclass
from importlib import import_module
from typing import Any

from PIL import Image, ImageFilter, _imaging

from common.domain.processings import cost
from common.formats import Size

Box = tuple[float, float, float, float]
# pillow-simd miscounts its weights for a side of very many millions of pixels (CVE-2026-142585).
_MAX_SIDE = 1 << 20
# Arrow needs a picture in one block of memory. pillow-simd adds a picture's height to the number of rows that fit into
# a block, and that sum must stay within a C int.
_BLOCK_BYTES = (1 << 31) - 2 * _MAX_SIDE
# pillow-simd's mean of a block with more pixels is wrong.
_MAX_REDUCED_PIXELS = 1 << 16
# The conversions that pillow-simd has vector code for. In the mode RGBa, colours are multiplied by their alpha.
_FAST_CONVERSIONS = {("RGBA", "RGBa"), ("RGBa", "RGBA"), ("RGBA", "LA")}

HAS_SIMD = cost.HAS_SIMD
if HAS_SIMD:
    _core: Any = import_module("pillow_simd._imaging")
    _core.set_block_size(_BLOCK_BYTES)
    _imaging.set_block_size(_BLOCK_BYTES)


def resized(image: Image.Image, size: Size, part: Box, how: Image.Resampling = Image.Resampling.LANCZOS) -> Image.Image:
    """Resizes a part of a picture.

    Its colours must be multiplied by their alpha already, or be opaque.
    """
    if not _fits_kernels(image.size) or not _fits_kernels(size):
        return image.resize(size, how, part)
    return _from_kernels(_to_kernels(image).resize(size, how, part))


def reduced(image: Image.Image, block: Size) -> Image.Image:
    """Returns the mean of each block.

    The colours must be multiplied by their alpha already, or be opaque.
    """
    if not _fits_kernels(image.size) or block[0] * block[1] > _MAX_REDUCED_PIXELS:
        return image.reduce(block)
    return _from_kernels(_to_kernels(image).reduce(block, (0, 0, *image.size)))


def converted(image: Image.Image, mode: str) -> Image.Image:
    """Returns a copy in the mode."""
    if not _fits_kernels(image.size) or (image.mode, mode) not in _FAST_CONVERSIONS:
        return image.convert(mode)
    return _from_kernels(_to_kernels(image).convert(mode))


def blurred(image: Image.Image, sigma: float) -> Image.Image:
    """Applies a Gaussian blur to each channel."""
    # pillow-simd would mix in the memory on both sides of a single pixel.
    if not _fits_kernels(image.size) or 1 in image.size:
        return image.filter(ImageFilter.GaussianBlur(sigma))
    return _from_kernels(_to_kernels(image).gaussian_blur((sigma, sigma)))


def looked_up(image: Image.Image, grid: ImageFilter.Color3DLUT) -> Image.Image:
    """Converts each colour by interpolating in the grid."""
    if not _fits_kernels(image.size):
        return image.filter(grid)
    pixels = _to_kernels(image)
    return _from_kernels(
        pixels.color_lut_3d(image.mode, Image.Resampling.BILINEAR, grid.channels, grid.size, grid.table)
    )


def composited(below: Image.Image, above: Image.Image) -> Image.Image:
    """Lays one RGBA picture over another of the same size."""
    if not _fits_kernels(below.size):
        return Image.alpha_composite(below, above)
    return _from_kernels(_core.alpha_composite(_to_kernels(below), _to_kernels(above)))


def _fits_kernels(size: Size) -> bool:
    return HAS_SIMD and min(size) > 0 and max(size) <= _MAX_SIDE


def _to_kernels(image: Image.Image) -> Any:
    """Returns a picture of pillow-simd's that has the same memory, if it can."""
    try:
        capsules = image.__arrow_c_array__()
    except ValueError:  # there are gaps between its rows
        capsules = _capsules_of(image.copy().im)
    return _core.new_arrow(image.mode, image.size, *capsules)


def _from_kernels(pixels: Any) -> Image.Image:
    return Image.fromarrow(_Exported(_capsules_of(pixels)), pixels.mode, pixels.size)


def _capsules_of(pixels: Any) -> tuple[Any, Any]:
    """Exports a new picture of either C core."""
    try:
        return pixels.__arrow_c_schema__(), pixels.__arrow_c_array__()
    except ValueError:  # short of memory, the core took many small blocks
        raise MemoryError from None


@dataclass(frozen=True, slots=True)
class _Exported:
    """What `Image.fromarrow` asks of its argument."""

    capsules: tuple[Any, Any]

    def __arrow_c_array__(self, requested_schema: object = None) -> tuple[Any, Any]:
        return self.capsules

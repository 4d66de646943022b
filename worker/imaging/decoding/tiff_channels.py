"""Takes the colours and the transparency from a TIFF's channels.

This is for a TIFF with more than four channels, a gray one with more than one, or a deep one.

Pillow has no mode for most such pixels. So libtiff only decompresses them, as a gray picture with a pixel for each
byte.
Source: TIFF 6.0, sections 14 (differences) and 18 (alpha).
"""

from typing import Any

import numpy as np
from PIL import Image, ImageChops

from common.formats import tiff
from common.formats.tiff import TiffHeader
from worker.imaging.decoding.colour import Profile, to_target
from worker.imaging.decoding.deep import from_deep

_BYTES_AT_ONCE = 1 << 20
# libtiff ignores the predictor of other compressions.
_PREDICTED = (tiff.LZW, tiff.DEFLATE, tiff.OLD_DEFLATE)


def fields_as_gray(header: TiffHeader) -> dict[int, tuple[int, ...]]:
    """Returns the fields that make each byte a gray pixel.

    Empty fields are to be left out.
    """
    return dict.fromkeys((tiff.SAMPLES, tiff.SAMPLE_FORMAT, tiff.EXTRA_SAMPLES, tiff.PREDICTOR), ()) | {
        tiff.PHOTOMETRIC: (tiff.BLACK_IS_ZERO,),
        tiff.BITS: (8,),
        tiff.WIDTH: (header.row_bytes // header.piece[0] * header.grid[0],),
        tiff.TILE_WIDTH: (header.row_bytes,) if header.is_tiled else (),
    }


def from_gray(gray: Image.Image, header: TiffHeader, profile: Profile | None, *, is_deep: bool) -> Image.Image:
    """Returns the picture as L or RGB, or as LA or RGBA with its first alpha channel.

    Closes `gray`, to free its memory.
    """
    photometric = header.directory.number(tiff.PHOTOMETRIC, tiff.WHITE_IS_ZERO)
    mode = {tiff.CMYK: "CMYK", tiff.RGB: "RGB"}.get(photometric, "L")
    extra = header.directory.number(tiff.SAMPLES, 1) - len(mode)
    kinds = (header.directory.numbers(tiff.EXTRA_SAMPLES, extra) or (tiff.ALPHA,)) if extra else ()
    alpha_at, alpha_kind = next(((at, kind) for at, kind in enumerate(kinds, len(mode)) if kind), (0, None))
    colours = Image.new(mode, header.grid)
    alpha = Image.new("L", header.grid)
    rows = max(1, _BYTES_AT_ONCE // gray.width)
    for top in range(0, gray.height, rows):
        samples = _samples(gray.crop((0, top, gray.width, min(top + rows, gray.height))), header)
        full = np.iinfo(samples.dtype).max
        scale = samples[..., alpha_at, None].clip(min=1) if alpha_kind == tiff.PREMULTIPLIED_ALPHA else full
        if is_deep and profile:
            straight = (samples[..., : len(mode)] * (np.float32(full) / scale)).clip(max=full)
            colours.paste(from_deep(straight.astype(np.uint16), profile), (0, top))
        else:
            colours.paste(_eight_bit(mode, samples[..., : len(mode)], scale), (0, top))
        alpha.paste(_eight_bit("L", samples[..., alpha_at], full), (0, top))
    gray.close()
    image = to_target(
        ImageChops.invert(colours) if photometric == tiff.WHITE_IS_ZERO else colours, None if is_deep else profile
    )
    if alpha_kind:
        image.putalpha(alpha)
    return image


def _samples(gray: Image.Image, header: TiffHeader) -> Any:
    """Returns an array of rows, columns and channels."""
    directory = header.directory
    width = header.grid[0]
    kind = f"u{directory.number(tiff.BITS) // 8}"
    samples = np.frombuffer(gray.tobytes(), directory.order + kind).astype(kind).reshape(gray.height, width, -1)
    if header.compression in _PREDICTED and directory.number(tiff.PREDICTOR, tiff.NO_PREDICTOR) == tiff.DIFFERENCES:
        for piece in np.split(samples, range(header.piece[0], width, header.piece[0]), axis=1):
            piece[:] = piece.cumsum(axis=1, dtype=kind)
    return samples


def _eight_bit(mode: str, samples: Any, full: Any) -> Image.Image:
    """Scales the samples so that `full` becomes 255."""
    levels = (samples * (np.float32(255) / full) + 0.5).clip(max=255).astype(np.uint8)
    return Image.frombytes(mode, samples.shape[1::-1], levels.tobytes())

"""Applies a DNG's gain maps, with which phones and drones correct their lenses' dark and tinted corners.

LibRaw ignores them.

Source: Adobe's DNG specification 1.4, chapter 7 (opcode lists and `GainMap`).
"""

import struct
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, islice
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import NDArray

from common.errors import UnsupportedMedia
from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.tiff_directory import Directory

if TYPE_CHECKING:
    from rawpy import RawPy

_SUBFILE_TYPE = 254
_DNG_VERSION = 50706
_ACTIVE_AREA = 50829
_BEFORE_DEMOSAIC = 51009
_AFTER_DEMOSAIC = 51022
_GAIN_MAP = 9
_OPCODE = struct.Struct(">I8xI")
_MAP = struct.Struct(">10I4dI")
# For each list. A phone writes four maps, with a few dozen points a side.
_MAX_BYTES = 8 << 20
_MAX_OPCODES = 64
_MAX_MAPS = 8
_MAX_POINTS = 1024
_MAX_GAIN = 256
_STRIP_ROWS = 64


@dataclass(frozen=True, slots=True)
class _GainMap:
    """A grid of factors that correct a part of the sensor's data.

    `gains` are by row, column and plane.

    `origin` and `spacing` are fractions of the picture's height and width.
    """

    rows: slice
    columns: slice
    planes: range
    spacing: list[float]
    origin: list[float]
    gains: NDArray[Any]


def apply_gain_maps(raw: RawPy, data: bytes, limits: Limits) -> None:
    """Corrects the sensor's data in place.

    Ignores a list of opcodes that is damaged or too large.
    """
    with suppress(UnsupportedMedia, StopIteration):
        first = Directory(FileBytes(Format.RAW, data, limits))
        if _DNG_VERSION not in first:
            return
        sensor = next(each for each in chain([first], first.others()) if not each.number(_SUBFILE_TYPE, 0))
        edges = sensor.numbers(_ACTIVE_AREA, 4)
        area = np.s_[edges[0] : edges[2], edges[1] : edges[3]] if len(edges) == 4 else np.s_[:, :]
        for tag in (_BEFORE_DEMOSAIC, _AFTER_DEMOSAIC):
            with suppress(struct.error, ValueError, NotImplementedError):  # the last for a mosaic that rawpy lacks
                for each in [*islice(_read_maps(sensor.content(tag, _MAX_BYTES)), _MAX_MAPS)]:
                    _apply(each, raw, area, planes_are_colours=tag == _AFTER_DEMOSAIC or raw.raw_image.ndim == 3)


def _read_maps(opcodes: bytes) -> Iterator[_GainMap]:
    """Yields the gain maps in a list of opcodes.

    Raises struct.error or ValueError.
    """
    at = 4
    for _ in range(min(int.from_bytes(opcodes[:4], "big"), _MAX_OPCODES)):
        kind, length = _OPCODE.unpack_from(opcodes, at)
        at += _OPCODE.size + length
        if kind != _GAIN_MAP:
            continue
        body = opcodes[at - length : at]
        top, left, bottom, right, plane, planes, down, across, rows, columns, *grid, depth = _MAP.unpack_from(body)
        if not (down and across and 0 < rows <= _MAX_POINTS and 0 < columns <= _MAX_POINTS and 0 < depth <= 4):
            raise ValueError("the map's size is out of range")
        gains = np.frombuffer(body, ">f4", offset=_MAP.size).reshape(rows, columns, depth)
        if not (np.isfinite(grid).all() and 0 < gains.min() <= gains.max() <= _MAX_GAIN):
            raise ValueError("the map's numbers are out of range")
        yield _GainMap(
            slice(top, bottom, down),
            slice(left, right, across),
            range(plane, plane + planes),
            grid[:2],
            grid[2:],
            gains,
        )


def _apply(gain_map: _GainMap, raw: RawPy, area: tuple[slice, slice], *, planes_are_colours: bool) -> None:
    whole = np.atleast_3d(raw.raw_image[area])
    part = (gain_map.rows, gain_map.columns)
    # LibRaw's colours are red, green, blue and the second green. A sensor without colours has 6.
    colours = raw.raw_colors[area][..., None] % 6 if raw.raw_image.ndim == 2 else np.arange(whole.shape[2])
    levels = whole[part]
    colours = np.broadcast_to(colours, whole.shape)[part]
    by_colour = np.ones((*gain_map.gains.shape[:2], 4), np.float32)
    for colour, plane in enumerate((0, 1, 2, 1) if planes_are_colours else (0, 0, 0, 0)):
        if plane in gain_map.planes:
            by_colour[..., colour] = gain_map.gains[..., min(plane, gain_map.gains.shape[2] - 1)]
    rows, columns = (
        ((np.arange(side)[pixels] + 0.5) / side - origin) / max(spacing, 1e-9)
        for side, pixels, origin, spacing in zip(whole.shape[:2], part, gain_map.origin, gain_map.spacing, strict=True)
    )
    blacks = np.array(raw.black_level_per_channel, np.float32)
    for top in range(0, len(rows), _STRIP_ROWS):
        strip = slice(top, top + _STRIP_ROWS)
        gains = _interpolate(_interpolate(by_colour, rows[strip]).swapaxes(0, 1), columns).swapaxes(0, 1)
        gains = np.take_along_axis(gains, colours[strip], 2)
        black = blacks[colours[strip]]
        levels[strip] = np.clip((levels[strip] - black) * gains + black + 0.5, 0, raw.white_level)


def _interpolate(points: NDArray[Any], positions: NDArray[Any]) -> Any:
    """Interpolates linearly along the first axis.

    Beyond the ends, their values continue.
    """
    share, before = np.modf(np.clip(positions, 0, len(points) - 1).astype(np.float32))
    low, high = (points.take(before.astype(int) + step, 0, mode="clip") for step in (0, 1))
    return low + (high - low) * share[:, None, None]

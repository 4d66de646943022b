"""Writes tiny raw files.

Source: Adobe's DNG specification 1.4, and TIFF 6.0.
"""

import io
import struct

import numpy as np
from PIL import Image

from tests.support.files.video_files import quarters

_BYTE = 1
_TEXT = 2
_SHORT = 3
_LONG = 4
_RATIO = 5
_SIGNED_RATIO = 10
_DIRECTORY = 13
_CODES = {_BYTE: "B", _SHORT: "H", _LONG: "I", _RATIO: "I", _SIGNED_RATIO: "i", _DIRECTORY: "I"}
# The sensor sees sRGB's primaries, and is half as sensitive to red as to green.
_XYZ_TO_SRGB = np.array([[3.2406, -1.5372, -0.4986], [-0.9689, 1.8758, 0.0415], [0.0557, -0.2040, 1.0570]])
_NEUTRAL = np.array([0.5, 1, 0.7])


def dng(
    size=(96, 64),
    *,
    scene=None,
    camera_preview=None,
    orientation=1,
    exposure=1.0,
    has_position=False,
    pixel_aspect=1,
    shading=1,
    black=0,
    opcodes=None,
) -> bytes:
    """Returns a DNG whose sensor saw `scene`, by default `quarters`.

    The sensor's data come last.

    `camera_preview` is the camera's own picture: a JPEG's bytes, or an image, which becomes one.
    `shading` multiplies the light, by row, column and colour. `opcodes`: lists of them by their tags.
    """
    scene = scene or quarters(size)
    file = bytearray(b"II*\0" + bytes(4))
    main = {
        271: (_TEXT, b"Example\0"),
        272: (_TEXT, b"Camera 1\0"),
        274: (_SHORT, [orientation]),
        50706: (_BYTE, [1, 4, 0, 0]),
        50721: (_SIGNED_RATIO, _ratios(_XYZ_TO_SRGB.flat)),
        50728: (_RATIO, _ratios(_NEUTRAL)),
        50778: (_SHORT, [21]),
    }
    if has_position:
        position = {
            1: (_TEXT, b"N\0"),
            2: (_RATIO, _ratios([48, 51, 30])),
            3: (_TEXT, b"E\0"),
            4: (_RATIO, _ratios([2, 17, 40])),
        }
        main[34853] = (_LONG, [_append_directory(file, position)])
    mosaic = _mosaic(scene, exposure * shading, black)
    lists = {tag: (_BYTE, struct.pack(">I", len(each)) + b"".join(each)) for tag, each in (opcodes or {}).items()}
    preview = _append_preview(file, camera_preview) if camera_preview else None
    mosaic_at = len(file) + 1024 + sum(len(content) for _, content in lists.values())  # behind the directories
    sensor = _layout(scene.size, [16], mosaic_at, len(mosaic)) | {
        254: (_LONG, [0]),
        259: (_SHORT, [1]),
        262: (_SHORT, [32803]),
        33421: (_SHORT, [2, 2]),
        33422: (_BYTE, [0, 1, 1, 2]),
        **lists,
        50714: (_LONG, [black]),
        50717: (_LONG, [65535]),
        50718: (_RATIO, _ratios([pixel_aspect, 1])),
    }
    first = main | (preview | {330: (_DIRECTORY, [_append_directory(file, sensor)])} if preview else sensor)
    struct.pack_into("<I", file, 4, _append_directory(file, first))
    return bytes(file.ljust(mosaic_at, b"\0")) + mosaic


def gain_map(gains, area=(0, 0, 64, 96), pitch=1):
    """Returns the opcode for gains by row, column and plane, which span the picture."""
    rows, columns, planes = gains.shape
    spacing = 1 / max(1, rows - 1), 1 / max(1, columns - 1)
    body = struct.pack(">10I4dI", *area, 0, planes, pitch, pitch, rows, columns, *spacing, 0, 0, planes)
    return struct.pack(">4I", 9, 0x01030000, 1, len(body) + 4 * gains.size) + body + gains.astype(">f4").tobytes()


def _mosaic(scene, exposure, black):
    levels = np.asarray(scene) / 255
    light = np.where(levels <= 0.04045, levels / 12.92, ((levels + 0.055) / 1.055) ** 2.4) * _NEUTRAL * exposure
    rows, columns = np.indices(light.shape[:2])
    return (light[rows, columns, rows % 2 + columns % 2] * (65535 - black) + black).astype("<u2").tobytes()


def _append_preview(file, camera_preview):
    if not isinstance(camera_preview, bytes):
        camera_preview.save(jpeg := io.BytesIO(), "JPEG", quality=95)
        camera_preview = jpeg.getvalue()
    tags = _layout(Image.open(io.BytesIO(camera_preview)).size, [8, 8, 8], len(file), len(camera_preview))
    file += camera_preview + bytes(len(camera_preview) % 2)
    return tags | {254: (_LONG, [1]), 259: (_SHORT, [7]), 262: (_SHORT, [6])}


def _layout(size, bits, at, length):
    numbers = {256: size[0], 257: size[1], 273: at, 278: size[1], 279: length}
    return {tag: (_LONG, [number]) for tag, number in numbers.items()} | {
        258: (_SHORT, bits),
        277: (_SHORT, [len(bits)]),
    }


def _ratios(numbers):
    return [part for number in numbers for part in (round(number * 10_000), 10_000)]


def _append_directory(file, tags):
    entries = b""
    for tag, (kind, values) in sorted(tags.items()):
        content = values if kind == _TEXT else struct.pack(f"<{len(values)}{_CODES[kind]}", *values)
        if len(content) > 4:
            at = len(file)
            file += content + bytes(len(content) % 2)
            content = struct.pack("<I", at)
        entries += struct.pack(
            "<HHI4s", tag, kind, len(values) // (2 if kind in (_RATIO, _SIGNED_RATIO) else 1), content
        )
    at = len(file)
    file += struct.pack("<H", len(tags)) + entries + bytes(4)
    return at

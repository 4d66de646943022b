"""Encodes animated AVIF."""

import io
import struct
from collections.abc import Iterator
from typing import Any

from PIL import Image
from pillow_avif import _avif  # type: ignore[import-untyped] # its plugin would need all frames at once

from common.domain.encoder_effort import Effort
from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.heif_boxes import Span
from common.formats.heif_tracks import inside
from worker.imaging.decoding.damage import check_memory
from worker.imaging.decoding.picture import Frame

_SPEEDS = {Effort.NORMAL: 9, Effort.HIGH: 7}
# libaom keeps several frames, and may crash if it lacks the memory. Transparency has an encoder of its own.
_BYTES_PER_PIXEL = 60
_MAX_MS = (1 << 31) - 1
_FOR_EVER = (1 << 64) - 1
# Where libavif's boxes have the duration of all rounds together. Source: ISO/IEC 14496-12, 8.2.2 and 8.3.2, version 1.
_DURATIONS = {(b"moov", b"mvhd"): 24, (b"moov", b"trak", b"tkhd"): 28}


def write_animated_avif(
    output: io.BytesIO, frames: Iterator[Frame], loops: int, quality: int, effort: Effort, **metadata: bytes
) -> None:
    """`metadata`: `exif`, `xmp` and `icc_profile`."""
    encoder: Any = None
    round_ms = 0
    for frame in frames:
        image = frame.image.convert("RGBA") if frame.image.mode == "LA" else frame.image
        encoder = encoder or _libavifs_encoder(image, quality, _SPEEDS[effort], **metadata)
        duration_ms = min(max(1, frame.duration_ms), _MAX_MS)
        encoder.add(image.tobytes(), duration_ms, *image.size, image.mode, False)
        round_ms += duration_ms
    content = encoder.finish()
    output.write(content)
    # The plugin has no option for loops.
    file = Span(FileBytes(Format.AVIF, content, Limits()), 0, len(content))
    for path, offset in _DURATIONS.items():
        for box in inside(file, *path):
            output.seek(box.at + offset)
            output.write(struct.pack(">Q", min(loops * round_ms, _FOR_EVER) or _FOR_EVER))
    # libavif notes the time of day, twice in each of these. The same picture must give the same bytes.
    for path in (*_DURATIONS, (b"moov", b"trak", b"mdia", b"mdhd")):
        for box in inside(file, *path):
            output.seek(box.at + 4)
            output.write(bytes(16))


def _libavifs_encoder(
    image: Image.Image, quality: int, speed: int, exif: bytes = b"", xmp: bytes = b"", icc_profile: bytes = b""
) -> Any:
    check_memory(_BYTES_PER_PIXEL * image.width * image.height * (3 if image.mode == "RGBA" else 1))
    # It takes its arguments by position only.
    arguments = {
        "subsampling": "4:0:0" if image.mode == "L" else "4:2:0",
        "qmin": -1,
        "qmax": -1,
        "quality": quality,
        "speed": speed,
        "max_threads": 1,
        "codec": "aom",
        "range": "full",
        "tile_rows": 0,
        "tile_cols": 0,
        "alpha_premultiplied": False,
        "autotiling": False,
        "icc_profile": icc_profile,
        "exif": exif,
        "orientation": 1,
        "xmp": xmp,
        "advanced": None,
    }
    return _avif.AvifEncoder(*image.size, *arguments.values())

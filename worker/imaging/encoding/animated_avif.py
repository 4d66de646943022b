"""Encodes animated AVIF."""

import io
import struct
from collections.abc import Iterator

from common.domain.processings.encoder_effort import Effort
from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.heif_boxes import Span
from common.formats.heif_tracks import inside
from worker.imaging.decoding.damage import check_memory
from worker.imaging.decoding.libavif import AnimationEncoder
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
    """Writes the frames to `output` as an animated AVIF.

    `metadata`: `exif`, `xmp` and `icc_profile`.
    """
    encoder = None
    round_ms = 0
    for frame in frames:
        image = frame.image.convert("RGBA") if frame.image.mode == "LA" else frame.image
        if encoder is None:
            check_memory(_BYTES_PER_PIXEL * image.width * image.height * (3 if image.mode == "RGBA" else 1))
            encoder = AnimationEncoder(image, quality, _SPEEDS[effort], **metadata)
        duration_ms = min(max(1, frame.duration_ms), _MAX_MS)
        encoder.add(image, duration_ms)
        round_ms += duration_ms
    if encoder is None:
        raise ValueError("an animation needs a frame")
    content = encoder.finish()
    output.write(content)
    # The encoder has no option for loops.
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

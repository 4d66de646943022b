"""Copies the units of an AV1 stream that make up one picture.

Source: AV1 Bitstream & Decoding Process Specification, 4.10.5 (lengths), 5.3 (units) and 5.5 (sequence header).
"""

from common.formats import Size
from worker.imaging.reuse.checks import require

_SEQUENCE_HEADER = 1
_FRAME_HEADER = 3
_TILE_GROUP = 4
_FRAME = 6
# Temporal delimiters, metadata and padding.
_DROPPED = (2, 5, 15)
_HAS_EXTENSION = 4
_HAS_LENGTH = 2
_MAX_UNITS = 64
_MAX_SEQUENCE_HEADER_BYTES = 24
_MAX_LENGTH_BYTES = 8

Unit = tuple[int, bytes]
"""Its type and its contents."""


def picture_units(stream: bytes, size: Size) -> list[Unit]:
    """Returns the sequence header and the frame.

    Raises NotReusable unless there is exactly one frame, and it has this size.
    """
    units: list[Unit] = []
    at = 0
    while at < len(stream):
        first = stream[at]
        at = at + 1
        require(len(units) < _MAX_UNITS and not first & _HAS_EXTENSION)  # an extension belongs to a picture in layers
        length, at = _length(stream, at) if first & _HAS_LENGTH else (len(stream) - at, at)
        units.append((first >> 3, stream[at : at + length]))
        at += length
    units = [unit for unit in units if unit[0] not in _DROPPED]
    kinds = [kind for kind, _ in units]
    require(at == len(stream) and kinds in ([_SEQUENCE_HEADER, _FRAME], [_SEQUENCE_HEADER, _FRAME_HEADER, _TILE_GROUP]))
    # libavif scales a frame of another size, which would hide its details.
    require(len(units[0][1]) <= _MAX_SEQUENCE_HEADER_BYTES and _frame_size(units[0][1]) == size)
    return units


def stream_of(units: list[Unit]) -> bytes:
    """Returns the units, each with its type and its length."""
    parts = []
    for kind, content in units:
        *low, high = (len(content) >> shift & 0x7F for shift in range(0, max(1, len(content).bit_length()), 7))
        parts += [bytes((kind << 3 | _HAS_LENGTH, *(0x80 | bits for bits in low), high)), content]
    return b"".join(parts)


def _length(stream: bytes, at: int) -> tuple[int, int]:
    """Returns a unit's length, which has seven bits in each byte, and where its contents begin."""
    length = 0
    for count, byte in enumerate(stream[at : at + _MAX_LENGTH_BYTES]):
        length |= (byte & 0x7F) << 7 * count
        if byte < 0x80:
            return length, at + count + 1
    raise ValueError("a length without an end")


def _frame_size(sequence_header: bytes) -> Size:
    bits = int.from_bytes(sequence_header)
    left = 8 * len(sequence_header)

    def take(count: int) -> int:
        nonlocal left
        left -= count
        return bits >> left & (1 << count) - 1

    is_reduced = take(5) & 1  # after the profile, and whether it is a still picture
    if is_reduced:
        take(5)  # the level
    else:
        has_timing = take(1)
        has_delays = take(1)
        more_operating_points = take(5)
        require(not has_timing and not more_operating_points)
        take(12)  # the layers
        if take(5) > 7:  # high levels have a tier
            take(1)
        if has_delays and take(1):
            take(4)
    width_bits = take(4) + 1
    height_bits = take(4) + 1
    return take(width_bits) + 1, take(height_bits) + 1

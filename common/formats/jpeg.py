"""Reads a JPEG up to the first scan.

If the file contains several pictures (MPO), the first one counts.

The header doesn't say how many bytes the pixels take. So the worker also checks the scans
(worker/imaging/decoding/jpeg_scans.py). Source: ITU-T T.81, annex B (markers and segments); EXIF 2.32, 4.7.2 (EXIF in
APP1); ICC.1:2022, annex B.4 (profiles in APP2); ITU-T T.871, 10.1 (JFIF); ITU-T T.872, 6.5.3 (Adobe's segment).
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from common.errors import TooLarge
from common.formats import Format, Size
from common.formats.exif import LONGEST_EXIF, PREFIX, orientation_in
from common.formats.header import Content, Extent, FileBytes, Header

SCAN = 0xDA
RESTART_INTERVAL = 0xDD
FRAMES = (0xC0, 0xC1, 0xC2)
"""Sequential and progressive pictures with Huffman coding."""
JFIF = b"\xff\xe0\0\x10JFIF\0\1\1\0\0\1\0\1\0\0"
"""The segment that says that a picture is gray or YCbCr, without a resolution or a thumbnail."""

_PROGRESSIVE = 0xC2
_APP0 = 0xE0
_APP1 = 0xE1
_APP2 = 0xE2
_APP14 = 0xEE
_RESTARTS = range(0xD0, 0xD8)
# libjpeg-turbo can decode arithmetic coding, but if data are missing, it makes up the rest and reports nothing.
_UNSUPPORTED = (
    dict.fromkeys((0xC9, 0xCA), "arithmetic coding")
    | dict.fromkeys((0xC3, 0xCB, 0xF7), "lossless coding")
    | dict.fromkeys((0xC5, 0xC6, 0xC7, 0xCD, 0xCE, 0xCF, 0xDE, 0xDF), "hierarchical coding")
)
# What may come before the first scan: the frame, tables, the number of lines, the restart interval, application data
# and comments.
_SEGMENTS = frozenset((*FRAMES, 0xC4, 0xCC, 0xDB, 0xDC, RESTART_INTERVAL, *range(0xE0, 0xF0), 0xFE))
_MARKER = re.compile(rb"\xff[\x01-\xfe]")
# In bytes. A search copies them, and no other thread can run meanwhile. Most markers are near.
_SEARCHED_FIRST = 1024
_SEARCHED_AT_ONCE = 65_536
_PROFILE = b"ICC_PROFILE\0"
_MAX_PROFILE_PIECES = 255
# Cameras write some dozen segments, and a large profile adds 255.
_STEPS_A_SEGMENT = 20
_INSTEAD = "a baseline or progressive JPEG with Huffman coding and 8 bits a sample"


@dataclass(frozen=True, slots=True, kw_only=True)
class JpegHeader(Header):
    """What a JPEG file says about its picture.

    `samplings`: for the number of each component, how finely it is sampled, across and down. `scans_at`: where the
    first scan's marker is. `restart_interval`: how many units of a scan lie between two restarts;
    0 if there are none.
    `height_at`: where the two bytes of the height are. `table_numbers`: each component's quantization table.
    `is_large`: it has more pixels than the limit, so it may only be decoded at a reduced size.
    """

    samplings: dict[int, Size]
    table_numbers: bytes
    is_progressive: bool
    scans_at: int
    height_at: int
    restart_interval: int
    exif: bytes
    profile_pieces: tuple[Extent, ...]
    is_large: bool


@dataclass(slots=True)
class _Frame:
    """What the frame segment says. `JpegHeader` explains the fields."""

    size: Size
    samplings: dict[int, Size]
    table_numbers: bytes
    is_progressive: bool
    height_at: int


def read_jpeg(data: FileBytes) -> JpegHeader:
    """Reads the segments before the first scan.

    Raises UnsupportedMedia or TooLarge.
    """
    frame: _Frame | None = None
    restart_interval = 0
    exif = b""
    profile_pieces: list[Extent] = []

    # A segment is a marker, a length and the contents. `at` points to the length, which counts its own two bytes.
    marker, at = _next_segment(data, 2)
    while marker != SCAN:
        length = _segment_length(data, marker, at)

        if marker in FRAMES:
            if frame:
                raise data.damaged("it gives the size of the picture twice")
            frame = _read_frame(data, marker, at, length)
        elif marker == RESTART_INTERVAL:
            (restart_interval,) = data.unpack(">H", at + 2)
        elif marker == _APP1 and len(exif) < LONGEST_EXIF:
            # EXIF that is too long for one segment continues in the next one.
            exif += _read_exif(data, at, length)
        elif marker == _APP2 and len(profile_pieces) < _MAX_PROFILE_PIECES:
            name_end = at + 2 + len(_PROFILE)
            if data.content[at + 2 : name_end] == _PROFILE:
                profile_pieces.append((name_end, at + length))

        marker, at = _next_segment(data, at + length)

    if not frame:
        raise data.damaged("it does not say how large the picture is")
    is_large = frame.size[0] * frame.size[1] > data.limits.pixels
    if is_large and data.byte(at + 2) < len(frame.samplings):  # The first scan lacks a colour component.
        raise _too_large_for_several_scans(data, frame.size)
    return JpegHeader(
        kind=data.kind,
        size=frame.size,
        orientation=orientation_in(exif),
        samplings=frame.samplings,
        table_numbers=frame.table_numbers,
        is_progressive=frame.is_progressive,
        scans_at=at - 2,
        height_at=frame.height_at,
        restart_interval=restart_interval,
        exif=exif,
        profile_pieces=tuple(profile_pieces),
        is_large=is_large,
    )


def _check_size(data: FileBytes, size: Size, *, is_progressive: bool) -> None:
    """Checks the picture's pixels and sides, as far as the frame's segment tells its limits."""
    width, height = size
    if is_progressive and data.limits.takes_large_jpegs and width * height > data.limits.pixels:
        raise _too_large_for_several_scans(data, size)
    data.check_size(size, data.limits.baseline_jpeg_pixels)
    if max(size) > Format.JPEG.max_side:
        raise TooLarge(
            f"The picture has {width} × {height} pixels; a JPEG's side may have {Format.JPEG.max_side}. "
            "Make it smaller."
        )


def _too_large_for_several_scans(data: FileBytes, size: Size) -> TooLarge:
    """Returns the refusal of a picture of which a decoder keeps all coefficients, however much it reduces it."""
    width, height = size
    baseline_pixels = data.limits.baseline_jpeg_pixels
    if width * height <= baseline_pixels:
        advice = "Save it as a baseline JPEG, or make it smaller."
    else:
        advice = f"Make it smaller. A baseline JPEG may have {baseline_pixels}."
    return TooLarge(
        f"The picture has {width} × {height} pixels; {data.limits.pixels} in all are allowed for a JPEG that is "
        f"progressive or in several scans. {advice}"
    )


def _next_segment(data: FileBytes, at: int) -> tuple[int, int]:
    """Returns the next segment's marker, and the position after that marker.

    Restart markers begin no segment, so this skips them. Every marker counts against the file's limit of steps.
    """
    while True:
        data.spend(_STEPS_A_SEGMENT)
        found = find_marker(data.content, at)
        if found is None:
            raise data.cut_off()
        marker, at = found
        if marker not in _RESTARTS:
            return found


def _segment_length(data: FileBytes, marker: int, at: int) -> int:
    """Checks that the segment may come before the first scan, and returns its length in bytes."""
    if marker in _UNSUPPORTED:
        raise data.unsupported(_UNSUPPORTED[marker], _INSTEAD)
    if marker not in _SEGMENTS:
        raise data.damaged(f"the marker {marker:02X} must not come before the pixels")

    length = int.from_bytes(data.take(at, 2))
    if length < 2:
        raise data.damaged("a segment is shorter than the number that says how long it is")
    return length


def _read_frame(data: FileBytes, marker: int, at: int, length: int) -> _Frame:
    """Reads and checks the segment that gives the picture's size and its colour components."""
    _, bits, height, width, count = data.unpack(">HBHHB", at)
    if bits != 8:
        raise data.unsupported(f"{bits} bits a sample", _INSTEAD)
    if count not in (1, 3, 4):
        raise data.unsupported(f"{count} colour components", "gray, YCbCr, RGB or CMYK")
    _check_size(data, (width, height), is_progressive=marker == _PROGRESSIVE)

    # Each component has three bytes: its number, its sampling (four bits across, four down), and its table's number.
    components = data.take(at + 8, 3 * count)
    samplings = {name: divmod(sampling, 16) for name, sampling in zip(components[::3], components[1::3], strict=True)}
    across, down = zip(*samplings.values(), strict=True)
    if length != 8 + 3 * count or len(samplings) != count or not all(1 <= samples <= 4 for samples in across + down):
        raise data.damaged("its colour components make no sense")
    if not (_all_divide_largest(across) and _all_divide_largest(down)):
        raise data.unsupported("colours sampled in a ratio that is no whole number", _INSTEAD)

    table_numbers = components[2::3]
    is_progressive = marker == _PROGRESSIVE
    height_at = at + 3
    return _Frame((width, height), samplings, table_numbers, is_progressive, height_at)


def _all_divide_largest(numbers: tuple[int, ...]) -> bool:
    largest = max(numbers)
    return not any(largest % number for number in numbers)


def _read_exif(data: FileBytes, at: int, length: int) -> bytes:
    """Returns the EXIF in an APP1 segment, or no bytes if the segment holds something else, such as XMP."""
    # The EXIF follows two bytes of length and six of prefix.
    if length > 8 and data.take(at + 2, 6) == PREFIX:
        return data.take(at + 8, length - 8)
    return b""


def find_marker(content: Content, at: int) -> tuple[int, int] | None:
    """Returns the next marker, and where the data after it begin.

    Like decoders, this skips whatever else is between two segments.
    """
    length = _SEARCHED_FIRST
    while at < len(content):
        if found := _MARKER.search(content[at : at + length + 1]):
            return found[0][1], at + found.end()
        at = at + length
        length = min(8 * length, _SEARCHED_AT_ONCE)
    return None


def with_jfif(bare: bytes, header: JpegHeader, max_bytes: int) -> bytes:
    """Adds JFIF's segment to a file whose metadata were removed.

    python-docx and others know a JPEG only by JFIF or EXIF.

    Returns the file as it is if it has the segment, is neither gray nor YCbCr, or would have more than `max_bytes`.
    """
    if any(marker == _APP0 and body.startswith(b"JFIF\0") for marker, body in leading_segments(bare)):
        return bare
    return bare[:2] + JFIF + bare[2:] if is_gray_or_ycbcr(bare, header) and len(bare) + len(JFIF) <= max_bytes else bare


def is_gray_or_ycbcr(jpeg: bytes, header: JpegHeader) -> bool:
    """Returns whether the first component is luma, and the others, if any, are colour differences."""
    is_rgb = bytes(header.samplings.keys()) == b"RGB"
    for marker, body in leading_segments(jpeg):
        if marker == _APP14 and body.startswith(b"Adobe") and (transform := body[11:12]):
            is_rgb = transform == b"\0"
    return len(header.samplings) == 1 or (len(header.samplings) == 3 and not is_rgb)


def leading_segments(jpeg: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the marker and the contents of each segment before the first scan.

    The file must be one that `read_jpeg` has accepted.
    """
    at = 2
    while (found := find_marker(jpeg, at)) and found[0] != SCAN:
        marker, start = found
        at = start if marker in _RESTARTS else start + int.from_bytes(jpeg[start : start + 2])
        yield marker, jpeg[start + 2 : at]

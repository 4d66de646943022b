"""Reads a JPEG up to the first scan.

If the file contains several pictures (MPO), the first one counts.

The header doesn't say how many bytes the pixels take. So the worker also checks the scans
(worker/imaging/decoding/jpeg_scans.py). Source: ITU-T T.81, annex B (markers and segments); EXIF 2.32, 4.7.2 (EXIF in
APP1); ICC.1:2022, annex B.4 (profiles in APP2); ITU-T T.871, 10.1 (JFIF); ITU-T T.872, 6.5.3 (Adobe's segment).
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from common.formats import Size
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
# Tables, the number of lines, the restart interval, application data and comments.
_SEGMENTS = (0xC4, 0xCC, 0xDB, 0xDC, RESTART_INTERVAL, *range(0xE0, 0xF0), 0xFE)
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
    """

    samplings: dict[int, Size]
    table_numbers: bytes
    is_progressive: bool
    scans_at: int
    height_at: int
    restart_interval: int
    exif: bytes
    profile_pieces: tuple[Extent, ...]


def read_jpeg(data: FileBytes) -> JpegHeader:
    at = 2
    interval = 0
    exif = b""
    frame: tuple[Size, dict[int, Size], bytes, bool, int] | None = None
    profile: list[Extent] = []
    while True:
        data.spend(_STEPS_A_SEGMENT)
        found = find_marker(data.content, at)
        if found is None:
            raise data.cut_off()
        marker, at = found
        if marker == SCAN:
            break
        if marker in _UNSUPPORTED:
            raise data.unsupported(_UNSUPPORTED[marker], _INSTEAD)
        if marker in _RESTARTS:
            continue
        if marker not in FRAMES and marker not in _SEGMENTS:
            raise data.damaged(f"the marker {marker:02X} must not come before the pixels")
        (length,) = data.unpack(">H", at)
        if length < 2:
            raise data.damaged("a segment is shorter than the number that says how long it is")
        if marker in FRAMES:
            if frame:
                raise data.damaged("it gives the size of the picture twice")
            frame = *_read_frame(data, at, length), marker == _PROGRESSIVE, at + 3
        elif marker == RESTART_INTERVAL:
            (interval,) = data.unpack(">H", at + 2)
        elif marker == _APP1 and len(exif) < LONGEST_EXIF and length > 8 and data.take(at + 2, 6) == PREFIX:
            # EXIF that is too long for one segment continues in the next one, after the same six bytes.
            exif += data.take(at + 8, length - 8)
        elif marker == _APP2 and len(profile) < _MAX_PROFILE_PIECES and data.content[at + 2 : at + 14] == _PROFILE:
            profile.append((at + 14, at + length))
        at += length
    if not frame:
        raise data.damaged("it does not say how large the picture is")
    size, samplings, table_numbers, is_progressive, height_at = frame
    return JpegHeader(
        kind=data.kind,
        size=size,
        orientation=orientation_in(exif),
        samplings=samplings,
        table_numbers=table_numbers,
        is_progressive=is_progressive,
        scans_at=at - 2,
        height_at=height_at,
        restart_interval=interval,
        exif=exif,
        profile_pieces=tuple(profile),
    )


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


def _read_frame(data: FileBytes, at: int, length: int) -> tuple[Size, dict[int, Size], bytes]:
    """Returns the picture's size, and the samplings and quantization tables of its components."""
    _, bits, height, width, count = data.unpack(">HBHHB", at)
    if bits != 8:
        raise data.unsupported(f"{bits} bits a sample", _INSTEAD)
    if count not in (1, 3, 4):
        raise data.unsupported(f"{count} colour components", "gray, YCbCr, RGB or CMYK")
    data.check_size((width, height))
    components = data.take(at + 8, 3 * count)
    samplings = {name: divmod(sampling, 16) for name, sampling in zip(components[::3], components[1::3], strict=True)}
    across, down = zip(*samplings.values(), strict=True)
    if length != 8 + 3 * count or len(samplings) != count or not all(1 <= samples <= 4 for samples in across + down):
        raise data.damaged("its colour components make no sense")
    if any(max(across) % samples for samples in across) or any(max(down) % samples for samples in down):
        raise data.unsupported("colours sampled in a ratio that is no whole number", _INSTEAD)
    return (width, height), samplings, components[2::3]

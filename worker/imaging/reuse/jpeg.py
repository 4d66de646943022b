"""Copies a JPEG's tables and scans.

Sources: ITU-T T.81, annex B; ITU-T T.871, 10.1 (JFIF); ITU-T T.872, 6.5.3 (Adobe's segment).
"""

from collections.abc import Iterator

from PIL import Image

from common.formats.jpeg import FRAMES, JFIF, RESTART_INTERVAL, SCAN, JpegHeader, find_marker, with_jfif
from worker.imaging.decoding.jpeg_drawing import Feed
from worker.imaging.decoding.jpeg_scans import Scans, ceil_div
from worker.imaging.decoding.picture import pillows_decoder
from worker.imaging.reuse.checks import require
from worker.imaging.reuse.jpeg_edges import END, QUANTIZATION_TABLES, RESTARTS, Piece, check_edges

_START = b"\xff\xd8"
_HUFFMAN_TABLES = 0xC4
_APP0 = 0xE0
_APP14 = 0xEE
_COPIED = (*FRAMES, _HUFFMAN_TABLES, QUANTIZATION_TABLES, RESTART_INTERVAL, SCAN)
_DROPPED = (*range(0xE0, 0xF0), 0xFE)
# This and JFIF say whether the components are YCbCr or RGB. Both are written anew, because JFIF may contain a
# thumbnail.
_ADOBE_BEFORE_TRANSFORM = b"\xff\xee\0\x0eAdobe\0\x64\0\0\0\0"
_MAX_SEGMENTS = 2000
# libjpeg reads this far ahead, so it can't tell whether it needs a stretch's last bytes.
_READ_AHEAD_BYTES = 8


def bare_jpeg(data: bytes, header: JpegHeader) -> bytes:
    """Returns the file without its metadata.

    Raises NotReusable for CMYK, and for scans or edge blocks that hold more than the picture needs.
    """
    require(len(header.samplings) in (1, 3))
    jfif = b""
    adobe = b""
    pieces = []
    sent: set[tuple[int, int, int]] = set()
    for marker, segment, coded in _pieces(data, header):
        if marker in _COPIED or marker in RESTARTS:
            pieces.append((segment, coded))
        if marker == SCAN:
            # A scan that is sent again would replace another picture.
            first, last, bits = segment[-3:] if header.is_progressive else (0, 63, 0)
            parts = {
                (name, coefficient, bits >> 4) for name in segment[5:-3:2] for coefficient in range(first, last + 1)
            }
            require(sent.isdisjoint(parts))
            sent |= parts
        elif marker == _APP0 and not sent and segment[4:9] == b"JFIF\0" and len(segment) >= len(JFIF):
            jfif = JFIF
        elif marker == _APP14 and not sent and segment[4:9] == b"Adobe" and len(segment) > len(_ADOBE_BEFORE_TRANSFORM):
            adobe = _ADOBE_BEFORE_TRANSFORM + segment[15:16]
    # Frames of a video may leave out the usual tables, which not every browser knows.
    require(any(segment[1] == _HUFFMAN_TABLES for segment, _ in pieces))
    pieces.insert(0, (_START + jfif + adobe, b""))
    _check_all_is_needed(pieces, header)
    check_edges(pieces, header)
    return with_jfif(b"".join((*(part for piece in pieces for part in piece), END)), header, len(data))


def _pieces(data: bytes, header: JpegHeader) -> Iterator[tuple[int, bytes, bytes]]:
    """Yields each marker up to the end of the last scan, with its whole segment and the coded data that follow it."""
    at = len(_START)
    segments = 0
    ends = [end for scan in Scans(data, header).each for end in scan.stretches]
    for end in ends:
        while True:
            marker, start = find_marker(data, at) or (0, 0)
            is_restart = marker in RESTARTS
            at = start if is_restart else start + int.from_bytes(data[start : start + 2])
            segments += not is_restart
            require((is_restart or marker in _COPIED or marker in _DROPPED) and at <= end and segments <= _MAX_SEGMENTS)
            if is_restart or marker == SCAN:
                break
            yield marker, data[start - 2 : at], b""
        yield marker, data[start - 2 : at], data[at:end]
        at = end
    marker, at = find_marker(data, at) or (0, 0)
    # Some encoders end the last interval with a restart marker, too. Anything behind that is more rows.
    require(marker not in RESTARTS or data[at : at + 2] == END)


def _check_all_is_needed(pieces: list[Piece], header: JpegHeader) -> None:
    """Checks that libjpeg needs each stretch of coded data up to its last byte.

    Raises NotReusable if it finishes one earlier.

    The rest may be more rows, or a file.

    As `draw_jpeg` explains, a decoder that has finished skips what it gets, and one that hasn't keeps it.
    """
    image = Image.new(
        "L" if len(header.samplings) == 1 else "RGB", (ceil_div(header.size[0], 8), ceil_div(header.size[1], 8))
    )
    feed = Feed(pillows_decoder("jpeg", image, image.mode, "", 8, 0))
    waiting: list[bytes] = []
    for segment, coded in pieces:
        if len(coded) <= _READ_AHEAD_BYTES:
            waiting += segment, coded
            continue
        last = _previous(coded, len(coded))
        before = _previous(coded, last)
        require(not feed.takes(b"".join((*waiting, segment, coded[:before]))))
        # The decoder may have used up everything by chance, but not twice in a row.
        kept = feed.rest
        require(not feed.takes(coded[before:last]) and (kept or feed.rest))
        waiting = [coded[last:]]
    require(feed.takes(b"".join((*waiting, END))))


def _previous(coded: bytes, at: int) -> int:
    """Returns where the coded byte before `at` begins.

    0xFF takes two bytes.
    """
    return at - 2 if coded[at - 2] == 0xFF else at - 1

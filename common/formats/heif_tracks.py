"""The track of an animated AVIF: its size, and how many frames and loops it has.

Sources: ISO/IEC 14496-12, 8.3 to 8.7 and 12.1.3; ISO/IEC 23008-12, 9.6 (loops).
"""

from collections.abc import Iterator
from dataclasses import dataclass

from common.formats import Size
from common.formats.heif_boxes import Properties, Span

_BEFORE_PROPERTIES = 78  # bytes of a visual sample entry
_REPEATS = 1
_MAX_LOOPS = (1 << 31) - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Track:
    size: Size
    frames: int
    loops: int
    properties: Properties


def inside(box: Span, name: bytes, *further: bytes) -> Iterator[Span]:
    """Yields the boxes at the end of a path of names."""
    for found, part in box.part(box.at, box.end).boxes():
        if found == name:
            yield from inside(part, *further) if further else (part,)


def read_track(file: Span) -> Track | None:
    """Returns the track with the colours, or None if browsers show a still picture.

    Raises TooLarge for any track over a limit.
    """
    brands = next(inside(file, b"ftyp"))
    names = brands.take(min(brands.end - brands.at, 256))
    movie = next(inside(file, b"moov"), None) if b"avis" in names and not names.startswith(b"avif") else None
    if movie is None:
        return None
    tracks = [(_track(box), any(inside(box, b"tref", b"auxl"))) for box in inside(movie, b"trak")]
    return next((track for track, is_auxiliary in tracks if track and not is_auxiliary), None)


def _track(box: Span) -> Track | None:
    """Returns None for sound, and whatever else isn't AV1."""
    table = _only(box, b"mdia", b"minf", b"stbl")
    entries = _only(table, b"stsd")
    entries.take(8)
    entry = next(inside(entries, b"av01"), None)
    if entry is None:
        return None
    entry.take(_BEFORE_PROPERTIES)
    head = _only(box, b"tkhd")
    time_bytes = 8 if head.versioned()[0] else 4
    head.take(2 * time_bytes + 8)
    duration = head.signed(time_bytes)  # -1: for ever
    head.take(52)
    size = head.number(4) >> 16, head.number(4) >> 16
    box.file.check_size(size)
    return Track(size=size, frames=_frames(table, size), loops=_loops(box, duration), properties=[*entry.boxes()])


def _frames(table: Span, size: Size) -> int:
    """Also checks that the file is long enough for the last chunk, which is a run of frames."""
    file = table.file
    lengths = _only(table, b"stsz")
    runs = _only(table, b"stsc")
    _ = lengths.versioned()
    each = lengths.number(4)
    frames = lengths.number(4)
    if not frames:
        raise file.unsupported("a video in fragments, or without frames", "WebP")
    file.check_frames(size, frames)
    file.spend(frames)
    frame_bytes = [each or lengths.number(4) for _ in range(frames)]
    wide = next(inside(table, b"co64"), None)
    (begin,) = file.unpack(">Q", wide.end - 8) if wide else file.unpack(">I", _only(table, b"stco").end - 4)
    (in_last_chunk,) = file.unpack(">I", runs.end - 8)
    if begin + sum(frame_bytes[-in_last_chunk:]) > file.size:
        raise file.cut_off()
    return frames


def _loops(track: Span, duration: int) -> int:
    """The edit list is one round, and repeats for the track's duration.

    Without a list, browsers repeat for ever.
    """
    edits = next(inside(track, b"edts", b"elst"), None)
    if edits is None:
        return 0
    version, flags = edits.versioned()
    if not flags & _REPEATS:
        return 1
    edits.take(4)
    loops = -(-duration // max(1, edits.number(8 if version else 4)))
    return loops if 0 < loops <= _MAX_LOOPS else 0


def _only(box: Span, *path: bytes) -> Span:
    for found in inside(box, *path):
        return found
    raise box.file.damaged(f"its animation has no {path[-1].decode()}")

"""Reads a JPEG's scans without decoding them, to find out whether a part of the picture is missing.

Source: ITU-T T.81, annexes A.2 (units of a scan), B (markers), G (progression).
"""

import re
from dataclasses import dataclass

from common.formats import Size
from common.formats.jpeg import FRAMES, RESTART_INTERVAL, SCAN, JpegHeader, find_marker
from worker.imaging.decoding.damage import Damaged

_END = 0xD9
_STANDALONE = (0x01, *range(0xD0, 0xD9))
# The first marker after coded data. In these, a zero follows each 0xFF, or a restart marker if there are restarts.
_AFTER_SCAN = re.compile(rb"\xff[\x01-\xfe]")
_AFTER_RESTARTS = re.compile(rb"\xff[\x01-\xcf\xd8-\xfe]")
_RESTART = re.compile(rb"\xff[\xd0-\xd7]")
# Far more than any encoder makes. Each costs a pass over the picture.
_MAX_SCANS = 100


def coefficient_bytes(header: JpegHeader) -> int:
    """Returns how much memory a decoder needs to keep all of the picture's coefficients."""
    across, down = _units(header)
    return across * down * sum(right * below for right, below in header.samplings.values()) * 128


def max_sampling(header: JpegHeader) -> Size:
    """Returns the finest sampling of a component, across and down."""
    across, down = zip(*header.samplings.values(), strict=True)
    return max(across), max(down)


def _units(header: JpegHeader) -> Size:
    """Returns how many units of a scan with all components the picture has, across and down."""
    across, down = max_sampling(header)
    return ceil_div(header.size[0], 8 * across), ceil_div(header.size[1], 8 * down)


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Scan:
    """A scan, from its marker at `start` to the `end` of its coded data."""

    start: int
    end: int
    stretches: list[int]
    """Where each stretch of coded data ends.

    A stretch is the scan, or a part of it between two restarts.
    """
    components: tuple[int, ...]
    has_details: bool
    """Whether a progressive scan has AC coefficients.

    If not, it has the blocks' mean levels.
    """
    is_refinement: bool
    """Whether it adds one bit, `lowest_bit`, to the coefficients of earlier scans."""
    lowest_bit: int


class Scans:
    """What the scans of a whole JPEG are like.

    Reading them raises Damaged if part of the picture is missing.
    """

    def __init__(self, jpeg: bytes, header: JpegHeader) -> None:
        self.header = header
        self.each: list[Scan] = []
        self.has_end = True
        """Whether a marker follows the last stretch.

        If not, it may have been cut off.
        """
        self._jpeg = jpeg
        self._interval = header.restart_interval
        # For each component, how many low bits of each coefficient are missing; -1 if all of it is.
        self._missing = {name: [-1] * 64 for name in header.samplings}
        self._read()

    @property
    def are_collected(self) -> bool:
        """Whether a decoder keeps all of the picture's coefficients until the last scan has come."""
        return self.header.is_progressive or len(self.each) > 1

    @property
    def has_all_bits(self) -> bool:
        """Whether the file has its end, and scans for every bit of every coefficient."""
        return self.has_end and not any(any(bits) for bits in self._missing.values())

    def _read(self) -> None:
        at = self.header.scans_at
        while found := find_marker(self._jpeg, at):
            marker, at = found
            if marker == _END:
                break
            if marker in _STANDALONE:
                continue
            segment, at = self._segment(at)
            if marker == SCAN:
                at = self._take_scan(segment, at)
                if not self.are_collected and self._is_complete():
                    self.has_end = self._jpeg.find(b"\xff\xd9", at) >= 0
                    break
            elif marker == RESTART_INTERVAL:
                self._interval = int.from_bytes(segment[:2], "big")
            elif marker in FRAMES:
                raise Damaged("two frame headers")
        else:
            self.has_end = False
        if not self._is_complete():
            raise Damaged("some of the picture was not sent")

    def _segment(self, at: int) -> tuple[bytes, int]:
        """Returns the segment's contents, and where it ends."""
        end = at + int.from_bytes(self._jpeg[at : at + 2], "big")
        if end < at + 2 or end > len(self._jpeg):
            raise Damaged("a segment is cut off")
        return self._jpeg[at + 2 : end], end

    def _take_scan(self, header: bytes, start: int) -> int:
        """Reads a scan, and returns where its coded data end."""
        if not header or not header[0] or len(header) != 4 + 2 * header[0]:
            raise Damaged("a scan header of the wrong length")
        names = list(header[1:-3:2])
        (first, last, bits) = header[-3:]
        if last > 63 or not self._missing.keys() >= set(names):
            raise Damaged("a scan header that makes no sense")
        for name in names:
            self._mark(name, first, last, bits >> 4, bits & 15)
        if len(self.each) >= _MAX_SCANS:
            raise Damaged("more scans than there is anything to tell")
        found = (_AFTER_RESTARTS if self._interval else _AFTER_SCAN).search(self._jpeg, start)
        end = self._without_fill(start, found.start() if found else len(self._jpeg))
        scan = Scan(
            start=start - len(header) - 4,  # the marker and the length have two bytes each
            end=end,
            stretches=self._between_restarts(names, start, end) if self._interval else [end],
            components=tuple(names),
            has_details=first > 0,
            is_refinement=bits >> 4 > 0,
            lowest_bit=bits & 15,
        )
        self.each.append(scan)
        return end

    def _mark(self, name: int, first: int, last: int, high: int, low: int) -> None:
        """Records what a scan contains.

        A progressive scan has a band of coefficients down to bit `low`: all bits above it, or only those below bit
        `high` if that isn't 0.
        """
        missing = self._missing[name]
        if not self.header.is_progressive:
            first, last = 0, 63
            high = 0
            low = 0
        if high and any(bits != high for bits in missing[first : last + 1]):
            raise Damaged("a scan that a later one builds upon is missing")
        missing[first : last + 1] = [low] * (last + 1 - first)

    def _without_fill(self, start: int, end: int) -> int:
        """Returns the end without fill bytes: any number of 0xFF may precede a marker."""
        while end > start and self._jpeg[end - 1] == 0xFF:
            end -= 1
        return end

    def _between_restarts(self, names: list[int], start: int, end: int) -> list[int]:
        """Returns where each stretch between two restarts ends.

        Some scanners send more rows than they announce, which are left out.
        """
        expected = ceil_div(self._units_of(names), self._interval)
        found = [
            (match.start(), self._jpeg[match.end() - 1] & 7) for match in _RESTART.finditer(self._jpeg, start, end)
        ][:expected]
        # A marker behind the last row only ends the data, so its number doesn't matter.
        if len(found) < expected - 1 or any(
            number != index % 8 for index, (_, number) in enumerate(found[: expected - 1])
        ):
            raise Damaged("restarts are missing or out of order")
        return [self._without_fill(start, position) for position, _ in found] + [end] * (expected - len(found))

    def _units_of(self, names: list[int]) -> int:
        """Returns how many units a scan has.

        If it has several components, each unit contains all of them, else one block.
        """
        across, down = _units(self.header)
        if len(names) == 1:
            (width, height), (max_across, max_down) = self.header.size, max_sampling(self.header)
            own_across, own_down = self.header.samplings[names[0]]
            across = ceil_div(ceil_div(width * own_across, max_across), 8)
            down = ceil_div(ceil_div(height * own_down, max_down), 8)
        return across * down

    def _is_complete(self) -> bool:
        """Returns whether the whole picture has come.

        An encoder may leave out the lowest bits of coefficients. But if the end is missing, these may have been cut
        off.
        """
        missing = set[int]().union(*self._missing.values())
        return min(missing) >= 0 and (self.has_end or not any(missing))


def ceil_div(number: int, step: int) -> int:
    return -(-number // step)

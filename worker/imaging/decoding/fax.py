"""Decodes faxes of group 3 or 4, or in modified Huffman coding, as scanners and fax machines put them into TIFFs.

If rows are missing, libtiff makes them up, or leaves there what was in memory, and reports nothing. Checking the rows
before it decodes them isn't enough, because it takes some unusual codes for fewer rows.
Sources: ITU-T T.4, tables 2 and 3 and section 4.2, and T.6, table 1; TIFF 6.0, sections 10 and 11.
"""

from itertools import count, repeat

import numpy as np

from common.formats import Size
from common.formats.tiff import FAX_3, FAX_4, MODIFIED_HUFFMAN
from worker.imaging.decoding.damage import Damaged

# Codes for runs of 0 to 63 pixels, and then for runs of 64, 128 and so on. After one of the latter, another code says
# how many pixels to add.
_WHITE = """
00110101 000111 0111 1000 1011 1100 1110 1111 10011 10100 00111 01000 001000 000011 110100 110101 101010 101011 0100111
0001100 0001000 0010111 0000011 0000100 0101000 0101011 0010011 0100100 0011000 00000010 00000011 00011010 00011011
00010010 00010011 00010100 00010101 00010110 00010111 00101000 00101001 00101010 00101011 00101100 00101101 00000100
00000101 00001010 00001011 01010010 01010011 01010100 01010101 00100100 00100101 01011000 01011001 01011010 01011011
01001010 01001011 00110010 00110011 00110100
11011 10010 010111 0110111 00110110 00110111 01100100 01100101 01101000 01100111 011001100 011001101 011010010 011010011
011010100 011010101 011010110 011010111 011011000 011011001 011011010 011011011 010011000 010011001 010011010 011000
010011011
"""
_BLACK = """
0000110111 010 11 10 011 0011 0010 00011 000101 000100 0000100 0000101 0000111 00000100 00000111 000011000 0000010111
0000011000 0000001000 00001100111 00001101000 00001101100 00000110111 00000101000 00000010111 00000011000 000011001010
000011001011 000011001100 000011001101 000001101000 000001101001 000001101010 000001101011 000011010010 000011010011
000011010100 000011010101 000011010110 000011010111 000001101100 000001101101 000011011010 000011011011 000001010100
000001010101 000001010110 000001010111 000001100100 000001100101 000001010010 000001010011 000000100100 000000110111
000000111000 000000100111 000000101000 000001011000 000001011001 000000101011 000000101100 000001011010 000001100110
000001100111
0000001111 000011001000 000011001001 000001011011 000000110011 000000110100 000000110101 0000001101100 0000001101101
0000001001010 0000001001011 0000001001100 0000001001101 0000001110010 0000001110011 0000001110100 0000001110101
0000001110110 0000001110111 0000001010010 0000001010011 0000001010100 0000001010101 0000001011010 0000001011011
0000001100100 0000001100101
"""
_EITHER = """
00000001000 00000001100 00000001101 000000010010 000000010011 000000010100 000000010101 000000010110 000000010111
000000011100 000000011101 000000011110 000000011111
"""
# How a row differs from the one above. A number: the next change of colour is so many pixels to the right of the one
# above. _RUNS: two runs follow. _PASS: the next two changes above have no counterpart here.
_RUNS = 8
_PASS = 9
_END_OF_LINE_ZEROS = 11
# Rows. One by one, they would take several times as long.
_DRAWN_AT_ONCE = 64
_BESIDE = {
    "1": 0,
    "011": 1,
    "000011": 2,
    "0000011": 3,
    "010": -1,
    "000010": -2,
    "0000010": -3,
    "001": _RUNS,
    "0001": _PASS,
}
_LONGEST = 13

Codes = list[tuple[int, int]]
"""For each value of thirteen bits: the length of the code that they begin with, and its meaning.

Length 0: it is no code.
"""


def _looked_up(codes: dict[str, int]) -> Codes:
    found = [(0, 0)] * (1 << _LONGEST)
    for code, meaning in codes.items():
        free = _LONGEST - len(code)
        first = int(code, 2) << free
        found[first : first + (1 << free)] = repeat((len(code), meaning), 1 << free)
    return found


def _run_lengths(colour: str) -> Codes:
    codes = colour.split()
    longer = zip(codes[64:] + _EITHER.split(), count(64, 64), strict=False)
    return _looked_up(dict(zip(codes, range(64), strict=False)) | dict(longer))


def _all_within(byte: int) -> list[tuple[int, int]]:
    """Returns the codes that a byte contains: where each ends, and what it means.

    Most codes are short, and reading several at once takes half the time.
    """
    found: Codes = []
    end = 0
    while True:
        length, meaning = _BESIDE_CODES[(byte << end & 0xFF) << _LONGEST - 8]
        end += length
        if not length or end > 8:
            return found
        found.append((end, meaning))
        if meaning == _RUNS:
            return found


_BIT = _looked_up({"0": 0, "1": 1})
_BESIDE_CODES = _looked_up(_BESIDE)
_RUN_LENGTHS = (_run_lengths(_WHITE), _run_lengths(_BLACK))
_WITHIN = [_all_within(byte) for byte in range(256)]


def decode_fax(data: bytes, size: Size, *, compression: int, has_tags: bool = False) -> bytes:
    """Returns the rows with a bit for each pixel, which is 1 for black.

    Each row begins with a new byte. Raises Damaged if a row is missing or makes no sense. `has_tags`: in group 3, a bit
    before each row says whether its codes refer to the row above.
    """
    width, height = size
    reader = _Reader(data, width)
    row: list[int] = []
    rows: list[list[int]] = []
    pixels = []
    for _ in range(height):
        refers_to_above = compression == FAX_4
        if compression == MODIFIED_HUFFMAN:
            reader.skip_rest_of_byte()
        elif compression == FAX_3:
            reader.skip_end_of_line()
            refers_to_above = has_tags and not reader.bit()
        row = reader.row_below(row) if refers_to_above else reader.row()
        if row and row[-1] > width:
            raise Damaged("a row of the fax goes beyond its end")
        rows.append(row)
        if len(rows) == _DRAWN_AT_ONCE:
            pixels.append(_drawn(rows, width))
            rows = []
    return b"".join((*pixels, _drawn(rows, width)))


def _drawn(rows: list[list[int]], width: int) -> bytes:
    stride = -(-width // 8) * 8
    # With an even number of changes, each row ends in white, and the next one goes on with that.
    even = [[*row, width] if len(row) % 2 else row for row in rows]
    starts = np.repeat(np.arange(len(rows)) * stride, [len(row) for row in even])
    changes = starts + np.array([change for row in even for change in row], int)
    runs = np.diff(changes, prepend=0, append=len(rows) * stride)
    drawn: bytes = np.packbits(np.repeat(np.arange(len(runs)) % 2 == 1, runs)).tobytes()
    return drawn


class _Reader:
    """Reads row after row.

    A row is the list of positions where its colour changes, and begins with white.
    """

    def __init__(self, data: bytes, width: int) -> None:
        self._data = data + bytes(3)
        self._end = 8 * len(data)
        self._width = width
        self._at = 0
        """In bits."""

    def _next(self) -> int:
        """Returns the next thirteen bits.

        Behind the end there are zeros.
        """
        start = self._at >> 3
        return int.from_bytes(self._data[start : start + 3], "big") >> 11 - (self._at & 7) & 0x1FFF

    def _meaning(self, codes: Codes) -> int:
        """Reads a code, and returns its meaning."""
        length, meaning = codes[self._next()]
        self._at += length
        if not length or self._at > self._end:
            raise Damaged("a row of the fax is missing, or makes no sense")
        return meaning

    def _run(self, colour: int) -> int:
        length = piece = self._meaning(_RUN_LENGTHS[colour])
        while piece >= 64:
            piece = self._meaning(_RUN_LENGTHS[colour])
            length += piece
        return length

    def bit(self) -> int:
        return self._meaning(_BIT)

    def skip_rest_of_byte(self) -> None:
        self._at += -self._at % 8

    def skip_end_of_line(self) -> None:
        """Skips eleven or more zeros and a one.

        Some writers leave them out.
        """
        start = self._at
        zeros = 0
        while not self.bit():
            zeros += 1
        if zeros < _END_OF_LINE_ZEROS:
            self._at = start

    def row(self) -> list[int]:
        """Reads a row of runs, white and black in turn."""
        row: list[int] = []
        at = 0
        while at < self._width:
            at += self._run(len(row) % 2)
            row.append(at)
        return row

    def row_below(self, above: list[int]) -> list[int]:
        """Reads the next row, whose codes refer to the row `above`.

        `index`: the next change above that goes the same way as the next one here, to black or back to white.
        """
        width = self._width
        above = [*above, width, width, width]
        row: list[int] = []
        at = index = 0
        while at < width:
            start = self._at
            codes = _WITHIN[self._next() >> _LONGEST - 8]
            if not codes or start >= self._end:
                raise Damaged("a row of the fax is missing, or makes no sense")
            for end, beside in codes:
                self._at = start + end
                if beside == _RUNS:
                    row.append(at + self._run(len(row) % 2))
                    at = row[-1] + self._run(len(row) % 2)
                    row.append(at)
                elif beside == _PASS:
                    at = above[index + 1]
                else:
                    if above[index] + beside < at:
                        raise Damaged("a row of the fax goes backwards")
                    at = above[index] + beside
                    row.append(at)
                    index += -1 if index else 1
                if at >= width:
                    break
                while above[index] <= at:
                    index += 2
        return row

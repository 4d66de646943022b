"""Writes a ZIP while it is sent, with a size that is known beforehand.

The format is PKWARE's APPNOTE.TXT, section 4.3.

A file's checksum is known only after its bytes. Readers of streams, such as Java's ZipInputStream, accept that only for
deflated files. So each file is deflated, in blocks without compression (RFC 1951, section 3.2.4). `zipfile` can't
predict their size.
"""

import struct
import zlib
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from datetime import datetime
from typing import NamedTuple

# In a field of 32 bits, this value says that the real one is in a ZIP64 record.
_SEE_ZIP64 = 0xFFFFFFFF
ZIP64_FROM = _SEE_ZIP64
_BLOCK_BYTES = 0xFFFF
_BLOCK_HEAD = struct.Struct("<BHH")
_VERSION = 20
_ZIP64_VERSION = 45
_MADE_ON_UNIX = 3 << 8
# The checksum and the sizes follow the file, and names are in UTF-8.
_FLAGS = 1 << 3 | 1 << 11
# A regular file that everybody may read.
_ATTRIBUTES = 0o100644 << 16


class ZipEntry(NamedTuple):
    name: str
    size_bytes: int
    modified_at: datetime

    @property
    def deflated_bytes(self) -> int:
        """The file's size with its blocks' headers.

        The last block is never full, and may be empty.
        """
        return self.size_bytes + (self.size_bytes // _BLOCK_BYTES + 1) * _BLOCK_HEAD.size

    @property
    def is_large(self) -> bool:
        """Whether the file's size needs ZIP64."""
        return self.deflated_bytes >= ZIP64_FROM


class _Records:
    """Makes all of a ZIP but the files' blocks, and keeps the position."""

    def __init__(self) -> None:
        self.position = 0
        self._directory: list[bytes] = []

    def after(self, entry: ZipEntry, checksum: int) -> bytes:
        """Returns what follows a file, and adds the file to the directory."""
        sizes = (entry.deflated_bytes, entry.size_bytes)
        is_far = entry.is_large or self.position >= ZIP64_FROM
        name = entry.name.encode()
        extra = _timestamp(entry)
        numbers = (*sizes, self.position)
        if is_far:
            extra += struct.pack("<HHQQQ", 1, 24, entry.size_bytes, entry.deflated_bytes, self.position)
            numbers = (_SEE_ZIP64, _SEE_ZIP64, _SEE_ZIP64)
        self._directory.append(
            struct.pack("<4sH", b"PK\1\2", _MADE_ON_UNIX | _ZIP64_VERSION)
            + _description(entry, has_zip64=is_far)
            + struct.pack("<LLLHH6xLL", checksum, *numbers[:2], len(name), len(extra), _ATTRIBUTES, numbers[2])
            + name
            + extra
        )
        descriptor = struct.pack("<4sLQQ" if entry.is_large else "<4sLLL", b"PK\7\x08", checksum, *sizes)
        self.position += len(_header(entry)) + entry.deflated_bytes + len(descriptor)
        return descriptor

    def end(self) -> bytes:
        """Returns the directory, and the records that lead to it."""
        directory = b"".join(self._directory)
        count = len(self._directory)
        size_bytes = len(directory)
        start = self.position
        zip64 = b""
        if start + size_bytes >= ZIP64_FROM or count >= 0xFFFF:
            versions = _MADE_ON_UNIX | _ZIP64_VERSION, _ZIP64_VERSION
            zip64 = struct.pack("<4sQHH8xQQQQ", b"PK\6\6", 44, *versions, count, count, size_bytes, start)
            zip64 += struct.pack("<4s4xQL", b"PK\6\7", start + size_bytes, 1)
            count = min(count, 0xFFFF)
            size_bytes = min(size_bytes, _SEE_ZIP64)
            start = _SEE_ZIP64
        return directory + zip64 + struct.pack("<4s4xHHLL2x", b"PK\5\6", count, count, size_bytes, start)


async def zip_chunks(
    entries: Sequence[ZipEntry], read: Callable[[int], AsyncGenerator[bytes]]
) -> AsyncGenerator[bytes]:
    """Yields the ZIP.

    `read` yields the content of the entry with that index. If it raises, the ZIP gets no directory.
    """
    records = _Records()
    pending = b""
    for index, entry in enumerate(entries):
        pending += _header(entry) + _block_head(entry.size_bytes)
        checksum = read_bytes = 0
        async with aclosing(read(index)) as chunks:
            async for chunk in chunks:
                yield b"".join([pending, *_in_blocks(memoryview(chunk), read_bytes, entry.size_bytes)])
                pending, checksum, read_bytes = b"", zlib.crc32(chunk, checksum), read_bytes + len(chunk)
        pending += records.after(entry, checksum)
    yield pending + records.end()


def zip_size(entries: Sequence[ZipEntry]) -> int:
    """Returns how many bytes `zip_chunks` yields."""
    records = _Records()
    for entry in entries:
        records.after(entry, 0)
    return records.position + len(records.end())


def _in_blocks(chunk: memoryview, start: int, size_bytes: int) -> list[bytes | memoryview]:
    """Returns the pieces of a file's chunk, with the next block's head wherever a block is full."""
    pieces: list[bytes | memoryview] = []
    while len(chunk) >= (free := _BLOCK_BYTES - start % _BLOCK_BYTES):
        start += free
        pieces += [chunk[:free], _block_head(size_bytes - start)]
        chunk = chunk[free:]
    return [*pieces, chunk]


def _block_head(left_bytes: int) -> bytes:
    length = max(0, min(left_bytes, _BLOCK_BYTES))
    return _BLOCK_HEAD.pack(left_bytes < _BLOCK_BYTES, length, length ^ 0xFFFF)


def _header(entry: ZipEntry) -> bytes:
    name = entry.name.encode()
    extra = _timestamp(entry)
    size = 0
    if entry.is_large:
        extra = extra + struct.pack("<HH16x", 1, 16)
        size = _SEE_ZIP64
    lengths = struct.pack("<4xLLHH", size, size, len(name), len(extra))
    return b"PK\3\4" + _description(entry, has_zip64=entry.is_large) + lengths + name + extra


def _description(entry: ZipEntry, *, has_zip64: bool) -> bytes:
    """Returns the fields that a file's header shares with the directory.

    They are version, flags, method, and the time as MS-DOS writes it.
    """
    at = entry.modified_at
    time = at.hour << 11 | at.minute << 5 | at.second // 2
    date = (at.year - 1980) << 9 | at.month << 5 | at.day
    return struct.pack("<5H", _ZIP64_VERSION if has_zip64 else _VERSION, _FLAGS, zlib.DEFLATED, time, date)


def _timestamp(entry: ZipEntry) -> bytes:
    """MS-DOS's time has no zone.

    Info-ZIP's "extended timestamp" is in UTC.
    """
    return struct.pack("<HHBL", 0x5455, 5, 1, int(entry.modified_at.timestamp()))

"""Writes a ZIP while it is sent, without compression. `zipfile` knows the format, and adds ZIP64 where that is needed."""

import struct
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from datetime import datetime
from typing import NamedTuple
from zipfile import ZipFile, ZipInfo


class ZipEntry(NamedTuple):
    name: str
    size_bytes: int
    modified_at: datetime


class _Output:
    """Has no `seek`, so `zipfile` writes each checksum after its file."""

    def __init__(self) -> None:
        self.position = 0
        self._pending: list[bytes] = []

    def write(self, content: bytes, /) -> int:
        self._pending.append(content)
        self.position += len(content)
        return len(content)

    def take(self) -> bytes:
        pending, self._pending = self._pending, []
        return b"".join(pending)

    def tell(self) -> int:
        return self.position

    def flush(self) -> None:
        pass

    def close(self) -> None:
        pass


async def zip_chunks(
    entries: Sequence[ZipEntry], read: Callable[[int], AsyncGenerator[bytes, None]]
) -> AsyncGenerator[bytes, None]:
    """Yields the ZIP. `read` yields the content of the entry with that index. If it raises, the ZIP gets no directory."""
    output = _Output()
    with ZipFile(output, "w") as archive:
        for index, entry in enumerate(entries):
            with archive.open(_info(entry), "w") as file:
                async with aclosing(read(index)) as chunks:
                    async for chunk in chunks:
                        file.write(chunk)
                        yield output.take()
    yield output.take()


def zip_size(entries: Sequence[ZipEntry]) -> int:
    """Returns how many bytes `zip_chunks` yields. It writes the same ZIP, and only counts the files' content."""
    output = _Output()
    with ZipFile(output, "w") as archive:
        for entry in entries:
            with archive.open(info := _info(entry), "w"):
                output.position += entry.size_bytes
            info.file_size = info.compress_size = entry.size_bytes
            output.take()
    return output.position


def _info(entry: ZipEntry) -> ZipInfo:
    info = ZipInfo(entry.name, entry.modified_at.timetuple()[:6])
    info.file_size = entry.size_bytes
    # A regular file that everybody may read. The default is for its owner alone.
    info.external_attr = 0o100644 << 16
    # The date above has no time zone. Info-ZIP's "extended timestamp" is in UTC.
    info.extra = struct.pack("<HHBL", 0x5455, 5, 1, int(entry.modified_at.timestamp()))
    return info

"""Reads the fields of a TIFF's page, each only when it is asked for.

So a field that claims to have gigabytes costs nothing.

Source: TIFF 6.0, section 2.
"""

import struct
from collections.abc import Iterator
from itertools import islice

from common.formats.header import FileBytes

# The kinds of numbers: bytes, short and long ones, and offsets of directories.
_LAYOUTS = {1: "B", 3: "H", 4: "I", 13: "I"}
_RATIONAL = 5
# The size of a value of each kind.
_VALUE_BYTES = {1: 1, 2: 1, 3: 2, 4: 4, 5: 8, 6: 1, 7: 1, 8: 2, 9: 4, 10: 8, 11: 4, 12: 8, 13: 4}
# Values of up to four bytes are in the entry itself.
_INLINE_BYTES = 4
_ENTRY_BYTES = 12
_SUBDIRECTORIES = 330
_MAX_DIRECTORIES = 8


class Directory:
    """A page's fields by their tags.

    If a tag appears twice, the first one counts.
    """

    def __init__(self, data: FileBytes, start: int | None = None) -> None:
        """Reads the first directory, or the one that begins at `start`."""
        self._data = data
        self.order = "<" if data.take(0, 2) == b"II" else ">"
        """The order of bytes, as `struct` writes it."""
        if start is None:
            (start,) = data.unpack(f"{self.order}I", 4)
        (entries,) = data.unpack(f"{self.order}H", start)
        self._end = start + 2 + _ENTRY_BYTES * entries
        self.start = start
        data.spend(entries)
        # Finding a late page reads every directory before it, so only the tags are unpacked here.
        tags = data.unpack(f"{self.order}{entries * _ENTRY_BYTES // 2}H", start + 2)[:: _ENTRY_BYTES // 2]
        places = range(start + 2, self._end, _ENTRY_BYTES)
        self._entries: dict[int, int] = dict(zip(reversed(tags), reversed(places), strict=True))

    @property
    def is_empty(self) -> bool:
        return not self._entries

    def __contains__(self, tag: int) -> bool:
        return tag in self._entries

    def numbers(self, tag: int, max_count: int, default: tuple[int, ...] = ()) -> tuple[int, ...]:
        """Returns the first `max_count` numbers of a field."""
        if tag not in self._entries:
            return default
        kind, count, entry = self._field(tag)
        if kind not in _LAYOUTS:
            raise self._data.damaged(f"its field {tag} is not a number")
        at = self._values_at(entry, count * _VALUE_BYTES[kind])
        count = min(count, max_count)
        self._data.spend(count)
        return self._data.unpack(f"{self.order}{count}{_LAYOUTS[kind]}", at)

    def number(self, tag: int, default: int | None = None) -> int:
        for number in self.numbers(tag, 1):
            return number
        if default is None:
            raise self._data.damaged(f"its field {tag} is missing")
        return default

    def ratio(self, tag: int) -> float:
        """Returns a field's fraction or whole number, or 0 if it is missing or divided by zero."""
        if tag not in self._entries or self._field(tag)[0] != _RATIONAL:
            return self.number(tag, 0)
        _, count, entry = self._field(tag)
        numerator, denominator = self._data.unpack(f"{self.order}II", self._values_at(entry, count * 8))
        return numerator / denominator if denominator else 0

    def content(self, tag: int, max_count: int) -> bytes:
        """Returns the first `max_count` bytes of a field.

        Returns no bytes if there is no such field.
        """
        if tag not in self._entries:
            return b""
        kind, count, entry = self._field(tag)
        value_bytes = _VALUE_BYTES[kind] if kind in _LAYOUTS else 1
        at = self._values_at(entry, count * value_bytes)
        return self._data.content[at : at + min(count * value_bytes, max_count)]

    def stored_field(self, tag: int) -> tuple[int, int, bytes]:
        """Returns the kind of a field's values, their number, and their bytes."""
        kind, count, entry = self._field(tag)
        if kind not in _VALUE_BYTES:
            raise self._data.damaged(f"its field {tag} is of an unknown kind")
        length = count * _VALUE_BYTES[kind]
        return kind, count, self._data.take(self._values_at(entry, length), length)

    def others(self) -> Iterator[Directory]:
        """Yields the first few directories below this one, and those of the next few pages."""
        for start in self.numbers(_SUBDIRECTORIES, _MAX_DIRECTORIES):
            yield Directory(self._data, start)
        yield from islice(self.chain(), 1, 1 + _MAX_DIRECTORIES)

    def chain(self) -> Iterator[Directory]:
        """Yields this directory and those that follow it, each once. Raises UnsupportedMedia if one is cut off."""
        directory = self
        seen = set()
        while True:
            yield directory
            seen.add(directory.start)
            if directory._end + _INLINE_BYTES > self._data.size:
                return  # some writers leave out the last directory's link
            (start,) = self._data.unpack(f"{self.order}I", directory._end)
            if not start or start in seen:
                return
            directory = Directory(self._data, start)

    def _field(self, tag: int) -> tuple[int, int, int]:
        """Returns the kind of a field's values, their number, and where its entry is."""
        entry = self._entries[tag]
        kind, count = struct.unpack(f"{self.order}HI", self._data.content[entry + 2 : entry + 8])
        return kind, count, entry

    def _values_at(self, entry: int, length: int) -> int:
        if length <= _INLINE_BYTES:
            return entry + 8
        return int(self._data.unpack(f"{self.order}I", entry + 8)[0])

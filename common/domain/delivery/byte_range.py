"""A range of a file's bytes, as a client asks for it before it knows the file's size (RFC 9110, section 14.1.2)."""

from typing import NamedTuple

_LARGEST = (1 << 63) - 1


class ByteRange(NamedTuple):
    """Both ends are included.

    Without `first`, `last` counts the bytes at the file's end.
    """

    first: int | None
    last: int | None

    @property
    def header(self) -> str:
        """The value of `Range`.

        Servers refuse numbers beyond 64 bits, which mean the same as the largest.
        """
        return "bytes=" + "-".join("" if end is None else str(min(end, _LARGEST)) for end in self)

    def within(self, size_bytes: int) -> range:
        """Returns the positions that it means in a file.

        The result is empty if the file has none of them.
        """
        if self.first is None:
            return range(max(0, size_bytes - (self.last or 0)), size_bytes)
        return range(self.first, size_bytes if self.last is None else min(size_bytes, self.last + 1))

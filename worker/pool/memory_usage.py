"""Measures memory from outside, because a render process could lie about its own.

Source: proc(5).
"""

import resource
from pathlib import Path

_TOLERANCE_BYTES = 1 << 19
# About what a small picture takes again after a rest.
_MAX_ESTIMATED_BYTES = 3 << 20


class PrivateMemory:
    """The memory that a process has written, and doesn't share with its fork server.

    Ending the process frees that much.
    """

    def __init__(self, pid: int) -> None:
        self._folder = Path(f"/proc/{pid}")
        self._bytes = 0
        self._pages_then = 0, 0

    def measure(self) -> int | None:
        """Returns the bytes, or None if the process has ended or this system doesn't tell.

        The kernel walks through all pages for this. So while the process has touched few new ones, and has released
        next to none, they are added to the last result.
        """
        try:
            fields = (self._folder / "stat").read_bytes().rpartition(b")")[2].split()
            pages = int(fields[7]), int(fields[21])  # page faults, and resident pages
            touched, grown = (
                (now - then) * resource.getpagesize() for now, then in zip(pages, self._pages_then, strict=True)
            )
            added = max(touched, grown)
            if added > _MAX_ESTIMATED_BYTES or added - grown > _TOLERANCE_BYTES:
                added = 0
                rollup = (self._folder / "smaps_rollup").read_bytes()
                self._bytes = 1024 * int(rollup.partition(b"Private_Dirty:")[2].split()[0])
                self._pages_then = pages
        except OSError, IndexError:
            return None
        return self._bytes + added

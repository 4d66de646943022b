"""The handover within one process, and the count of bytes that every handover keeps."""

import asyncio
from dataclasses import dataclass

from common.ports.selection_store import HANDOVER_BYTES

# The least that an entry is charged, so that their number has a limit too.
MIN_ENTRY_BYTES = 16 * 1024


@dataclass(frozen=True, slots=True)
class _Entry:
    size_bytes: int
    expiry: asyncio.TimerHandle
    content: bytes | None


class HandoverRoom:
    """The entries that one process has put. A timer removes each, so an idle process holds none."""

    def __init__(self, max_bytes: int) -> None:
        self._free_bytes = max_bytes
        self._entries: dict[str, _Entry] = {}

    def reserve(self, key: str, size_bytes: int, seconds: float, content: bytes | None = None) -> bool:
        """Returns False, and changes nothing, if there is no room."""
        size_bytes, replaced = max(size_bytes, MIN_ENTRY_BYTES), self._entries.get(key)
        if size_bytes > self._free_bytes + (replaced.size_bytes if replaced else 0):
            return False
        self.release(key)
        self._free_bytes -= size_bytes
        self._entries[key] = _Entry(size_bytes, asyncio.get_running_loop().call_later(seconds, self.release, key), content)
        return True

    def content(self, key: str) -> bytes | None:
        entry = self._entries.get(key)
        return entry.content if entry else None

    def release(self, key: str) -> None:
        if entry := self._entries.pop(key, None):
            self._free_bytes += entry.size_bytes
            entry.expiry.cancel()


class MemoryHandover:
    def __init__(self, max_bytes: int = HANDOVER_BYTES) -> None:
        self._room = HandoverRoom(max_bytes)

    async def put(self, key: str, content: bytes, seconds: float) -> bool:
        return bool(content) and self._room.reserve(key, len(content), seconds, content)

    async def read(self, key: str) -> bytes | None:
        return self._room.content(key)

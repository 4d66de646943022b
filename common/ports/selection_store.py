"""The port through which gateways pass each other the selections of archives."""

from typing import Protocol

# How much one process may have in there.
MAX_SELECTION_BYTES = 16 * 1024 * 1024


class SelectionStore(Protocol):
    """Short-lived bytes that every process can read.

    It may lose entries at any time.
    """

    async def put(self, key: str, content: bytes, seconds: float) -> bool:
        """Replaces the key's entry, which is charged for `seconds`.

        Returns False if `content` is empty, this process has used its budget, or the service is unavailable.
        """

    async def read(self, key: str) -> bytes | None:
        """Returns the entry, and leaves it for other readers.

        Raises Unavailable.
        """

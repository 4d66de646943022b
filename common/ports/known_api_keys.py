"""The port to the API keys that a process keeps in memory."""

from typing import Protocol


class KnownApiKeys(Protocol):
    """This process's copy of the API keys."""

    async def has_keys(self) -> bool:
        """Whether a key exists that hasn't expired.

        Anybody may cause a call: it doesn't load the database, takes at most a second, and returns the last known
        result while the database is unavailable.
        """

"""The ports to API keys."""

from datetime import date
from typing import Protocol

from common.domain.accounts.api_key import ApiKey


class ApiKeyStore(Protocol):
    """The API keys that an operator has made and not revoked."""

    async def add_api_key(self, key: ApiKey) -> bool:
        """Stores the key.

        Returns False and changes nothing if its name is taken.
        """

    async def all_api_keys(self) -> list[ApiKey]:
        """Returns the keys, expired ones too, sorted by name.

        Leaves out a key whose role only a later version knows.
        """

    async def remove_api_key(self, name: str) -> bool:
        """Returns False if no key has this name."""

    async def note_api_key_use(self, secret_hash: str, day: date) -> None:
        """Sets the day of the key's last use, unless a later one is stored.

        Ignores an unknown hash.
        """


class KnownApiKeys(Protocol):
    """This process's copy of the API keys."""

    async def has_keys(self) -> bool:
        """Whether a key exists that hasn't expired.

        Anybody may cause a call: it doesn't load the database, takes at most a second, and returns the last known
        result while the database is unavailable.
        """

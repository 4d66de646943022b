"""The rows of API keys."""

from dataclasses import asdict
from datetime import date, datetime

from sqlalchemy import ColumnElement, delete, select, update

from common.adapters.sql.accounts.tables import API_KEYS
from common.adapters.sql.connections.database import Database
from common.domain.accounts.api_key import ApiKey
from common.domain.accounts.principal import Role
from common.ports.store_slots import SlottedStore, changes, reads

_K = API_KEYS.c
_ALL = select(API_KEYS).where(_K.role.in_([role.value for role in Role]))


class ApiKeyStore(SlottedStore):
    """The API keys that an operator has made and not revoked."""

    def __init__(self, database: Database) -> None:
        self._db = database

    @changes
    async def add_api_key(self, key: ApiKey) -> bool:
        """Stores the key.

        Returns False and changes nothing if its name is taken.
        """
        new = self._db.insert(API_KEYS).values(asdict(key)).on_conflict_do_nothing(index_elements=[_K.name])
        return (await self._db.execute(new)).rowcount == 1

    @reads
    async def all_api_keys(self) -> list[ApiKey]:
        """Returns the keys, expired ones too, sorted by name.

        Leaves out a key whose role only a later version knows.
        """
        rows = (await self._db.execute(_ALL)).mappings()
        return sorted((ApiKey(**{**row, "role": Role(row["role"])}) for row in rows), key=lambda key: key.name)

    @changes
    async def remove_api_key(self, name: str) -> bool:
        """Returns False if no key has this name."""
        return (await self._db.execute(delete(API_KEYS).where(_K.name == name))).rowcount == 1

    @changes
    async def note_api_key_use(self, secret_hash: str, day: date) -> None:
        """Sets the day of the key's last use, unless a later one is stored.

        Ignores an unknown hash.
        """
        is_older = _K.last_used_on.is_(None) | (_K.last_used_on < day)
        await self._db.execute(update(API_KEYS).where(_K.secret_hash == secret_hash, is_older).values(last_used_on=day))


def has_key_ended(key_hash: ColumnElement[str], now: ColumnElement[datetime]) -> ColumnElement[bool]:
    """Returns whether a row belongs to an API key that was revoked or has expired.

    Readers ask this, and revoking marks no rows. A gateway accepts a revoked key for a few more seconds, so a mark
    would miss the rows that it writes meanwhile.
    """
    working = select(_K.secret_hash).where(_K.expires_at.is_(None) | (_K.expires_at > now))
    return key_hash.is_not(None) & key_hash.not_in(working)

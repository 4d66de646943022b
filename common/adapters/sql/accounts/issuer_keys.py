"""The rows of issuers' keys.

See IssuerKeyStore in common/ports/issuer.py.
"""

from collections.abc import Callable
from datetime import timedelta

from sqlalchemy import func, select

from common.adapters.sql.accounts.tables import ISSUER_KEYS
from common.adapters.sql.connections.database import Database
from common.ports.issuer import MAX_DOCUMENT_CHARACTERS

_K = ISSUER_KEYS.c
# A row this far in the future was written before the clock was set back. It must not block later fetches.
_FUTURE = timedelta(minutes=1)


class SqlIssuerKeyStore:
    def __init__(self, database: Database) -> None:
        self._database = database

    async def save(self, address: str, document: str, age: Callable[[], timedelta]) -> None:
        database = self._database
        async with database.connected() as connection:
            new = database.insert(ISSUER_KEYS).values(
                address=address, document=document, fetched_at=database.after(-age())
            )
            await connection.execute(
                new.on_conflict_do_update(
                    index_elements=[_K.address],
                    set_={"document": new.excluded.document, "fetched_at": new.excluded.fetched_at},
                    where=(_K.fetched_at < new.excluded.fetched_at) | (_K.fetched_at > database.after(_FUTURE)),
                )
            )

    async def load(self, address: str, max_age: timedelta) -> str | None:
        is_usable = (_K.fetched_at >= self._database.after(-max_age)) & (
            func.length(_K.document) <= MAX_DOCUMENT_CHARACTERS
        )
        found = await self._database.execute(select(_K.document).where(_K.address == address, is_usable))
        document: str | None = found.scalar()
        return document

"""The records by which a database proves that the object store is its own."""

from sqlalchemy import select

from common.adapters.sql.connections.database import Database
from common.adapters.sql.jobs.sign_record import replace_sign_record, sign_record
from common.adapters.sql.jobs.tables import CHORES
from common.adapters.sql.schema.database_id import current_instance, database_id, record_place
from common.domain.sign_of_life import SignRecord
from common.ports.store_slots import SlottedStore, changes, reads

# `transfer` records a chore as its receipt. This is the prefix of that chore's name.
TRANSFERRED = "transferred "
# A claim of the object store is such a row too.
CLAIM = "claim "


class Ownership(SlottedStore):
    """Tells this database from its clones, snapshots and standbys, which must not delete its objects.

    Each method is one transaction.
    """

    def __init__(self, database: Database) -> None:
        self._db = database

    @reads
    async def database_id(self) -> str:
        """Returns the random letters and digits that tell this database from others. Its clones share them."""
        return await database_id(self._db)

    @changes
    async def record_place(self) -> None:
        """Records that the database belongs where it is now, so that it no longer counts as a clone."""
        await record_place(self._db)

    @changes
    async def record_claim(self, token: bytes) -> None:
        """Records the token of a claim of the object store, beside the earlier ones."""
        await self._db.execute(self._db.insert(CHORES).values(name=CLAIM + token.hex(), due_at=self._db.current_time()))

    @reads
    async def has_claim(self, token: bytes) -> bool:
        """Returns whether the token was recorded."""
        claims = select(CHORES.c.name).where(CHORES.c.name == CLAIM + token.hex())
        return (await self._db.execute(claims)).first() is not None

    @reads
    async def instance(self) -> str:
        """Returns letters and digits that all programs of this database share, but no snapshot or standby of it.

        They change when the database's server restarts, which for SQLite is the machine.
        """
        return await current_instance(self._db)

    @reads
    async def sign_record(self) -> SignRecord | None:
        """Returns what the database knows about its sign of life, or None if it has never looked."""
        return await sign_record(self._db)

    @changes
    async def replace_sign_record(self, old: SignRecord | None, new: SignRecord) -> bool:
        """Replaces the record if it is still `old`, and returns whether it was."""
        return await replace_sign_record(self._db, old, new)

    @reads
    async def was_transferred(self) -> bool:
        """Returns whether `transfer` has copied a server's rows into this database."""
        receipts = select(CHORES.c.name).where(CHORES.c.name.startswith(TRANSFERRED)).limit(1)
        return (await self._db.execute(receipts)).first() is not None

"""All stores of one database behind one object, because most tests follow an image through several of them."""

from pathlib import Path
from typing import Any

from common.adapters.sql.connections.database import Database
from common.wiring import sql_stores


class AllStores:
    """Reads and sets each attribute on the store that has it, or else on the database.

    `ports`: the stores, for `Ports`.
    """

    def __init__(self, database: Any, **ports: Any) -> None:
        vars(self).update(database=database, ports=ports)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._owner_of(name), name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._owner_of(name), name, value)

    def __delattr__(self, name: str) -> None:
        delattr(self._owner_of(name), name)

    async def claim_next(self, *arguments, **options):
        """Claims a batch of one, and returns its job or None."""
        [job] = await self.claim_batch(*arguments, **options) or [None]
        return job

    def _owner_of(self, name: str) -> Any:
        return next((store for store in self.ports.values() if hasattr(type(store), name)), self.database)


class SqlStores(AllStores):
    def __init__(self, url: str, pool_size: int, time_limit_seconds: float, ca_file: Path | None = None) -> None:
        database = Database(url, pool_size, time_limit_seconds, ca_file)
        super().__init__(database, **vars(sql_stores(database)))

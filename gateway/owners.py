"""Finds out whose images links show. Links take turns by owner, but don't name one."""

import asyncio
from collections import OrderedDict
from uuid import UUID

from common.errors import Unavailable
from common.ports.image_store import ImageStore

# Of how many images the owner is remembered. Each takes about 300 bytes.
MOST_KNOWN = 100_000
# So many images can only wait for one query while the database hangs.
MOST_WANTED = 20_000


class Owners:
    """One query runs at a time, for all images that are wanted by then. So nobody waits for more than two."""

    def __init__(self, images: ImageStore) -> None:
        self._images = images
        self._known: OrderedDict[UUID, str | None] = OrderedDict()
        self._wanted: set[UUID] = set()
        self._next_query: asyncio.Task[None] | None = None
        self._querying = asyncio.Lock()

    def known(self, image_id: UUID) -> str | None:
        return self._known.get(image_id)

    async def find(self, image_id: UUID) -> str | None:
        """Returns the image's owner, or None if there was no such image. The image may be gone by now. Raises Unavailable."""
        if image_id not in self._known:
            if len(self._wanted) >= MOST_WANTED:
                raise Unavailable("database", "too many links wait for it")
            self._wanted.add(image_id)
            self._next_query = self._next_query or asyncio.create_task(self._query())
            await asyncio.shield(self._next_query)
        return self.known(image_id)

    async def _query(self) -> None:
        async with self._querying:
            wanted, self._wanted, self._next_query = self._wanted, set(), None
            self._known.update(dict.fromkeys(wanted) | await self._images.owners(wanted))
            while len(self._known) > MOST_KNOWN:
                self._known.popitem(last=False)

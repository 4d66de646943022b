"""Walk through the images that a command's filters select."""

from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any
from uuid import UUID

from common.domain.images.image import Image
from common.domain.images.list_filter import ListFilter
from common.ports import Ports

PAGE = 100
Retry = Callable[[Callable[[], Awaitable[Any]]], Awaitable[Any]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """A command's filters. An image must match every field that is set; `since` is inclusive, and `until` isn't."""

    owner: str | None = None
    tags: tuple[str, ...] = ()
    key_prefix: str | None = None
    since: datetime | None = None
    until: datetime | None = None

    async def pages(
        self, ports: Ports, retry: Retry = lambda call: call(), *, trashed: bool = False
    ) -> AsyncIterator[list[Image]]:
        """Yields the images outside the trash, or those in it, the oldest first.

        `retry` runs each query.
        """
        wanted = ListFilter(
            owner=self.owner, tags=self.tags, key_prefix=self.key_prefix, trashed=trashed, oldest_first=True
        )
        after = _first_id(self.since)
        end = _first_id(self.until) or UUID("f" * 32)
        while True:
            page = await retry(partial(ports.catalog.page, wanted, before=after, limit=PAGE))
            if not page or page[0].id >= end:
                return
            if images := [image for image in page if image.id < end and not image.deleted]:
                yield images
            after = page[-1].id

    async def used_pages(self, ports: Ports, retry: Retry, *, trashed: bool = False) -> AsyncIterator[list[Image]]:
        """Does what `pages` does, without the copies of sources that aren't pinned."""
        async for page in self.pages(ports, retry, trashed=trashed):
            copies = [image.id for image in page if image.is_copy]
            pinned = await retry(partial(ports.upkeep.pinned, copies)) if copies else ()
            yield [image for image in page if not image.is_copy or image.id in pinned]


def _first_id(time: datetime | None) -> UUID | None:
    """Returns the lowest id of an upload at this time. Ids begin with their milliseconds (RFC 9562, section 5.7)."""
    return UUID(int=max(0, int(time.timestamp() * 1000)) << 80) if time else None

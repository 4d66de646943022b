"""The ports to the cache of statuses, and to the notifications for readers that wait for a status."""

import asyncio
from contextlib import AbstractContextManager
from typing import Protocol
from uuid import UUID

from common.domain.images.image import Image

# How long a cache keeps an entry. So readers never see a status that is older than this, whatever goes wrong.
CACHED_SECONDS = 5
# Above every version of an image, and still exact as a floating-point number.
DELETED_VERSION = 2**53


class StatusCache(Protocol):
    """Copies of rows for readers.

    It may lose entries at any time, and forgets each after CACHED_SECONDS.
    """

    async def get(self, image_id: UUID) -> Image | None:
        """The image may be marked as deleted."""

    async def version(self, image_id: UUID) -> int:
        """Returns the version that `get` would return, or 0.

        Reads little, however large the entry is.
        """

    async def put(self, image: Image) -> None:
        """Never replaces a newer version by an older one."""

    async def put_and_notify(self, image: Image) -> None:
        """Does what `put` does, and then what `StatusNotifier.notify` does, in one exchange.

        It notifies even if the cache has a newer version.
        """

    async def put_deleted(self, image_id: UUID) -> None:
        """Replaces the entry by one with DELETED_VERSION and no image, so that a slow reader can't put it back."""

    async def check(self) -> None: ...


class StatusNotifier(Protocol):
    """Wakes readers that wait for an image's final state, in every process.

    Notifications may get lost.
    """

    async def notify(self, image_id: UUID) -> None: ...

    def subscribe(self, image_id: UUID | None) -> AbstractContextManager[asyncio.Event]:
        """The event is set at each notification of that image, or with None, of any image."""

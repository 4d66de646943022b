"""The port to those who wait for a status."""

import asyncio
from contextlib import AbstractContextManager
from typing import Protocol
from uuid import UUID


class StatusNotifier(Protocol):
    """Wakes readers that wait for an image's final state, in every process. Notifications may get lost."""

    async def notify(self, image_id: UUID) -> None: ...

    def subscribe(self, image_id: UUID | None) -> AbstractContextManager[asyncio.Event]:
        """The event is set at each notification of that image, or with None, of any image."""

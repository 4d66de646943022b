"""The port to what images' files say about themselves, and to the files that wait to be read for that."""

from collections.abc import Collection, Mapping
from datetime import timedelta
from typing import Protocol
from uuid import UUID

from common.domain.images.embedded import Embedded
from common.domain.images.image import Original


class EmbeddedStore(Protocol):
    """A new image that `needs_reading` is requested from the start. Give each method a few hundred ids at most."""

    async def record_embedded(self, found: Mapping[UUID, Embedded]) -> list[UUID]:
        """Stores the facts of those images that have none yet, ends their requests, and returns their ids.

        It writes no event. A power failure may undo it, until a later write commits.
        """

    async def request_readings(self, image_ids: Collection[UUID]) -> None:
        """Asks the workers to read those of the files that are neither read nor requested."""

    async def awaiting_reading(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of the images still wait to be read."""

    async def take_due_readings(self, limit: int, hold: timedelta) -> list[Original]:
        """Returns up to `limit` requested files, the earliest first. Nobody else gets them for the time `hold`."""

    async def give_up_reading(self, image_id: UUID) -> None:
        """Ends a request, and leaves the image without facts."""

"""The port to the events: what became final or was deleted, for those who want to be told."""

from collections.abc import Collection, Sequence
from datetime import timedelta
from typing import Protocol
from uuid import UUID

from common.domain.events.event import DEFAULT_TYPES, Event, EventType

# The position before the first event.
BEGINNING = UUID(int=0)


class EventLog(Protocol):
    """The events, in an order that never changes: once a reader has seen an event, none appears before it.

    The store writes an event in the same transaction that changes the image. Readers may see it a moment later.
    A reader's position is the id of the last event that they have seen, or BEGINNING.
    `owner`: whose events to read; None means everybody's. `types`: the only types that the reader sees.
    """

    async def add_invalidation(self, owner: str, image_id: UUID | None, keys: Sequence[str]) -> None:
        """Writes `image.invalidated` for a purge of the owner's image keys.

        `image_id`: None if the path has no image.

        The stores write it themselves when they trash, restore, move, replace, hide or delete an image, or change its
        focus.
        """

    async def latest_event(self, owner: str | None, types: Collection[EventType] = DEFAULT_TYPES) -> UUID:
        """Returns the position after which only new events follow."""

    async def events_after(
        self,
        position: UUID,
        owner: str | None,
        limit: int,
        keep_for: timedelta,
        types: Collection[EventType] = DEFAULT_TYPES,
    ) -> Sequence[Event]:
        """Returns the next events, up to `limit`, or none if there are no new ones.

        Raises EventsExpired if the position isn't one of these events, or if the next one is older than `keep_for`,
        because others between them may be gone.
        """

    async def restore_order(self) -> None:
        """Puts old events before new ones, if the database has moved to another server.

        Otherwise it is one quick query.

        The methods that read do that too. If there are many events, they raise Unavailable until all are in order.
        """

    async def forget_events(self, keep_for: timedelta, limit: int) -> int:
        """Deletes up to `limit` events that are older than `keep_for`, and returns how many.

        Of each owner's old events, the last one of each type stays. It is the position of readers who have missed
        nothing since.
        """

"""Read what became final or was deleted, in order."""

from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass
from datetime import timedelta
from uuid import UUID

from common.domain.event import Event, EventType
from common.domain.principal import Principal
from common.ports import Ports

PAGE_EVENTS = 100
PAGE_CHARACTERS = 256 * 1024

Describe = Callable[[Event], Awaitable[str]]
"""Does what `describe_event` does."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DescribedEvent:
    """`text`: the event as JSON, as its subscribers get it."""

    id: UUID
    type: EventType
    text: str


def visible_owner(principal: Principal) -> str | None:
    """Returns whose events the caller gets. None means everybody's."""
    return None if principal.is_admin else principal.subject


async def read_events(
    ports: Ports, caller: Principal, position: UUID, types: Collection[EventType], keep_for: timedelta, describe: Describe
) -> list[DescribedEvent]:
    """Returns the caller's next events of these types after a position, as many as fit into a page, or none.

    Raises EventsExpired if events after this position may be gone."""
    page: list[DescribedEvent] = []
    size = 0
    for event in await ports.events.events_after(position, visible_owner(caller), PAGE_EVENTS, keep_for, types):
        text = await describe(event)
        page.append(DescribedEvent(id=event.id, type=event.type, text=text))
        size += len(page[-1].text)
        if size > PAGE_CHARACTERS:
            break
    return page

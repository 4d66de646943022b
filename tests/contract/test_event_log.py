"""What EventLog promises, of every adapter and the fake."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from sqlalchemy import insert

from common.adapters.sql.events.log import BEGINNING, EventLog
from common.adapters.sql.events.tables import EVENTS
from common.domain.events.event import Event, EventType
from common.domain.ids import uuid7
from common.errors import EventsExpired
from tests.support.polling import eventually
from tests.support.rows.stores import AllStores, SqlStores
from tests.support.worlds.fakes import FakeEventLog

WEEK = timedelta(days=7)
HOUR = timedelta(hours=1)


@pytest.fixture
def events(images: AllStores) -> EventLog:
    return images if isinstance(images, SqlStores) else FakeEventLog()


async def add(
    events: EventLog,
    count: int = 1,
    owner: str = "alice",
    age: timedelta = HOUR,
    kind: EventType = EventType.IMAGE_COMPLETED,
) -> list[Event]:
    at = datetime.now(UTC) - age
    values: dict[str, Any] = {"type": kind, "owner": owner, "created_at": at}
    added = [Event(id=uuid7(), image_id=uuid7(), row_id=uuid7(), **values) for _ in range(count)]
    for event in added:
        if isinstance(events, FakeEventLog):
            events.events.append(event)
        else:
            assert isinstance(events, SqlStores)
            ids = {"id": event.id, "image_id": event.image_id, "row_id": event.row_id}
            await events.execute(insert(EVENTS).values(**ids, **values))

    async def are_visible() -> bool:
        return await events.latest_event(None, [kind]) == added[-1].id

    # On PostgreSQL, other transactions of the same server may delay that.
    await eventually(are_visible, "the events to be visible")
    return added


async def test_events_are_read_in_order_from_any_position(events: EventLog) -> None:
    assert await events.latest_event(None) == BEGINNING
    assert await events.events_after(BEGINNING, None, 10, WEEK) == []
    added = await add(events, 5)

    assert await events.latest_event(None) == added[-1].id
    assert await events.events_after(BEGINNING, None, 10, WEEK) == added
    assert await events.events_after(added[1].id, None, 2, WEEK) == added[2:4]
    assert await events.events_after(added[-1].id, None, 10, WEEK) == []


async def test_an_owner_reads_their_own_events_alone(events: EventLog) -> None:
    [first], [others], [last] = [await add(events, owner=owner) for owner in ("alice", "bob", "alice")]

    assert await events.events_after(BEGINNING, "alice", 10, WEEK) == [first, last]
    assert await events.events_after(first.id, None, 10, WEEK) == [others, last]
    assert await events.latest_event("bob") == others.id
    assert await events.latest_event("carol") == BEGINNING
    with pytest.raises(EventsExpired):
        await events.events_after(others.id, "alice", 10, WEEK)


async def test_a_position_expires_when_a_later_event_does(events: EventLog) -> None:
    old = await add(events, 3, age=WEEK + HOUR)
    assert await events.events_after(old[-1].id, "alice", 10, WEEK) == []
    new = await add(events, 2)

    assert await events.events_after(old[-1].id, "alice", 10, WEEK) == new
    for position in (BEGINNING, old[0].id, old[1].id, uuid7()):
        with pytest.raises(EventsExpired):
            await events.events_after(position, "alice", 10, WEEK)


async def test_old_events_are_forgotten_up_to_the_last_one_of_each_owner(events: EventLog) -> None:
    old = await add(events, 4, age=WEEK + HOUR)
    [others] = await add(events, owner="bob", age=WEEK + HOUR)
    new = await add(events, 2)

    assert [await events.forget_events(WEEK, 2) for _ in range(3)] == [2, 1, 0]

    assert await events.events_after(BEGINNING, None, 10, 2 * WEEK) == [old[-1], others, *new]
    assert await events.events_after(old[-1].id, "alice", 10, WEEK) == new
    assert await events.events_after(others.id, "bob", 10, WEEK) == []


async def test_events_of_other_types_cost_no_reader_their_position(events: EventLog) -> None:
    [seen] = await add(events, age=WEEK + HOUR)
    invalidations = await add(events, 3, age=WEEK + HOUR, kind=EventType.IMAGE_INVALIDATED)
    assert await events.latest_event("alice") == seen.id

    assert await events.forget_events(WEEK, 10) == 2

    new = await add(events)
    assert await events.events_after(seen.id, "alice", 10, WEEK) == new
    assert await events.events_after(invalidations[-1].id, "alice", 10, WEEK, [EventType.IMAGE_INVALIDATED]) == []
    with pytest.raises(EventsExpired):
        await events.events_after(seen.id, "alice", 10, WEEK, list(EventType))

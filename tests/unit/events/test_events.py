"""`GET /api/v1/events`: a stream that goes on from where its reader was, and pages for those who poll."""

import asyncio
import json
import time
from collections.abc import Mapping
from contextlib import AsyncExitStack
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest.mock import Mock, patch
from uuid import UUID

import pytest
from prometheus_client import REGISTRY

from common.domain.delivery.cache_tags import key_tag
from common.domain.events.event import Event, EventType
from common.domain.ids import uuid7
from gateway.admission import Limit, Shares
from gateway.events.read_events import PAGE_EVENTS, SHORTEST_PAUSE_SECONDS
from tests.support.api.event_streams import EVENTS, stream
from tests.support.api.gateway import ADMIN, ALICE, BOB, World, slug, unavailable
from tests.support.virtual_time import in_virtual_time, now

JSON = {"Accept": "application/json"}


async def tell(world: World, owner: str = "alice", age: timedelta = timedelta(0), *, notifies: bool = True) -> Event:
    """An image of that owner was deleted."""
    image_id = uuid7()
    at = datetime.now(UTC) - age
    event = Event(
        id=uuid7(), type=EventType.IMAGE_DELETED, image_id=image_id, row_id=image_id, owner=owner, created_at=at
    )
    world.events.events.append(event)
    if notifies:
        await world.notifier.notify(image_id)
    return event


async def page(world: World, headers: Mapping[str, str] = ALICE, **query: str) -> tuple[list[str], str]:
    response = await world.http.get(EVENTS, headers={**headers, **JSON}, params=query)
    assert response.status_code == 200, response.text
    assert response.headers["Content-Type"] == "application/json"
    return [item["id"] for item in response.json()["items"]], response.json()["next"]


@in_virtual_time
async def test_a_stream_tells_what_happens_from_now_on(world: World) -> None:
    await tell(world)
    async with stream(world) as client:
        event = await tell(world)
        part = await client.part()

    assert client.headers["content-type"] == "text/event-stream; charset=utf-8"
    assert "content-length" not in client.headers
    assert part is not None
    first, second, third, *rest = part.split("\n")
    assert (first, second, rest) == (f"id: {event.id}", "event: image.deleted", ["", ""])
    assert json.loads(third.removeprefix("data: ")) == {
        "id": str(event.id),
        "type": "image.deleted",
        "timestamp": event.created_at.isoformat().replace("+00:00", "Z"),
        "data": {"id": str(event.image_id)},
    }


@in_virtual_time
async def test_events_arrive_without_notifications(world: World) -> None:
    async with stream(world) as client:
        event = await tell(world, notifies=False)
        assert await client.ids(1) == [str(event.id)]


@in_virtual_time
async def test_an_event_that_comes_while_a_stream_reads_is_not_missed(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    events_after = world.events.events_after
    read = asyncio.Event()
    go_on = asyncio.Event()

    async def slowly(position: UUID, owner: str | None, *rest: Any) -> Any:
        found = await events_after(position, owner, *rest)
        if owner == "alice" and not read.is_set():
            read.set()
            await go_on.wait()
        return found

    monkeypatch.setattr(world.events, "events_after", slowly)
    async with stream(world, ADMIN) as other, stream(world) as client:
        await read.wait()
        event = await tell(world)
        assert await other.ids(1) == [str(event.id)]
        go_on.set()

        assert await client.ids(1) == [str(event.id)]


@in_virtual_time
async def test_a_reader_goes_on_from_any_position(world: World) -> None:
    told = [str((await tell(world)).id) for _ in range(250)]

    async with stream(world, ALICE | {"Last-Event-ID": told[9]}) as client:
        assert await client.ids(240) == told[10:]
        new = await tell(world)
        assert await client.ids(1) == [str(new.id)]
    async with stream(world, query=f"after={told[-1]}") as client:
        assert await client.ids(1) == [str(new.id)]
    # A client that reconnects sends its first address again.
    async with stream(world, ALICE | {"Last-Event-ID": told[-1]}, f"after={told[0]}") as client:
        assert await client.ids(1) == [str(new.id)]


@in_virtual_time
async def test_pages_for_those_who_poll(world: World) -> None:
    assert await page(world) == ([], str(UUID(int=0)))
    told = [str((await tell(world)).id) for _ in range(150)]

    assert await page(world) == ([], told[-1])
    assert await page(world, after=str(UUID(int=0))) == (told[:100], told[99])
    assert await page(world, after=told[99]) == (told[100:], told[-1])
    assert await page(world, after=told[-1]) == ([], told[-1])


@in_virtual_time
async def test_nobody_gets_events_of_others_but_an_admin(world: World) -> None:
    async with stream(world) as alice, stream(world, BOB) as bob, stream(world, ADMIN) as admin:
        told = [str((await tell(world, owner)).id) for owner in ("alice", "bob", "alice")]
        assert await alice.ids(2) == [told[0], told[2]]
        assert await bob.ids(1) == [told[1]]
        assert await admin.ids(3) == told
        assert alice.parts.empty()
        assert bob.parts.empty()
    assert await page(world, BOB, after=str(UUID(int=0))) == ([told[1]], told[1])
    assert slug(await world.http.get(EVENTS, headers=BOB, params={"after": told[0]})) == (410, "events-expired")


@pytest.mark.parametrize(
    ("accept", "expected"),
    [
        ("*/*", "text/event-stream"),
        ("text/event-stream", "text/event-stream"),
        ("text/*, application/json;q=0.9", "text/event-stream"),
        ("application/json, text/event-stream", "text/event-stream"),
        ("application/json", "application/json"),
        ("application/json, text/plain, */*", "application/json"),
        ("text/event-stream;q=0.5, application/json", "application/json"),
    ],
)
@in_virtual_time
async def test_the_client_chooses_between_stream_and_page(world: World, accept: str, expected: str) -> None:
    response = await world.http.head(EVENTS, headers=ALICE | {"Accept": accept})
    assert response.headers["Content-Type"].partition(";")[0] == expected


@in_virtual_time
async def test_refusals(world: World) -> None:
    old = await tell(world, age=timedelta(days=8))
    await tell(world, age=timedelta(days=7, minutes=1))
    for headers, query, expected in [
        ({}, {"after": str(old.id)}, (410, "events-expired")),
        ({"Last-Event-ID": str(uuid7())}, {}, (410, "events-expired")),
        ({}, {"after": "1"}, (422, "validation")),
        ({}, {"types": "image.deleted,test"}, (422, "validation")),
        ({}, {"types": ""}, (422, "validation")),
        ({"Last-Event-ID": "1"}, {}, (422, "validation")),
        ({"Accept": "image/png"}, {}, (406, "not-acceptable")),
    ]:
        assert slug(await world.http.get(EVENTS, headers=ALICE | headers, params=query)) == expected


@in_virtual_time
async def test_a_quiet_stream_has_heartbeats(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.events.routes.HEARTBEAT_SECONDS", 0.01)
    async with stream(world) as client:
        assert [await client.part() for _ in range(3)] == [":\n\n"] * 3


@in_virtual_time
async def test_a_stop_of_the_gateway_ends_streams(world: World) -> None:
    async with stream(world) as client:
        world.app.state.gateway.stopping.set()
        assert await client.part() is None


@in_virtual_time
async def test_a_stream_ends_when_its_token_expires(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.events.routes.time", Mock(wraps=time, time=now))
    token = world.tokens.principals["alice-token"]
    world.tokens.principals["alice-token"] = replace(token, expires_at=2)
    async with stream(world) as client:
        parts = [await client.part(), await client.part()]
    assert parts[-1] is None
    assert now() == pytest.approx(2)


@in_virtual_time
async def test_an_outage_of_the_database_delays_events(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.events.routes.LONGEST_PAUSE_SECONDS", 0.01)
    monkeypatch.setattr("gateway.events.read_events.LONGEST_PAUSE_SECONDS", 0.01)
    async with stream(world) as client:
        with monkeypatch.context() as outage:
            outage.setattr(world.events, "events_after", unavailable)
            event = await tell(world)
            assert slug(await world.http.get(EVENTS, headers=ALICE | JSON, params={"after": str(event.id)}))[0] == 503
        assert await client.ids(1) == [str(event.id)]


@in_virtual_time
async def test_one_caller_leaves_streams_for_others(world: World) -> None:
    world.app.state.gateway.limits.streams = Limit("event streams", Shares(2, 0))
    async with stream(world), stream(world, BOB):
        assert REGISTRY.get_sample_value("image_processor_event_streams") == 2
        async with stream(world) as refused:
            assert refused.status == 503
    async with stream(world) as client:
        assert client.status == 200
    assert REGISTRY.get_sample_value("image_processor_event_streams") == 0


@in_virtual_time
async def test_many_streams_with_many_events_leave_time_for_others(world: World) -> None:
    """The streams share each page that is read, and let other tasks run after each one that they send."""
    async with AsyncExitStack() as opening:
        clients = [await opening.enter_async_context(stream(world)) for _ in range(20)]
        with patch.object(world.events, "events_after", wraps=world.events.events_after) as reads:
            told = [str((await tell(world)).id) for _ in range(3 * PAGE_EVENTS)]

            assert [await client.ids(len(told)) for client in clients] == [told] * len(clients)
        assert reads.call_count < len(clients)
        assert {client.most_in_a_turn for client in clients} == {1}


@in_virtual_time
async def test_a_query_is_not_cancelled_when_the_last_stream_ends(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That would cost a connection to the database."""
    began = asyncio.Event()
    going_on = asyncio.Event()
    ended = asyncio.Event()
    latest = world.events.latest_event

    async def slow_for_all_owners(owner: str | None, *types: Any) -> UUID:
        if owner is None:
            began.set()
            await going_on.wait()
            ended.set()
        return await latest(owner)

    monkeypatch.setattr(world.events, "latest_event", slow_for_all_owners)
    async with stream(world):
        await began.wait()

    going_on.set()

    await asyncio.wait_for(ended.wait(), 5)


@in_virtual_time
async def test_an_event_does_not_wait_while_those_of_another_owner_are_read_with_pauses(world: World) -> None:
    async with stream(world) as client:
        await tell(world)
        await client.ids(1)

        for _ in range(10 * PAGE_EVENTS):
            await tell(world, "bob", notifies=False)
        event = await tell(world)
        told_at = now()

        assert await client.ids(1) == [str(event.id)]
        assert now() - told_at < 3 * SHORTEST_PAUSE_SECONDS


@pytest.mark.parametrize("earlier", [0, 1])
@in_virtual_time
async def test_a_reader_that_reconnects_before_its_first_event_misses_nothing(world, earlier):
    for _ in range(earlier):
        await tell(world)
    async with stream(world) as client:
        position = client.first.split()[1]
        assert client.first == f"id: {position}\n\n"
    missed = await tell(world)

    async with stream(world, ALICE | {"Last-Event-ID": position}) as client:
        assert await client.ids(1) == [str(missed.id)]


@in_virtual_time
async def test_only_readers_who_name_invalidations_get_them(world: World) -> None:
    only = "types=image.invalidated"
    both = "types=image.invalidated,image.deleted"
    async with stream(world) as usual, stream(world, query=only) as purging, stream(world, query=both) as curious:
        await world.events.add_invalidation("alice", None, ["shop/red.jpg"])
        purged = str(world.events.events[-1].id)
        assert await purging.ids(1) == [purged]
        deleted = str((await tell(world)).id)
        assert await usual.ids(1) == [deleted]
        assert await curious.ids(2) == [purged, deleted]
        assert purging.parts.empty()
    assert await page(world, after=str(UUID(int=0))) == ([deleted], deleted)
    assert await page(world, after=str(UUID(int=0)), types="image.invalidated") == ([purged], purged)


@in_virtual_time
async def test_an_invalidation_has_the_tags_of_its_image_and_path(world: World) -> None:
    image_id = uuid7()
    for each in (image_id, None):
        await world.events.add_invalidation("alice", each, ["shop/red.jpg"])
    query = {"after": str(UUID(int=0)), "types": "image.invalidated"}

    items = (await world.http.get(EVENTS, headers=ALICE | JSON, params=query)).json()["items"]

    tag = key_tag(world.app.state.gateway.settings.signing_keys[0], "alice", "shop/red.jpg")
    assert [item["data"] for item in items] == [
        {"id": str(image_id), "tags": [str(image_id), tag]},
        {"id": None, "tags": [tag]},
    ]

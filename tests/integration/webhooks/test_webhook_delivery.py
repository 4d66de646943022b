"""Workers send events to real receivers."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
from sqlalchemy import delete

from cli.access.keys.add_api_key import add_api_key
from common.adapters.sql.jobs.tables import CHORES
from common.adapters.web.client import HttpWebClient
from common.config.settings import Settings
from common.domain.accounts.api_key import hash_of
from common.domain.accounts.principal import Role
from common.domain.delivery.cache_tags import key_tag
from common.domain.events.event import Event, EventType
from common.domain.events.webhook import Delivery, DeliveryStatus, Webhook
from tests.support.api.gateway import World
from tests.support.api.webhooks import SECRET, webhook
from tests.support.polling import eventually
from tests.support.rows.image_stores import completed, failed
from tests.support.rows.stores import SqlStores
from tests.support.servers.databases import opened, postgres_database, sqlite_database
from tests.support.servers.receivers import Receiver
from tests.support.servers.sockets import ScriptedHttp, Server, silence
from worker.app import delivery_policy
from worker.upkeep.do_chores import UpkeepPolicy, do_chores
from worker.webhooks.deliver_webhooks import Deliveries, DeliveryPolicy

pytestmark = pytest.mark.slow

HOLD = timedelta(minutes=1)
QUICKLY = 0.05
# For the sender's own rules. tests/contract/test_webhooks.py compares the databases.
on_sqlite = pytest.mark.parametrize("url", ["sqlite"], indirect=True)


@pytest.fixture(params=["sqlite", "postgres"])
async def url(request: pytest.FixtureRequest, tmp_path: Path, postgres_template: str) -> AsyncIterator[str]:
    """That of an empty database."""
    async with AsyncExitStack() as stack:
        if request.param == "sqlite":
            url = sqlite_database(tmp_path)
        else:
            url = await stack.enter_async_context(
                postgres_database(request.getfixturevalue("postgres_url"), postgres_template)
            )
        yield url


@pytest.fixture
async def store(url: str) -> AsyncIterator[SqlStores]:
    async with opened(url) as store:
        yield store


@asynccontextmanager
async def working(store: SqlStores, hold: timedelta = HOLD, seconds: float = 10) -> AsyncIterator[None]:
    """Sends deliveries as a worker does.

    At the end, it is killed: what it was doing stays undone.
    """
    web = HttpWebClient(["localhost"], seconds)
    world = World()
    ports = replace(world.ports, **store.ports | {"webhooks": store}, web=web)
    policy = DeliveryPolicy(
        hold=hold, link_keys=delivery_policy(Settings()).link_keys, link_of=lambda row: f"link of {row.id}"
    )

    async def wakeups():
        while True:
            yield
            await asyncio.sleep(QUICKLY)

    running = asyncio.create_task(Deliveries(ports, policy).run(wakeups(), asyncio.Event()))
    try:
        yield
    finally:
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running
        await web.close()


async def added(store: SqlStores, server: Server, **changes: Any) -> Webhook:
    new = webhook(url=f"http://localhost:{server.address.partition(':')[2]}/hook", **changes)
    await store.add_webhook(new, 10)
    return new


async def until(store: SqlStores, webhook: Webhook, status: DeliveryStatus, count: int = 1) -> list[Delivery]:
    """Waits until so many deliveries have that status."""

    async def found() -> list[Delivery]:
        deliveries = [each for each in await store.deliveries(webhook.id, None, 100) if each.status is status]
        return deliveries if len(deliveries) == count else []

    return await eventually(found, f"{count} deliveries that are {status}")


async def test_a_receiver_verifies_what_it_gets_with_the_library(store: SqlStores) -> None:
    receiver = Receiver()
    async with Server(receiver) as server, working(store):
        hook = await added(store, server)
        done = await completed(store)
        lost = await failed(store)
        await until(store, hook, DeliveryStatus.DELIVERED, 2)

    assert sorted(receiver.told) == sorted([("image.completed", str(done.id)), ("image.failed", str(lost.id))])
    content = next(message.verified(SECRET) for message in receiver.received if b"image.completed" in message.body)
    assert content["data"]["result"]["url"] == f"link of {done.id}"
    assert {message.id for message in receiver.received} == {
        message.verified(SECRET)["id"] for message in receiver.received
    }


async def test_an_invalidation_arrives_with_the_tag_of_its_path(store: SqlStores) -> None:
    receiver = Receiver()
    async with Server(receiver) as server, working(store):
        hook = await added(store, server, types=(EventType.IMAGE_INVALIDATED,))
        await store.add_invalidation("alice", None, ["shop/red.jpg"])
        [waiting] = await store.deliveries(hook.id, None, 10)
        await store.retry_delivery(hook.id, waiting.event.id)  # so that it is due now
        await until(store, hook, DeliveryStatus.DELIVERED)

    tag = key_tag(Settings().signing_keys[0], "alice", "shop/red.jpg")
    assert receiver.received[0].verified(SECRET)["data"] == {"id": None, "tags": [tag]}


@on_sqlite
async def test_a_failed_delivery_is_repeated_with_the_same_id(store: SqlStores) -> None:
    receiver = Receiver([500, 302])
    async with Server(receiver) as server, working(store):
        hook = await added(store, server)
        await completed(store)
        for response in ("500", "302"):
            # mypy knows no type for a lambda's default
            (waiting,) = await eventually(
                lambda response=response: _failed_with(store, hook, response), f"the answer {response}"
            )  # type: ignore[misc]
            assert waiting.due_at is not None
            await store.retry_delivery(hook.id, waiting.event.id)
        (delivered,) = await until(store, hook, DeliveryStatus.DELIVERED)

    assert (delivered.attempts, delivered.last_status, delivered.last_error) == (3, 204, None)
    assert receiver.ids == [str(delivered.event.id)] * 3


async def _failed_with(store: SqlStores, hook: Webhook, response: str) -> list[Delivery]:
    return [each for each in await store.deliveries(hook.id, None, 10) if response in (each.last_error or "")]


class Forgetful(SqlStores):
    """Is killed before it can note that something was delivered."""

    async def note_delivered(self, delivery: Delivery, status: int) -> None:
        await asyncio.Event().wait()


async def test_a_worker_that_dies_before_it_notes_a_delivery_causes_a_repetition_with_the_same_id(
    url: str, store: SqlStores
) -> None:
    receiver = Receiver()
    async with Server(receiver) as server:
        hook = await added(store, server)
        await completed(store)
        dying = Forgetful(url, 2, 10)
        async with working(dying, hold=timedelta(0)):
            await eventually(lambda: _received(receiver, 1), "the first message")
        await dying.close()
        async with working(store):
            await until(store, hook, DeliveryStatus.DELIVERED)

    assert len(receiver.ids) > 1
    assert len(set(receiver.ids)) == 1


async def _received(receiver: Receiver, count: int) -> bool:
    return len(receiver.received) >= count


async def test_two_workers_send_each_event_once(url: str, store: SqlStores) -> None:
    receiver = Receiver()
    async with Server(receiver) as server, opened(url) as other, working(store), working(other):
        hook = await added(store, server)
        images = [await completed(store) for _ in range(40)]
        await until(store, hook, DeliveryStatus.DELIVERED, 40)

    assert sorted(image for _, image in receiver.told) == [str(image.id) for image in images]


@on_sqlite
async def test_a_receiver_that_hangs_delays_no_other(store: SqlStores, monkeypatch: pytest.MonkeyPatch) -> None:
    # Fewer places than the hanging receiver could take.
    monkeypatch.setattr("worker.webhooks.deliver_webhooks.AT_ONCE", 4)
    receiver = Receiver()
    async with Server(silence) as hanging, Server(receiver) as quick, working(store, seconds=60):
        stuck = await added(store, hanging)
        hook = await added(store, quick, owner="bob")
        for _ in range(20):
            await completed(store)
        await eventually(lambda: _is_called(hanging), "the hanging receiver to be called")
        for _ in range(20):
            await completed(store, owner="bob")
        await until(store, hook, DeliveryStatus.DELIVERED, 20)
        await until(store, stuck, DeliveryStatus.PENDING, 20)


async def _is_called(server: Server) -> bool:
    return server.connections > 1


@on_sqlite
async def test_a_receiver_that_returns_410_is_never_called_again(store: SqlStores) -> None:
    receiver = Receiver([410])
    async with Server(receiver) as server, working(store):
        hook = await added(store, server)
        await completed(store)
        await until(store, hook, DeliveryStatus.FAILED)
        disabled = await eventually(lambda: _disabled(store, hook.id), "the webhook to be disabled")
    assert disabled is not None
    assert disabled.disabled_reason == "The receiver responded with 410 (Gone)."
    assert len(receiver.received) == 1


async def _disabled(store: SqlStores, webhook_id: UUID) -> Webhook | None:
    found = await store.webhook(webhook_id)
    return None if found is None or found.enabled else found


@on_sqlite
async def test_an_address_in_this_network_is_not_called(store: SqlStores) -> None:
    receiver = Receiver()
    async with Server(receiver) as server, working(store):
        hook = webhook(url=f"https://{server.address}/")
        await store.add_webhook(hook, 10)
        await completed(store)
        await eventually(lambda: _failed_with(store, hook, "no public address"), "the refusal")
    assert receiver.received == []


@on_sqlite
async def test_a_sender_pauses_after_a_call_without_a_response(
    store: SqlStores, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("worker.webhooks.deliver_webhooks.OF_ONE_WEBHOOK", 1)
    monkeypatch.setattr("worker.webhooks.deliver_webhooks.NO_RESPONSE_PAUSE_SECONDS", 60)

    async with Server(Receiver()) as server, working(store):
        dead = webhook(url=f"https://{server.address}/hook")
        await store.add_webhook(dead, 10)
        alive = await added(store, server)
        for _ in range(10):
            await completed(store)
        await until(store, alive, DeliveryStatus.DELIVERED, 10)

    assert sum(each.attempts for each in await store.deliveries(dead.id, None, 100)) <= 1


@on_sqlite
async def test_deliveries_are_kept_as_long_as_events(store: SqlStores) -> None:
    hook = webhook()
    await store.add_webhook(hook, 1)
    ports = replace(World().ports, upkeep=store, health=store)

    async def chores(keep_events_for: timedelta) -> int:
        policy = UpkeepPolicy(sweep_every=HOLD, grace=HOLD, keep_events_for=keep_events_for)
        await store.execute(delete(CHORES))
        await do_chores(ports, policy)
        return len(await store.deliveries(hook.id, None, 10))

    await completed(store)
    assert await chores(HOLD) == 1
    assert await chores(timedelta(0)) == 0


@on_sqlite
async def test_events_of_one_owner_that_take_long_to_read_delay_no_other(
    store: SqlStores, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def describe(_: object, event: Event, *__: object) -> str:
        if event.owner != "bob":
            is_reading.set()
            await asyncio.Event().wait()
        return "{}"

    is_reading = asyncio.Event()
    monkeypatch.setattr("worker.webhooks.deliver_webhooks.describe_event", describe)
    async with Server(Receiver()) as server:
        for _ in range(5):
            await added(store, server)
        hook = await added(store, server, owner="bob")
        await completed(store)
        async with working(store):
            await is_reading.wait()
            await completed(store, owner="bob")
            await until(store, hook, DeliveryStatus.DELIVERED)


@on_sqlite
async def test_large_events_of_one_owner_leave_time_for_pictures(
    store: SqlStores, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def describe(*_: object) -> str:
        times.append(asyncio.get_running_loop().time())
        return "{}".ljust(100_000)

    times: list[float] = []
    monkeypatch.setattr("worker.webhooks.deliver_webhooks.describe_event", describe)
    async with Server(Receiver()) as server:
        hook = await added(store, server)
        for _ in range(5):
            await completed(store)
        async with working(store):
            await until(store, hook, DeliveryStatus.DELIVERED, 5)
    assert times[-1] - times[0] > 0.5


async def test_a_receiver_may_ask_for_a_longer_pause(store):
    busy = ScriptedHttp(b"HTTP/1.1 429 Too Many Requests\r\nRetry-After: 3600\r\nContent-Length: 0\r\n\r\n")
    async with Server(busy) as server, working(store):
        hook = await added(store, server)
        await completed(store)
        (waiting,) = await eventually(lambda: _failed_with(store, hook, "429"), "the answer")

    assert timedelta(minutes=60) <= waiting.due_at - waiting.last_attempt_at < timedelta(minutes=73)


async def test_a_sender_that_is_at_work_stops_when_the_key_is_revoked(store: SqlStores, monkeypatch) -> None:
    monkeypatch.setattr("worker.webhooks.deliver_webhooks.OF_ONE_WEBHOOK", 1)
    secret = await add_api_key(store.ports["api_keys"], "backend", "alice", Role.USER)
    receiver = Receiver()

    async def revoking(reader, writer):
        await store.remove_api_key("backend")
        await receiver(reader, writer)

    async with Server(revoking) as server, Server(Receiver()) as other_server:
        hook = await added(store, server, key_name="backend", key_hash=hash_of(secret))
        for _ in range(3):
            await completed(store)
        async with working(store):
            await until(store, hook, DeliveryStatus.DELIVERED)
            # A sender that went on would be done before this one.
            other = await added(store, other_server)
            for _ in range(3):
                await completed(store)
            await until(store, other, DeliveryStatus.DELIVERED, 3)

    assert len(receiver.told) == 1
    assert len(await until(store, hook, DeliveryStatus.PENDING, 5)) == 5

"""What the databases promise about webhooks and deliveries."""

import asyncio
from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest
from sqlalchemy import insert, select, update

from common.adapters.sql.events.log import BEGINNING
from common.adapters.sql.events.tables import DELIVERIES, EVENTS, WEBHOOKS
from common.domain.events.event import EventType
from common.domain.events.webhook import Delivery, DeliveryStatus, Webhook
from common.domain.ids import uuid7
from common.errors import TooManyWebhooks
from tests.support.api.webhooks import webhook
from tests.support.rows.image_stores import HOUR, completed, failed
from tests.support.rows.stores import AllStores, SqlStores

pytestmark = pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
NOW = timedelta(0)


@pytest.fixture
def store(images: AllStores) -> SqlStores:
    assert isinstance(images, SqlStores)
    return images


async def added(store: SqlStores, **changes: object) -> Webhook:
    new = webhook(**changes)
    await store.add_webhook(new, 10)
    return new


async def waiting(store: SqlStores, webhook: Webhook) -> list[tuple[EventType, UUID]]:
    return [(each.event.type, each.event.image_id) for each in await store.deliveries(webhook.id, None, 10)]


async def taken(store: SqlStores, webhook: Webhook, hold: timedelta = HOUR) -> Delivery:
    delivery = await store.take_delivery(webhook.id, hold)
    assert delivery is not None
    return delivery


async def test_an_event_is_delivered_to_the_webhooks_that_want_it(store: SqlStores) -> None:
    all_of_alice = await added(store)
    everybodys = await added(store, owner="*")
    failures = await added(store, types=(EventType.IMAGE_FAILED,))
    bobs = await added(store, owner="bob")
    disabled = await added(store)
    assert await store.disable_webhook(disabled.id, "Because.")

    done = await completed(store, owner="alice")
    lost = await failed(store, owner="alice")

    told = [(EventType.IMAGE_FAILED, lost.id), (EventType.IMAGE_COMPLETED, done.id)]
    assert await waiting(store, all_of_alice) == await waiting(store, everybodys) == told
    assert await waiting(store, failures) == told[:1]
    assert await waiting(store, bobs) == await waiting(store, disabled) == []
    assert {each.id for each in await store.due_webhooks()} == {all_of_alice.id, everybodys.id, failures.id}


async def test_each_delivery_is_taken_once_until_its_hold_is_over(store: SqlStores) -> None:
    hook = await added(store)
    images = {(await completed(store, owner="alice")).id for _ in range(5)}

    found = await asyncio.gather(*(store.take_delivery(hook.id, HOUR) for _ in range(8)))

    assert sorted(each.event.image_id for each in found if each) == sorted(images)
    assert await store.due_webhooks() == []


async def test_a_delivery_whose_worker_died_is_due_again(store: SqlStores) -> None:
    hook = await added(store)
    await completed(store, owner="alice")

    first = await taken(store, hook, NOW)
    second = await taken(store, hook)

    assert first.event == second.event
    assert (first.attempts, second.attempts) == (1, 2)

    # The first one's failure comes too late to count. A success always counts.
    await store.note_failed(first, 500, "Too late.", None)
    assert (await store.deliveries(hook.id, None, 1))[0].status is DeliveryStatus.PENDING
    await store.note_delivered(first, 200)
    await store.note_failed(second, 500, "Sent twice.", NOW)
    delivered = (await store.deliveries(hook.id, None, 1))[0]
    assert (delivered.status, delivered.last_status, delivered.due_at) == (DeliveryStatus.DELIVERED, 200, None)


async def test_a_failed_attempt_is_repeated_until_the_last_one(store: SqlStores) -> None:
    hook = await added(store)
    await completed(store, owner="alice")

    await store.note_failed(await taken(store, hook), 500, "Broken.", NOW)
    await store.note_failed(await taken(store, hook), None, "Away.", None)

    delivery = (await store.deliveries(hook.id, None, 1))[0]
    assert (delivery.status, delivery.attempts, delivery.last_status) == (DeliveryStatus.FAILED, 2, None)
    assert (delivery.last_error, delivery.due_at) == ("Away.", None)
    assert await store.due_webhooks() == []

    assert await store.retry_delivery(hook.id, delivery.event.id)
    assert (await taken(store, hook)).attempts == 3
    assert await store.retry_delivery(hook.id, uuid7()) is None


async def test_a_webhook_is_disabled_only_if_nothing_was_delivered_for_so_long(store: SqlStores) -> None:
    hook = await added(store)
    for _ in range(2):
        await completed(store, owner="alice")
    assert not await store.disable_webhook(hook.id, "It never failed.", NOW)

    await store.note_failed(await taken(store, hook), 500, "Broken.", None)
    assert not await store.disable_webhook(hook.id, "It has just begun to fail.", HOUR)
    await store.note_delivered(await taken(store, hook), 200)
    assert not await store.disable_webhook(hook.id, "It works again.", NOW)

    await completed(store, owner="alice")
    await store.note_failed(await taken(store, hook), 500, "Broken.", NOW)
    assert await store.disable_webhook(hook.id, "It fails.", NOW)
    disabled = await store.webhook(hook.id)
    assert disabled is not None
    assert (disabled.enabled, disabled.disabled_reason) == (False, "It fails.")
    # What waits for it is kept, and sent when it is enabled again.
    assert await store.due_webhooks() == []
    enabled = await store.change_webhook(hook.id, enabled=True)
    assert enabled == hook
    assert await store.due_webhooks() == [hook]


async def test_an_owner_has_no_more_webhooks_than_allowed(store: SqlStores) -> None:
    adding = (store.add_webhook(webhook(), 3) for _ in range(6))

    outcomes = await asyncio.gather(*adding, return_exceptions=True)

    assert sorted(type(outcome).__name__ for outcome in outcomes) == ["NoneType"] * 3 + [TooManyWebhooks.__name__] * 3
    await store.add_webhook(webhook(owner="bob"), 3)
    assert [each.owner for each in await store.webhooks_of(None)] == ["alice"] * 3 + ["bob"]


async def test_changing_and_removing(store: SqlStores) -> None:
    hook = await added(store)

    changed = await store.change_webhook(hook.id, url="https://example.com/new", types=[EventType.IMAGE_DELETED])

    assert changed is not None
    assert (changed.url, changed.types, changed.enabled) == (
        "https://example.com/new",
        (EventType.IMAGE_DELETED,),
        True,
    )
    assert await store.remove_webhook(hook.id)
    assert not await store.remove_webhook(hook.id)
    assert await store.webhook(hook.id) is None


async def test_deliveries_are_forgotten_when_they_are_old(store: SqlStores) -> None:
    hook = await added(store)
    for _ in range(3):
        await completed(store, owner="alice")
    assert (await store.backlog()).undelivered_seconds > 0

    assert await store.forget_deliveries(HOUR, 10) == 0
    assert [await store.forget_deliveries(NOW, 2) for _ in range(2)] == [2, 1]

    assert await store.deliveries(hook.id, None, 10) == []
    assert (await store.backlog()).undelivered_seconds == 0


async def test_event_types_of_a_later_version_are_left_out(store: SqlStores) -> None:
    hook = await added(store)
    await store.execute(update(WEBHOOKS).values(types='["image.failed", "image.future"]'))
    event = {
        "id": uuid7(),
        "image_id": uuid7(),
        "row_id": uuid7(),
        "owner": hook.owner,
        "created_at": datetime.now(UTC),
    }
    await store.execute(insert(EVENTS).values(**event, type="image.future"))
    assert len((await store.execute(select(DELIVERIES))).all()) == 1

    assert [each.types for each in await store.webhooks_of(None)] == [(EventType.IMAGE_FAILED,)]
    assert await store.due_webhooks() == []
    assert await store.take_delivery(hook.id, HOUR) is None
    assert await waiting(store, hook) == []
    assert await store.events_after(BEGINNING, None, 10, HOUR) == []


@pytest.mark.parametrize(("status", "due_in"), [(204, None), (500, HOUR), (500, None)])
async def test_a_retry_that_is_asked_for_during_an_attempt_is_sent(store, status, due_in):
    hook = await added(store)
    await completed(store, owner="alice")
    first = await taken(store, hook)

    await store.retry_delivery(hook.id, first.event.id)
    await (
        store.note_delivered(first, status) if status == 204 else store.note_failed(first, status, "Broken.", due_in)
    )

    second = await taken(store, hook)
    assert (second.status, second.attempts, second.last_status) == (DeliveryStatus.PENDING, 2, status)


async def test_a_retry_outlasts_the_responses_to_two_attempts(store):
    hook = await added(store)
    await completed(store, owner="alice")
    attempts = []
    for _ in range(2):
        attempts.append(await taken(store, hook))
        await store.retry_delivery(hook.id, attempts[0].event.id)

    for attempt in attempts:
        await store.note_delivered(attempt, 204)

    assert (await taken(store, hook)).attempts == 3

"""A webhook belongs to an API key, and pauses when that key ends."""

import asyncio
from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest
from sqlalchemy import update

from cli.server.doctor.examine_ageing import examine_ageing
from common.adapters.sql.accounts.tables import API_KEYS
from common.domain.accounts.principal import Role
from common.resources import WEBHOOKS
from tests.support.access.api_keys import api_key
from tests.support.api.gateway import ADMIN, ALICE, slug
from tests.support.rows.image_stores import HOUR, completed
from worker.upkeep.erase_accounts import erase_accounts

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)

# Nothing sends deliveries here.
URL = "https://localhost/hook"


@pytest.fixture(autouse=True)
def any_address(monkeypatch):
    monkeypatch.setattr("tests.support.api.webhooks.NO_WEB.check", lambda url: None)


async def created(world, caller, **body):
    response = await world.http.post(WEBHOOKS, headers=caller, json={"url": URL, **body})
    assert response.status_code == 201, response.text
    return response.json()["id"]


async def change(world, hook, caller, **body):
    return await world.http.patch(f"{WEBHOOKS}/{hook}", headers=caller, json=body)


async def due(world):
    return {str(each.id) for each in await world.images.due_webhooks()}


async def revoke(world, name):
    assert await world.ports.api_keys.remove_api_key(name)


async def expire(world, name, after=-HOUR):
    now = datetime.now(UTC)
    life = {"created_at": now - timedelta(days=90), "expires_at": now + after}
    await world.images.database.execute(update(API_KEYS).where(API_KEYS.c.name == name).values(life))


@pytest.mark.parametrize("end", [revoke, expire])
async def test_a_webhook_pauses_with_its_key_and_its_events_wait(world, end):
    new = await api_key(world, "new")
    hook = await created(world, await api_key(world, "old"))
    before = await completed(world.images, owner="alice")
    assert await due(world) == {hook}

    await end(world, "old")
    meanwhile = await completed(world.images, owner="alice")

    assert await due(world) == set()
    assert (await world.images.backlog()).undelivered_seconds == 0
    [listed] = (await world.http.get(WEBHOOKS, headers=new)).json()["items"]
    assert (listed["paused"], listed["key_name"]) == (True, "old")
    refused = await world.http.post(f"{WEBHOOKS}/{hook}/test", headers=new)
    assert (slug(refused), "API key old" in refused.json()["detail"]) == ((422, "validation"), True)

    resumed = (await change(world, hook, new, enabled=True)).json()

    assert (resumed["paused"], resumed["key_name"]) == (False, "new")
    assert await due(world) == {hook}
    waiting = await world.images.deliveries(UUID(hook), None, 9)
    assert {each.event.image_id for each in waiting} == {before.id, meanwhile.id}


async def test_a_new_key_with_the_same_name_resumes_nothing(world):
    await created(world, await api_key(world, "backend"))
    of_token = await created(world, ALICE)
    await completed(world.images, owner="alice")

    await revoke(world, "backend")
    await api_key(world, "backend")

    assert await due(world) == {of_token}


@pytest.mark.parametrize(
    ("body", "key_name"),
    [
        ({"url": f"{URL}s"}, "other"),
        ({"types": ["image.failed"]}, "other"),
        ({"enabled": True}, "other"),
        ({"url": f"{URL}s", "enabled": False}, "other"),
        ({"enabled": False}, "first"),
        ({}, "first"),
    ],
)
async def test_a_webhook_belongs_to_the_key_that_last_changed_or_enabled_it(world, body, key_name):
    hook = await created(world, await api_key(world, "first"))

    await change(world, hook, await api_key(world, "other"), **body)
    await revoke(world, "other")

    found = (await world.http.get(f"{WEBHOOKS}/{hook}", headers=ALICE)).json()
    assert (found["key_name"], found["paused"]) == (key_name, key_name == "other")


async def test_a_token_resumes_its_own_accounts_webhook(world):
    hook = await created(world, await api_key(world, "old"))
    await revoke(world, "old")

    resumed = (await change(world, hook, ALICE, enabled=True)).json()

    assert (resumed["paused"], resumed["key_name"]) == (False, None)


async def test_everybodys_events_need_an_admins_api_key(world):
    for caller in (ADMIN, await api_key(world, "user")):
        refused = await world.http.post(WEBHOOKS, headers=caller, json={"url": URL, "owner": "*"})
        assert slug(refused) == (403, "forbidden")
        assert "keys add" in refused.json()["detail"]


async def test_an_admins_token_can_stop_a_webhook_for_everybody_but_not_take_it(world):
    hook = await created(world, await api_key(world, "cdn", "ops", Role.ADMIN), owner="*")

    for body in ({"url": f"{URL}s"}, {"types": ["image.failed"]}, {"enabled": True}):
        assert slug(await change(world, hook, ADMIN, **body)) == (403, "forbidden")
    assert (await change(world, hook, ADMIN, enabled=False)).json()["enabled"] is False
    assert (await world.http.delete(f"{WEBHOOKS}/{hook}", headers=ADMIN)).status_code == 204


async def test_a_webhook_that_was_handed_over_outlives_its_first_admin(world):
    hook = await created(world, await api_key(world, "hers", "leaving", Role.ADMIN), owner="*")
    await change(world, hook, await api_key(world, "his", "staying", Role.ADMIN), enabled=True)

    await world.images.begin_erasure("leaving")
    await completed(world.images, owner="bob")

    assert await due(world) == {hook}


async def test_an_erasure_is_told_to_working_webhooks_and_waits_for_no_paused_one(world, monkeypatch):
    monkeypatch.setattr("worker.upkeep.erase_accounts.MIN_DURATION", timedelta(0))
    working, *_ = [
        await created(world, await api_key(world, name), types=["image.deleted"])
        for name in ("working", "revoked", "expired")
    ]
    await revoke(world, "revoked")
    await expire(world, "expired")
    await world.upload(processing="none")

    await world.images.begin_erasure("alice")
    await erase_accounts(world.ports, asyncio.Event())

    assert await due(world) == {working}
    await world.images.note_delivered(await world.images.take_delivery(UUID(working), HOUR), 204)
    await erase_accounts(world.ports, asyncio.Event())
    assert await world.images.erasures() == {}


async def test_doctor_counts_a_webhooks_key_as_in_use_and_names_paused_webhooks(world):
    hook = await created(world, await api_key(world, "hooked"))
    await api_key(world, "idle")
    for name in ("hooked", "idle"):
        await expire(world, name, after=HOUR)

    [ending] = await examine_ageing(world.ports, [], 30)
    await expire(world, "hooked")
    [paused] = await examine_ageing(world.ports, [], 30)

    assert ending.detail.startswith("hooked (account alice, used by 1 webhook) expires")
    assert (paused.what, hook in paused.detail) == ("webhook", True)

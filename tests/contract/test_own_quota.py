"""An account's own quota, through the gateway, on both databases."""

import time
from types import SimpleNamespace

import pytest

from common.adapters.sql.accounts.quotas import QuotaStore
from gateway.state import Gateway
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE, slug
from tests.support.api.tickets import send, ticket
from tests.support.servers.databases import recorded

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)

ACCOUNTS = "/api/v1/accounts"
EXCEEDED = (409, "quota-exceeded")


async def set_quota(world, size, account="alice", who=ADMIN):
    return await world.http.patch(f"{ACCOUNTS}/{account}", headers=who, json={"max_stored_bytes": size})


async def test_it_replaces_the_setting_until_it_is_removed(world):
    world.app.state.gateway = Gateway(world.settings.model_copy(update={"max_stored_bytes": 1}), world.ports)
    empty = {"account": "alice", "name": None, "images": 0, "stored_bytes": 0, "max_stored_bytes": 1 << 40}

    assert (await set_quota(world, 1 << 40)).json() == empty

    assert (await world.http.get(f"{ACCOUNTS}/alice", headers=ADMIN)).json() == empty
    await world.uploaded()
    assert (await world.http.get(ACCOUNTS, headers=ADMIN)).json()["items"][0]["max_stored_bytes"] == 1 << 40
    for who, query, size in ((ALICE, "", 1 << 40), (ADMIN, "?owner=alice", 1 << 40), (BOB, "", 1)):
        assert (await world.http.get(f"/api/v1/usage{query}", headers=who)).json()["max_stored_bytes"] == size
    assert "max_stored_bytes" not in (await set_quota(world, None)).json()
    assert slug(await world.upload()) == EXCEEDED


async def test_it_holds_for_every_way_to_store_more(world):
    image = f"/api/v1/images/{await world.completed()}"
    url = await ticket(world)
    link = (await world.http.post(f"{image}/links", headers=ALICE, json={"processing": "resize:7"})).json()["url"]

    await set_quota(world, 1)

    assert slug(await world.upload()) == EXCEEDED
    assert slug(await send(world, url)) == EXCEEDED
    assert slug(await world.http.post(UPLOADS, headers=ALICE, json=announcement(PICTURE))) == EXCEEDED
    assert slug(await world.http.get(link)) == EXCEEDED
    for name, remake in (("new", False), ("default", True)):
        body = {"processing": "pad:2000x2000|format:png", "remake": remake}
        assert slug(await world.http.put(f"{image}/renditions/{name}", headers=ADMIN, json=body)) == EXCEEDED


async def test_wrong_requests_set_nothing(world, images):
    await images.begin_erasure("bob")

    assert slug(await set_quota(world, 5, who=ALICE)) == (403, "forbidden")
    assert slug(await set_quota(world, 5, "bob")) == (409, "account-erasing")
    for account in ("*", "a%00b"):
        assert slug(await set_quota(world, 5, account)) == (404, "not-found")
    for body in ({}, *({"max_stored_bytes": size} for size in (0, True, "1GB", 1 << 63))):
        assert slug(await world.http.patch(f"{ACCOUNTS}/alice", headers=ADMIN, json=body))[1] == "validation"
    assert await images.own_quotas(["alice", "bob", "*"]) == {}


@pytest.mark.parametrize(("max_preloaded", "queries"), [(2, 0), (1, 3)])
async def test_another_process_seldom_asks_and_follows_within_five_seconds(images, monkeypatch, max_preloaded, queries):
    now = time.monotonic()
    monkeypatch.setattr("common.runtime.cache.time", SimpleNamespace(monotonic=lambda: now))
    monkeypatch.setattr("common.adapters.sql.accounts.quotas.MAX_PRELOADED", max_preloaded)
    other = QuotaStore(images.database)
    await images.set_quota("alice", 5)
    await images.set_quota("bob", 6)
    await other.preload_quotas()
    ran = recorded(images)

    assert [await other.quota_of(name, 9) for name in ("alice", "bob", "carol") * 2] == [5, 6, 9] * 2
    assert sum("quotas" in text for text, _ in ran) == queries

    await images.set_quota("alice", 7)
    now += 5
    assert await other.quota_of("alice", 9) == 7

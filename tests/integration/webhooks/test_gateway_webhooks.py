"""The routes of webhooks, with rows in SQLite."""

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from common.adapters.web.client import HttpWebClient
from common.domain.accounts.principal import Role
from tests.support.access.api_keys import api_key
from tests.support.api.gateway import ADMIN, ALICE, BOB, World, running, slug
from tests.support.rows.image_stores import completed
from tests.support.rows.stores import SqlStores
from tests.support.servers.databases import opened, sqlite_database
from tests.support.servers.sockets import Server, silence

WEBHOOKS = "/api/v1/webhooks"
# Nothing sends deliveries here. Only the name localhost is allowed to be private.
URL = "https://localhost/hook"


class Hooks:
    def __init__(self, world: World, store: SqlStores) -> None:
        self.world = world
        self.store = store

    async def ask(self, method: str, path: str = "", json: Any = None, caller: dict[str, str] = ALICE) -> Any:
        return await self.world.http.request(method, f"{WEBHOOKS}{path}", headers=caller, json=json)

    async def created(self, caller: dict[str, str] = ALICE, **how: Any) -> dict[str, Any]:
        response = await self.ask("POST", json={"url": URL, **how}, caller=caller)
        assert response.status_code == 201, response.text
        content: dict[str, Any] = response.json()
        return content


@pytest.fixture
async def hooks(tmp_path: Path) -> AsyncIterator[Hooks]:
    url = sqlite_database(tmp_path)
    async with opened(url, 1) as store, running() as world:
        web = HttpWebClient(["localhost"], 1)
        world.app.state.gateway.ports = replace(world.ports, webhooks=store, api_keys=store.ports["api_keys"], web=web)
        yield Hooks(world, store)
        await web.close()


@pytest.fixture
async def own_address() -> AsyncIterator[str]:
    async with Server(silence) as server:
        yield server.address


async def test_the_secret_is_shown_once(hooks: Hooks) -> None:
    created = await hooks.created(types=["image.completed", "image.completed"])

    assert created["secret"].startswith("whsec_")
    del created["secret"]
    assert (created["url"], created["types"], created["enabled"]) == (URL, ["image.completed"], True)
    assert (await hooks.ask("GET")).json() == {"items": [created]}
    assert (await hooks.ask("GET", f"/{created['id']}")).json() == created


async def test_what_is_wrong_with_a_webhook_is_said(hooks: Hooks, own_address: str) -> None:
    for body, field in (
        ({"url": f"http://{own_address}/"}, "url"),
        ({"url": f"https://{own_address}/"}, "url"),
        ({"url": URL, "types": ["test"]}, "body.types"),
        ({"url": URL, "types": []}, "body.types"),
        ({"url": URL, "type": "image.completed"}, "body.type"),
        ({}, "body.url"),
    ):
        response = await hooks.ask("POST", json=body)
        assert slug(response) == (422, "validation")
        assert [error["field"] for error in response.json()["errors"]] in ([field], [field.removeprefix("body.")])
    assert (await hooks.ask("GET")).json() == {"items": []}


async def test_changing_disabling_and_deleting(hooks: Hooks, own_address: str) -> None:
    created = await hooks.created()
    path = f"/{created['id']}"

    changed = await hooks.ask("PATCH", path, {"url": "http://localhost:1/", "enabled": False})

    assert changed.json() == {
        **changed.json(),
        "url": "http://localhost:1/",
        "enabled": False,
        "types": created["types"],
    }
    assert slug(await hooks.ask("PATCH", path, {"url": f"https://{own_address}/"})) == (422, "validation")
    refused = await hooks.ask("POST", f"{path}/test")
    assert slug(refused) == (422, "validation")
    assert "enable it" in refused.json()["detail"]
    assert (await hooks.ask("DELETE", path)).status_code == 204
    for method in ("GET", "DELETE", "PATCH"):
        assert slug(await hooks.ask(method, path, {} if method == "PATCH" else None)) == (404, "not-found")


async def test_somebody_elses_webhook_does_not_exist(hooks: Hooks) -> None:
    path = f"/{(await hooks.created())['id']}"

    for caller in (BOB, ADMIN):
        assert (await hooks.ask("GET", caller=caller)).json() == {"items": []}
        for method, below in (("GET", ""), ("DELETE", ""), ("POST", "/test"), ("GET", "/deliveries")):
            assert slug(await hooks.ask(method, path + below, caller=caller)) == (404, "not-found")
    assert slug(await hooks.ask("GET", "/nonsense")) == (404, "not-found")


async def test_only_admins_get_everybodys_events(hooks: Hooks) -> None:
    assert slug(await hooks.ask("POST", json={"url": URL, "owner": "*"})) == (403, "forbidden")

    everybodys = await hooks.created(await api_key(hooks.world, "cdn", "root", Role.ADMIN), owner="*")

    assert [each["id"] for each in (await hooks.ask("GET", caller=ADMIN)).json()["items"]] == [everybodys["id"]]
    assert slug(await hooks.ask("GET", f"/{everybodys['id']}")) == (404, "not-found")


async def test_a_caller_has_a_limited_number(hooks: Hooks) -> None:
    for _ in range(20):
        await hooks.created()

    response = await hooks.ask("POST", json={"url": URL})

    assert slug(response) == (409, "quota-exceeded")
    assert "Delete one" in response.json()["detail"]


async def test_deliveries_come_in_pages_and_can_be_sent_again(hooks: Hooks) -> None:
    path = f"/{(await hooks.created())['id']}"
    for _ in range(2):
        await completed(hooks.store, owner="alice")
    tested = (await hooks.ask("POST", f"{path}/test")).json()

    first = (await hooks.ask("GET", f"{path}/deliveries?limit=2")).json()
    second = (await hooks.ask("GET", f"{path}/deliveries?limit=2&cursor={first['next_cursor']}")).json()

    assert first["items"][0] == tested
    assert [each["type"] for each in first["items"] + second["items"]] == ["test", "image.completed", "image.completed"]
    assert second["next_cursor"] is None
    assert tested["status"] == "pending"
    again = await hooks.ask("POST", f"{path}/deliveries/{tested['event_id']}/retry")
    assert (again.status_code, again.json()["event_id"]) == (202, tested["event_id"])
    assert slug(await hooks.ask("POST", f"{path}/deliveries/{uuid4()}/retry")) == (404, "not-found")


async def test_a_webhook_gets_invalidations_only_if_it_names_them(hooks: Hooks) -> None:
    usual = ["image.completed", "image.failed", "image.deleted", "rendition.completed", "rendition.failed"]
    assert (await hooks.created())["types"] == usual
    assert (await hooks.created(types=["image.invalidated"]))["types"] == ["image.invalidated"]

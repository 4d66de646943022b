"""Listing and erasing accounts, through the gateway and the worker's use case, on both databases."""

import asyncio
import json
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest
from sqlalchemy import insert, select, text

from cli.access.keys.add_api_key import add_api_key
from common.adapters.configured_sources import ConfiguredSources
from common.adapters.sql.images.tables import TRASHED_FILES
from common.adapters.sql.schema.metadata import METADATA
from common.domain.accounts.principal import Role
from common.domain.events.event import EventType
from common.domain.images.hidden_files import HiddenFile
from common.domain.sources.source import Source
from common.domain.sources.variant import VariantId, VariantUse
from common.ports.blob_store import Bucket
from common.resources import WEBHOOKS
from common.usecases.finish_deletion import finish_due_deletions
from gateway.state import Gateway
from gateway.uploads.store_upload import store_original
from gateway.watch_erasures import read_erasures
from tests.support.access.api_keys import api_key
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE, slug, unavailable
from tests.support.api.tickets import send, ticket
from tests.support.api.webhooks import webhook
from tests.support.rows.builders import image
from tests.support.rows.image_stores import HOUR
from tests.support.servers.databases import recorded
from worker.upkeep.erase_accounts import erase_accounts

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)

ACCOUNTS = "/api/v1/accounts"
OF_ALICE = f"{ACCOUNTS}/alice"
RECEIVER = "https://localhost/events"
# A new table with such a column needs a row in `fill`, and a place in the erasure.
OWNER_COLUMN = re.compile(r"owner|account|subject")
# Its `account` is a hash, and its rows expire within minutes.
NOT_ERASED = {"render_calls"}


@pytest.fixture(autouse=True)
def no_minimum(monkeypatch):
    monkeypatch.setattr("worker.upkeep.erase_accounts.MIN_DURATION", timedelta(0))


async def work(world):
    await erase_accounts(world.ports, asyncio.Event())


async def begin(world):
    response = await world.http.delete(OF_ALICE, headers=ADMIN)
    assert response.status_code == 202, response.text
    return response.json()


async def erase_elsewhere(world, account="alice"):
    """Erases the account as other processes would, so that this gateway never sees it."""
    await asyncio.create_task(world.images.begin_erasure(account))
    await asyncio.create_task(work(world))


async def is_erased(world):
    return (await world.http.get(OF_ALICE, headers=ADMIN)).status_code == 404


async def upload(world, who, name, **form):
    form |= {"tag": f"{name}-tag", "metadata": f'{{"note": "{name}-note"}}'}
    response = await world.http.post(
        "/api/v1/upload", headers=who, files={"image": (f"{name}.jpg", PICTURE)}, data=form
    )
    assert response.status_code == 202, response.text
    return response.json()["id"]


async def fill(world, who, owner, name):
    """Gives the account three images, and something of every other kind.

    `name` is in all its texts.
    """
    await world.images.add_webhook(webhook(owner=owner, url=f"https://localhost/{name}"), 9)
    await add_api_key(world.ports.api_keys, name, owner, Role.USER)
    await world.images.set_quota(owner, 1 << 40)
    await world.images.remember_name(owner, name)
    partly_ended = await upload(
        world, who | {"Idempotency-Key": name}, name, key=f"{name}/a.jpg", rendition=["a=resize:9", "b=resize:8"]
    )
    await world.complete(UUID(partly_ended))
    trashed = await upload(world, who, name, key=f"{name}/b.jpg", processing="none")
    await world.http.patch(f"/api/v1/images/{trashed}", headers=who, json={"trashed": True})
    await world.ports.hidden_files.add_hidden_file(HiddenFile(image_id=UUID(trashed), owner=owner, sha256="f" * 64))
    shown = image(owner=owner)
    await world.images.add(shown, HOUR)
    variant = VariantId(shown.id, "a" * 32)
    await world.images.record("photos", {variant: VariantUse(5, datetime.now(UTC))}, 1, 9)
    world.blobs.objects[Bucket.PROCESSED, variant.key] = b"bytes"
    await world.http.post("/api/v1/tickets", headers=who, json={"tags": [name]})
    direct = await world.http.post(UPLOADS, headers=who, json=announcement(PICTURE, filename=f"{name}.jpg"))
    world.blobs.objects[Bucket.RAW, f"uploads/{direct.json()['id']}"] = PICTURE


async def all_rows(images):
    return {
        name: [dict(row) for row in (await images.database.scan(select(table))).mappings()]
        for name, table in METADATA.tables.items()
    }


async def fold_totals(images):
    """Empties `total_changes`, as the end of any erasure does.

    Deleting images fills it again.
    """
    await images.execute(text("INSERT INTO erasures VALUES ('', CURRENT_TIMESTAMP)"))
    await images.execute(text("DELETE FROM erasures WHERE account = ''"))


def tables_of(owner, rows):
    return {
        name
        for name in rows
        if any(OWNER_COLUMN.search(key) and row[key] == owner for row in rows[name] for key in row)
    }


async def test_every_table_with_an_owner_is_erased_and_others_lose_nothing(world, images):
    await fill(world, BOB, "bob", "stays")
    await fold_totals(images)
    before = await all_rows(images)
    objects = dict(world.blobs.objects)
    await fill(world, ALICE, "alice", "hidden")
    await images.resolve_add(image(owner="alice"), -HOUR)
    closed = {"key_digest": "d", "sha256": "e" * 64, "size_bytes": 1}
    await images.execute(insert(TRASHED_FILES).values(owner="alice", **closed))  # as 2.1.0 has written it
    await fold_totals(images)
    await images.begin_erasure("nobody")
    owned = {name for name, table in METADATA.tables.items() if any(map(OWNER_COLUMN.search, table.columns.keys()))}
    assert tables_of("alice", await all_rows(images)) | {"erasures", "total_changes"} == owned - NOT_ERASED

    assert await begin(world) == {"images": 3}
    await work(world)
    assert "alice" in await images.erasures(), "it waits for the unfinished deletion"
    await finish_due_deletions(world.ports)
    await work(world)

    await images.forget_erasures(HOUR)
    remembered = (await all_rows(images))["recent_erasures"]
    assert (len(remembered), "alice" in str(remembered)) == (2, False)
    await images.forget_erasures(timedelta(0))
    after = await all_rows(images)
    left = [row for row in after["events"] if row["owner"] == "alice"]
    assert [(row["type"], row["key_digests"]) for row in left] == [("image.deleted", None)] * 3
    after["events"] = [row for row in after["events"] if row not in left]
    (erasure,) = (row for row in after["audit_entries"] if row["action"] == "account.erase")
    assert "alice" not in str(erasure)
    after["audit_entries"].remove(erasure)
    anonymous = [row for row in after["trashed_files"] if row not in before["trashed_files"]]
    assert {row["owner"] for row in anonymous} == {""}
    assert closed | {"owner": ""} in anonymous
    after["trashed_files"] = [row for row in after["trashed_files"] if row not in anonymous]
    assert {name: sorted(map(str, rows)) for name, rows in after.items()} == {
        name: sorted(map(str, rows)) for name, rows in before.items()
    }
    assert world.blobs.objects == objects
    assert await is_erased(world)
    assert slug(await world.http.delete(OF_ALICE, headers=ADMIN)) == (404, "not-found")


async def test_writes_links_and_tickets_stop_before_a_worker_begins(world):
    image_id = await world.completed()
    url = await ticket(world)
    link = (await world.get("/api/v1/images/{}", image_id)).json()["result"]["url"]
    await add_api_key(world.ports.api_keys, "hers", "alice", Role.USER)
    assert (await world.http.get(link)).status_code == 200

    await begin(world)

    assert (await world.http.get(OF_ALICE, headers=ADMIN)).json()["erasing"] is True
    assert slug(await world.http.get(link)) == (404, "not-found")
    assert slug(await send(world, url)) == (403, "invalid-ticket")
    assert await world.ports.api_keys.all_api_keys() == []
    assert slug(await world.upload()) == (409, "account-erasing")
    assert slug(await world.http.post(UPLOADS, headers=ALICE, json=announcement(PICTURE))) == (409, "account-erasing")
    await upload(world, BOB, "stays")
    await work(world)
    await world.uploaded()


@pytest.mark.parametrize("way", ["form", "ticket", "direct"])
async def test_an_upload_that_outlasts_the_erasure_leaves_nothing(world, monkeypatch, way):
    url = await ticket(world)
    direct = (await world.http.post(UPLOADS, headers=ALICE, json=announcement(PICTURE))).json()
    world.blobs.objects[Bucket.RAW, f"uploads/{direct['id']}"] = PICTURE

    async def slowly(*arguments):
        await store_original(*arguments)
        await erase_elsewhere(world)

    monkeypatch.setattr("gateway.uploads.store_upload.store_original", slowly)
    ways = {
        "form": world.upload,
        "ticket": lambda: send(world, url),
        "direct": lambda: world.http.post(direct["links"]["complete"], headers=ALICE),
    }

    assert (await ways[way]()).status_code == {"form": 409, "ticket": 410, "direct": 404}[way]
    assert await is_erased(world)
    assert not world.blobs.objects


@pytest.mark.parametrize(
    ("path", "body"), [(WEBHOOKS, {"url": RECEIVER}), ("/api/v1/tickets", {}), (UPLOADS, announcement(PICTURE))]
)
async def test_a_body_that_outlasts_the_erasure_stores_nothing(world, images, path, body):
    async def post_slowly(erased):
        async def chunks():
            await erase_elsewhere(world, erased)
            yield json.dumps(body).encode()

        return await world.http.post(path, headers=ALICE | {"Content-Type": "application/json"}, content=chunks())

    assert slug(await post_slowly("alice")) == (409, "account-erasing")
    assert not tables_of("alice", await all_rows(images))
    assert (await post_slowly("bob")).status_code == 201


async def test_an_admin_who_is_erased_meanwhile_gets_no_archive(world):
    image_id = await upload(world, BOB, "stays")

    async def chunks():
        await erase_elsewhere(world, "root")
        yield json.dumps({"ids": [image_id]}).encode()

    response = await world.http.post(
        "/api/v1/archives", headers=ADMIN | {"Content-Type": "application/json"}, content=chunks()
    )

    assert slug(response) == (409, "account-erasing")


async def test_only_a_slow_request_costs_a_query(world, images, monkeypatch):
    await read_erasures(world.ports, world.app.state.gateway.limits.erasing)
    ran = recorded(images)
    for seconds, queries in ((3600, 0), (0, 1)):
        monkeypatch.setattr("common.domain.accounts.erasure.UNCHECKED_SECONDS", seconds)
        await ticket(world)
        assert sum("recent_erasures" in text for text, _ in ran) == queries


async def test_an_announced_file_that_outlasts_the_erasure_is_removed(world, monkeypatch):
    monkeypatch.setattr(world.blobs, "upload_link", lambda *_: None)
    direct = (await world.http.post(UPLOADS, headers=ALICE, json=announcement(PICTURE))).json()

    async def chunks():
        await erase_elsewhere(world)
        yield PICTURE

    assert slug(await world.http.put(direct["upload"]["url"], content=chunks())) == (409, "account-erasing")
    assert not world.blobs.objects


async def test_an_erasure_that_ends_while_the_token_is_checked_refuses_the_request(world, monkeypatch):
    await world.images.begin_erasure("alice")
    verify = world.tokens.verify

    async def slowly(token):
        await work(world)
        await read_erasures(world.ports, world.app.state.gateway.limits.erasing)
        return await verify(token)

    monkeypatch.setattr(world.tokens, "verify", slowly)

    assert slug(await world.http.post(WEBHOOKS, headers=ALICE, json={"url": RECEIVER})) == (409, "account-erasing")


async def test_a_request_that_is_older_than_the_remembered_erasures_stores_nothing(world, images, monkeypatch):
    monkeypatch.setattr("common.domain.accounts.erasure.KEEP_ERASURES_FOR", timedelta(0))

    assert (await world.upload()).status_code == 400
    assert not tables_of("alice", await all_rows(images))


async def test_a_webhook_for_everybody_goes_with_its_creator(world, images):
    others = [webhook(owner="*", created_by=creator) for creator in (None, "bob")]
    for each in others:
        await images.add_webhook(each, 9)
    admins_key = await api_key(world, "cdn", "root", Role.ADMIN)
    made = (await world.http.post(WEBHOOKS, headers=admins_key, json={"url": RECEIVER, "owner": "*"})).json()
    await upload(world, BOB, "before", processing="none")
    assert await images.has_data("root")
    assert await images.deliveries(UUID(made["id"]), None, 9)

    await images.begin_erasure("root")
    await upload(world, BOB, "meanwhile", processing="none")
    assert not await images.deliveries(UUID(made["id"]), None, 9)
    await work(world)

    assert {each.id for each in await images.webhooks_of(None)} == {each.id for each in others}


async def test_an_erasure_waits_for_objects_that_could_not_be_removed(world, monkeypatch):
    await world.completed()
    await begin(world)
    with monkeypatch.context() as outage:
        outage.setattr(world.blobs, "delete", unavailable)
        await work(world)
        await work(world)
    assert not await is_erased(world)

    await world.images.make_all_due()
    await finish_due_deletions(world.ports)
    await work(world)

    assert await is_erased(world)
    assert not world.blobs.objects


async def test_webhooks_go_after_one_attempt_and_an_admins_keep_their_deliveries(world, images):
    hers, everybodys = (webhook(owner=owner, types=(EventType.IMAGE_DELETED,)) for owner in ("alice", "*"))
    for each in (hers, everybodys):
        await images.add_webhook(each, 9)
    await world.uploaded()
    await begin(world)
    await work(world)
    assert not await is_erased(world)

    await images.note_failed(await images.take_delivery(hers.id, HOUR), 500, "broken", HOUR)
    await work(world)

    assert await is_erased(world)
    assert [each.id for each in await images.webhooks_of(None)] == [everybodys.id]
    assert [len(await images.deliveries(each.id, None, 9)) for each in (hers, everybodys)] == [0, 1]
    assert slug(await world.http.delete(f"{ACCOUNTS}/*", headers=ADMIN)) == (404, "not-found")


async def test_a_late_worker_deletes_nothing_after_the_erasure(world, images):
    await fill(world, ALICE, "alice", "new")

    assert not await images.mark_images_deleted("alice", 9, HOUR)
    assert not await images.tickets_of("alice", 9)
    assert not await images.remove_records("alice", 9)


async def test_accounts_are_listed_for_admins_and_some_cannot_be_erased(world, images):
    sources = {name: Source(name=name, owner=owner, key_prefix="") for name, owner in (("a", "source:a"), ("b", "bob"))}
    world.app.state.gateway = Gateway(world.settings, replace(world.ports, sources=ConfiguredSources(sources.values())))
    for owner in ("alice", "alice", "b/c", "source:a"):
        await images.add(image(owner=owner, size_bytes=10), HOUR)

    first = (await world.http.get(ACCOUNTS, headers=ADMIN, params={"limit": 2})).json()
    last = (await world.http.get(ACCOUNTS, headers=ADMIN, params={"cursor": first["next_cursor"]})).json()

    assert first["items"] == [
        {"account": "alice", "name": None, "images": 2, "stored_bytes": 20},
        {"account": "b/c", "name": None, "images": 1, "stored_bytes": 10},
    ]
    of_source = {"account": "source:a", "name": None, "images": 1, "stored_bytes": 10, "source": "a", "cached_bytes": 0}
    assert last == {"items": [of_source], "next_cursor": None}
    assert (await world.http.get(f"{ACCOUNTS}/b%2Fc", headers=ADMIN)).json() == first["items"][1]
    assert slug(await world.http.get(f"{ACCOUNTS}/a%00", headers=ADMIN)) == (404, "not-found")
    for method, path in (("GET", ACCOUNTS), ("GET", OF_ALICE), ("DELETE", OF_ALICE)):
        assert slug(await world.http.request(method, path, headers=ALICE)) == (403, "forbidden")
    for account in ("root", "bob", "source:a"):
        assert slug(await world.http.delete(f"{ACCOUNTS}/{account}", headers=ADMIN)) == (409, "account-in-use")


async def test_accounts_are_found_by_the_beginning_of_their_id(world):
    for owner in ("blog", "shop", "shop-2", "shop_3", "workshop"):
        await world.images.add(image(owner=owner), HOUR)

    async def found(**query):
        page = (await world.http.get(ACCOUNTS, params=query, headers=ADMIN)).json()
        return [each["account"] for each in page["items"]], page["next_cursor"]

    first, cursor = await found(q="shop", limit=2)
    rest, end = await found(q="shop", cursor=cursor)

    assert (sorted(first + rest), end) == (["shop", "shop-2", "shop_3"], None)
    assert await found(q="shop_") == (["shop_3"], None)


@pytest.mark.parametrize("route", ["images", "tags", "folders"])
async def test_a_star_lists_all_accounts_but_only_for_an_admin(world, route):
    for who, name in ((ALICE, "a"), (BOB, "b")):
        await upload(world, who, name, key=f"{name}/cat.jpg")

    assert len((await world.http.get(f"/api/v1/{route}?owner=*", headers=ADMIN)).json()["items"]) == 2
    assert (await world.http.get(f"/api/v1/{route}?owner=*", headers=ALICE)).status_code == 403

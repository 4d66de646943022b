"""Which requests and commands leave which entries in the audit trail, on a data folder.

test_calls_per_image.py shows that a plain upload, a status and a picture get no further query.
"""

import asyncio
import shutil
from contextlib import asynccontextmanager
from dataclasses import fields
from types import SimpleNamespace

import pytest
from fastapi.routing import iter_route_contexts
from structlog.testing import capture_logs

from cli.one_process.settings import folder_settings
from common.adapters.disk_reserve import AMPLE_SECONDS
from common.adapters.sql.accounts.audit import AuditLog, write_entries
from common.adapters.sql.images.hiding import takedowns
from common.domain.accounts.principal import Principal, pseudonym
from common.ports import Stores
from common.wiring import open_ports
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.api.fake_cloud import API, BLUE, LOGIN, RED, cloud, same_second, signed  # noqa: F401 - a fixture
from tests.support.api.gateway import ADMIN, ALICE, BOB, unavailable
from tests.support.api.tickets import ticket
from tests.support.files.pictures import photo_jpeg
from tests.support.running.commands import run_command
from tests.support.servers.databases import sqlite_database

IMAGES = "/api/v1/images"
WEBHOOKS = "/api/v1/webhooks"
# Carol works in alice's library.
CAROL = {"Authorization": "Bearer carol-token"}
EXEMPT = {
    # These keep the image and its original.
    "PUT /api/v1/images/{id}/renditions/{name}",
    "DELETE /api/v1/images/{id}/renditions/{name}",
    "POST /api/v1/images/{id}/retry",
    # It drops only what a source fetches or makes again.
    "POST /api/v1/purges",
    # These only hand out addresses.
    "POST /api/v1/images/{id}/links",
    "POST /api/v1/links",
    "POST /api/v1/archives",
    # A ticket's upload has no image key, so it replaces nothing.
    "POST /api/v1/tickets",
    "POST /t/{secret}",
    # It keeps the images that came by the ticket.
    "DELETE /api/v1/tickets/{id}",
    # It adds an image, and replaces none.
    "POST /api/v1/images-without-original",
    # These prepare an upload, which is recorded if it replaces an image.
    "POST /api/v1/uploads",
    "PUT /t/{secret}/file",
    # These send an event, and leave the webhook as it is.
    "POST /api/v1/webhooks/{id}/test",
    "POST /api/v1/webhooks/{id}/deliveries/{event_id}/retry",
    # These are always refused.
    *(f"{method} /cloudinary/v1_1/{{cloud}}/{{rest:path}}" for method in ("POST", "PUT", "DELETE")),
}


class Site:
    """A gateway.

    `entries`: those that the database has taken. `recorded`: the routes that were seen to write one.
    """

    def __init__(self, shop, entries):
        self.shop = shop
        self.world = shop.world
        self.entries = entries
        self.recorded = set()
        self.routes = list(iter_route_contexts(self.world.app.router.routes))

    async def send(self, method, url, headers=CAROL, status=None, **how):
        """Sends a request, and returns its entries.

        The response's JSON is then in `body`.
        """
        self.entries.clear()
        response = await self.world.http.request(method, url, headers=headers, **how)
        assert response.status_code == status if status else response.is_success, response.text
        self.body = response.content and response.json()
        if self.entries:
            assert {each.request_id for each in self.entries} == {response.headers["X-Request-ID"]}
            route = next(
                each
                for each in self.routes
                if method in (each.methods or ()) and each.path_regex.match(response.url.path)
            )
            self.recorded.add(f"{method} {route.path}")
        return described(self.entries)

    async def image(self, **form):
        assert await self.send("POST", IMAGES, files={"file": RED}, data=form) == []
        return self.body["id"]

    async def stop_worker(self):
        self.shop.worker.cancel()
        await asyncio.wait([self.shop.worker])


def described(entries):
    return [(each.actor, each.action, each.account, each.target) for each in entries]


def by(actor, target, *actions):
    return [(actor, action, "alice", target) for action in actions]


@pytest.fixture
def entries(monkeypatch):
    stored = []
    add_entries = AuditLog.add_entries

    async def add_and_note(self, new):
        await add_entries(self, new)
        stored.extend(new)

    async def write_and_note(connection, new):
        await write_entries(connection, new)
        stored.extend(new)

    monkeypatch.setattr(AuditLog, "add_entries", add_and_note)
    monkeypatch.setattr(takedowns, "write_entries", write_and_note)
    return stored


@asynccontextmanager
async def site_in(folder, entries):
    settings = folder_settings(folder)
    sqlite_database(folder)
    async with open_ports(settings) as ports:
        real = {name: getattr(ports, name) for name in (*(each.name for each in fields(Stores)), "blobs")}
        async with cloud(ports=real | {"web": SimpleNamespace(check=lambda _: None)}) as shop:
            shop.world.tokens.principals["carol-token"] = Principal(subject="alice", person="carol")
            yield Site(shop, entries)


@pytest.fixture
async def site(tmp_path, entries):
    async with site_in(tmp_path, entries) as site:
        await site.stop_worker()
        yield site


async def walk_cloudinary(site):
    async def post(path, content=None, **form):
        return await site.send("POST", f"{API}/{path}", {}, data=signed(form), files=content and {"file": content})

    async def stored(name):
        assert await post("upload", RED, public_id=name) == []
        return str((await site.shop.gateway.cloud_pictures["demo"].get(name)).id)

    for path in ("image/upload", "auto/upload", "upload"):
        old = await stored(path)
        assert await post(path, BLUE, public_id=path) == by("source:shop", old, "image.replace", "image.trash")
    one, *others = [await stored(name) for name in "abc"]
    assert await post("image/rename", from_public_id="a", to_public_id="z") == by("source:shop", one, "image.move")
    embargo = '[{"access_type": "anonymous", "start": "2100-01-01T00:00:00Z"}]'
    windowed = by("source:shop", one, "image.window")
    assert await post("image/explicit", public_id="z", type="upload", access_control=embargo) == windowed
    later = {"access_control": embargo.replace("2100", "2101")}
    assert await site.send("POST", f"{API}/resources/image/upload/z", {}, data=later, auth=LOGIN) == windowed
    assert await post("image/destroy", public_id="z") == by("source:shop", one, "image.trash", "image.delete")
    assert await post("image/destroy", public_id="z") == []
    found = await site.send("DELETE", f"{API}/resources/image/upload?public_ids[]=b&public_ids[]=c", {}, auth=LOGIN)
    assert sorted(found) == sorted(
        entry for each in others for entry in by("source:shop", each, "image.trash", "image.delete")
    )


async def walk_images(site):
    image = await site.image(key="first")
    url = f"{IMAGES}/{image}"
    for change, actions in (
        ({"tags": ["a"]}, []),
        ({"key": "second"}, ["image.move"]),
        ({"filename": "second.png"}, ["image.rename"]),
        ({"trashed": True}, ["image.trash"]),
        ({"trashed": False}, ["image.restore"]),
        ({"trashed": True, "key": "third"}, ["image.move", "image.trash"]),
    ):
        assert await site.send("PATCH", url, json=change) == by("user:carol", image, *actions)
        assert await site.send("PATCH", url, json=change) == []
    assert await site.send("DELETE", url, BOB, 404) == []
    assert await site.send("DELETE", f"{url}?trashed=true", ALICE) == by("user:alice", image, "image.delete")
    image = await site.image()
    assert await site.send("DELETE", f"{IMAGES}/{image}?trashed=true", status=412) == []
    assert await site.send("DELETE", f"{IMAGES}/{image}", ADMIN) == by("user:root", image, "image.delete")
    assert site.entries[0].actor_account == "root"


async def walk_originals(site):
    await site.send("POST", IMAGES, CAROL | {"Prefer": "wait=20"}, files={"file": photo_jpeg(24, 10)})
    image = site.body["id"]
    assert await site.send("DELETE", f"{IMAGES}/{image}/original") == by("user:carol", image, "original.delete")


async def walk_deletions(site):
    image = await site.image(key="leaving/a")
    wanted = {"key_prefix": "leaving/"}
    assert await site.send("POST", "/api/v1/deletions", json=wanted | {"dry_run": True}) == []
    for forever, action in ((False, "image.trash"), (True, "image.delete")):
        for expected in (by("user:carol", image, action), []):
            assert await site.send("POST", "/api/v1/deletions", json=wanted | {"forever": forever}) == expected


async def walk_replacements(site):
    options = {"key": "logo", "replace": True}
    old = await site.image(**options)
    assert await site.image(**options) == old
    replaced = by("user:carol", old, "image.replace")
    for path in (IMAGES, "/api/v1/upload", "/upload"):
        for expected in (replaced, []):
            assert (
                await site.send("POST", path, CAROL | {"Idempotency-Key": path}, files={"file": BLUE}, data=options)
                == expected
            )
    waiting = site.body["id"]
    assert await site.send("PATCH", f"{IMAGES}/{waiting}", json={"trashed": True}) == by(
        "user:carol", waiting, "image.trash"
    )

    other = await site.image()
    for expected in (by("user:carol", other, "image.move") + replaced, []):
        assert sorted(await site.send("PATCH", f"{IMAGES}/{other}", json=options)) == sorted(expected)
    await site.send("PATCH", f"{IMAGES}/{old}", json=options)

    await site.send("POST", "/api/v1/tickets", status=422, json=options)
    assert await site.send("POST", await ticket(site.world), {}, files={"file": BLUE}) == []

    assert await site.send("POST", UPLOADS, json=announcement(BLUE, content_type="image/png", **options)) == []
    complete = site.body["links"]["complete"]
    assert await site.send("PUT", site.body["upload"]["url"], {}, content=BLUE) == []
    assert [await site.send("POST", complete) for _ in range(2)] == [replaced, []]


async def walk_hidden_files(site):
    image = await site.image()
    url = f"/api/v1/hidden-files/{image}"
    for expected in (by("user:carol", image, "file.refuse"), []):
        assert await site.send("PUT", url) == expected
    assert await site.send("DELETE", url) == by("user:carol", image, "file.allow")


async def walk_takedowns(site):
    assert await site.send("POST", IMAGES, files={"file": photo_jpeg(20, 10)}) == []
    image = site.body["id"]
    taken_down = by("user:carol", image, "image.takedown")
    assert await site.send("POST", f"{IMAGES}/{image}/takedown") == taken_down
    assert (
        await site.send("POST", "/api/v1/takedowns", json={"url": f"/i/any/{image}/flip", "reason": "A letter"})
        == taken_down
    )


async def walk_webhooks(site):
    added = await site.send("POST", WEBHOOKS, json={"url": "http://127.0.0.1/hook"})
    hook = site.body["id"]
    assert added == by("user:carol", hook, "webhook.add")
    for expected in (by("user:carol", hook, "webhook.change"), []):
        assert await site.send("PATCH", f"{WEBHOOKS}/{hook}", json={"enabled": False}) == expected
    assert await site.send("DELETE", f"{WEBHOOKS}/{hook}") == by("user:carol", hook, "webhook.delete")


async def walk_accounts(site):
    site.world.tokens.principals["key"] = Principal(subject="root", roles=frozenset({"admin"}), key_name="ops")
    key = {"Authorization": "Bearer key"}
    assert await site.send("POST", "/api/v1/cancellations", key, json={"owner": "alice", "dry_run": True}) == []
    for method, path, body, action, account in (
        ("POST", "cancellations", {"owner": "alice"}, "jobs.cancel", "alice"),
        ("POST", "retries", {"code": "cancelled"}, "jobs.restore", "alice"),
        ("PATCH", "accounts/bob", {"max_stored_bytes": 5}, "quota.set", "bob"),
        ("DELETE", "accounts/bob", None, "account.erase", pseudonym("bob")),
    ):
        for expected in ([("key:ops", action, account, None)], []):
            assert await site.send(method, f"/api/v1/{path}", key, json=body) == expected


@pytest.mark.usefixtures("same_second")
async def test_every_changing_route_is_recorded_or_exempt(tmp_path, entries):
    async with site_in(tmp_path, entries) as site:
        await walk_cloudinary(site)
        await walk_originals(site)
        await site.stop_worker()
        await walk_takedowns(site)
        for walk in (walk_images, walk_deletions, walk_replacements, walk_hidden_files, walk_webhooks, walk_accounts):
            await walk(site)

    changing = {
        f"{method} {each.path}"
        for each in site.routes
        for method in set(each.methods or ()) - {"GET", "HEAD", "OPTIONS"}
    }
    assert changing - site.recorded == EXEMPT


@pytest.mark.parametrize(("days", "count"), [("0", 0), ("1", 1)])
async def test_zero_days_records_nothing(tmp_path, entries, monkeypatch, days, count):
    monkeypatch.setenv("AUDIT_DAYS", days)
    async with site_in(tmp_path, entries) as site:
        await site.send("DELETE", f"{IMAGES}/{await site.image()}")

        await site.send("GET", "/api/v1/audit", ADMIN)
        assert len(site.body["items"]) == count


async def test_deletion_is_recorded_if_the_request_fails_afterwards(site, monkeypatch):
    image = await site.image()
    monkeypatch.setattr(site.world.ports.blobs, "delete", unavailable)

    assert await site.send("DELETE", f"{IMAGES}/{image}", status=503) == by("user:carol", image, "image.delete")


async def test_deletion_is_recorded_if_the_request_is_cancelled(site, monkeypatch):
    image = await site.image()
    add_entries = site.world.ports.audit.add_entries
    written = asyncio.Event()

    async def cancel_and_add(new):
        request.cancel()
        await add_entries(new)
        written.set()

    monkeypatch.setattr(site.world.ports.audit, "add_entries", cancel_and_add)
    request = asyncio.create_task(site.send("DELETE", f"{IMAGES}/{image}"))
    await asyncio.wait([request])
    await asyncio.wait_for(written.wait(), 10)

    assert described(site.entries) == by("user:carol", image, "image.delete")


async def test_failed_write_keeps_the_change_and_logs_hashes(site, monkeypatch):
    image = await site.image()
    monkeypatch.setattr(AuditLog, "add_entries", unavailable)

    with capture_logs() as logs:
        await site.send("DELETE", f"{IMAGES}/{image}")

    await site.send("GET", f"{IMAGES}/{image}", status=404)
    lines = {line["event"]: line for line in logs}
    logged = [lines["audit entry not stored"][name] for name in ("actor", "action", "account", "target")]
    assert logged == [f"user:{pseudonym('carol')}", "image.delete", pseudonym("alice"), image]
    assert lines["request"]["person"] == pseudonym("carol")


async def test_commands_and_deletions_are_recorded_on_a_full_disk(site, tmp_path, monkeypatch):
    async def command(*arguments):
        site.entries.clear()
        ended = await asyncio.to_thread(run_command, *arguments, f"--data={tmp_path}")
        assert ended.returncode == 0, ended.stderr
        return described(site.entries)

    image = await site.image()
    assert await command("keys", "add", "shop", "--account=alice") == by("command", "shop", "key.add")
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=10**9, free=0))
    await asyncio.sleep(AMPLE_SECONDS)
    await site.send("POST", IMAGES, status=503, files={"file": RED})

    assert await command("keys", "revoke", "shop") == by("command", "shop", "key.revoke")
    assert await command("jobs", "cancel", "--owner=alice", "--dry-run") == []
    assert await command("jobs", "cancel", "--owner=alice", "--yes") == by("command", None, "jobs.cancel")
    assert await command("jobs", "retry", "--code=cancelled") == by("command", None, "jobs.restore")
    assert await site.send("DELETE", f"{IMAGES}/{image}") == by("user:carol", image, "image.delete")


async def test_earlier_versions_that_follow_their_image_get_entries_of_their_own(site):
    apart, earlier, current = [await site.image(key=name) for name in ("logo", "second", "third")]
    for image in earlier, current:
        await site.send("PATCH", f"{IMAGES}/{image}", json={"key": "logo", "replace": True})
    await site.send("PATCH", f"{IMAGES}/{apart}", ALICE, json={"trashed": True})
    url = f"{IMAGES}/{current}"

    for is_trashed, action in (True, "image.trash"), (False, "image.restore"):
        expected = by("user:carol", current, action) + by("user:carol", earlier, action)
        assert await site.send("PATCH", url, json={"trashed": is_trashed}) == expected

    # A version that came back by itself isn't restored a second time.
    await site.send("PATCH", url, json={"trashed": True})
    await site.send("PATCH", f"{IMAGES}/{earlier}", json={"trashed": False})
    assert await site.send("PATCH", url, json={"trashed": False}) == by("user:carol", current, "image.restore")

    deleted = by("user:carol", current, "image.delete") + by("user:carol", earlier, "image.trash")
    assert await site.send("DELETE", url) == deleted

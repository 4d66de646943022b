"""An admin erases an account with the command, while the service runs."""

import asyncio
from contextlib import suppress
from uuid import uuid4

import pytest

from cli.access.keys.add_api_key import add_api_key
from cli.installation import settings_for
from common.config.settings import Settings
from common.domain.accounts.principal import Role, pseudonym
from common.errors import BlobNotFound
from common.ports.blob_store import Bucket
from common.wiring import open_ports
from tests.support.api.webhooks import webhook
from tests.support.files.credited_files import saved, xmp
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.servers.receivers import receiving

JPEG = photo_jpeg(64, 48)


def on_ports(stack, call):
    own = {
        name.lower(): stack.environment.get(name) for name in ("POSTGRES_URL", "RABBITMQ_URL", "REDIS_URL", "S3_PREFIX")
    }

    async def run():
        async with open_ports(
            settings_for(stack.folder / "data") if stack.is_one_process else Settings(**own)
        ) as ports:
            return await call(ports)

    return asyncio.run(run())


@pytest.mark.parametrize("stack", ["serve", pytest.param("services", marks=pytest.mark.slow)], indirect=True)
def test_an_erased_account_leaves_no_trace_and_another_loses_nothing(stack, tmp_path):
    account = f"leaving-{uuid4().hex[:8]}"
    secret = uuid4().hex
    other = stack.as_user("other")
    bearer_token = on_ports(stack, lambda ports: add_api_key(ports.api_keys, account, account, Role.USER))
    hers = {"Authorization": f"Bearer {bearer_token}"}
    caption = "山田太郎の写真"
    photo = saved("JPEG", xmp=xmp(f"<d:description>{caption}</d:description>"))
    sent = stack.upload(hers, photo, f"{secret}.jpg", tag=secret, key=f"{secret}/a", metadata=f'{{"note": "{secret}"}}')
    gone = stack.final(hers, sent.json()["id"])
    assert gone["embedded"] == {"caption": caption}
    kept = stack.final(other, stack.upload(other, JPEG).json()["id"])
    admin = ["--api-key", stack.token("admin-user")] if stack.is_one_process else ["--user", "admin-user"]

    def accounts(*words):
        return run_command("accounts", *words, "--url", stack.url, *admin, cwd=tmp_path)

    async def objects(ports):
        found = [key async for key in ports.blobs.keys(Bucket.PROCESSED, gone["id"])]
        with suppress(BlobNotFound):
            found.append(await ports.blobs.read(Bucket.RAW, gone["id"], 1))
        return found

    assert "a quota of 5" in accounts("quota", account, "5GB").stdout
    [row] = [line for line in accounts("list").stdout.splitlines() if f"{account}  (quota 5" in line]
    assert row.endswith(f"(hash {pseudonym(account)})")
    assert len(on_ports(stack, objects)) == 2
    assert "not the login name" in accounts("erase", f"login-of-{account}", "--yes").stderr
    assert "add --yes" in accounts("erase", account).stderr

    older = webhook(owner="*", enabled=False)
    on_ports(stack, lambda ports: ports.webhooks.add_webhook(older, 99))

    erased = accounts("erase", account, "--yes")

    assert on_ports(stack, lambda ports: ports.webhooks.remove_webhook(older.id))
    assert f"{older.id}  {older.url}" in erased.stdout
    assert (erased.returncode, "1 image" in erased.stdout, erased.stdout.endswith("is erased.\n")) == (0, True, True), (
        erased
    )
    assert account not in accounts("list").stdout
    assert stack.upload(hers, JPEG).status_code == 401
    assert stack.http.get(f"/i/{gone['result']['url'].partition('/i/')[2]}").status_code == 404
    assert not on_ports(stack, objects)
    # The search index has only trigrams, and shares their first letters.
    for trace in (secret, caption[:2], caption[-2:]):
        assert [path for path in stack.folder.glob("data/images.db*") if trace.encode() in path.read_bytes()] == []
    assert stack.http.get(f"/api/v1/images/{kept['id']}/original", headers=other).content == JPEG


@pytest.mark.parametrize("stack", ["serve"], indirect=True)
def test_erasing_an_admin_ends_and_stops_their_webhook_for_everybody(stack):
    account = f"leaving-{uuid4().hex[:8]}"
    admin = stack.as_user("admin-user")
    other = stack.as_user("other")
    bearer_token = on_ports(stack, lambda ports: add_api_key(ports.api_keys, account, account, Role.ADMIN))
    hers = {"Authorization": f"Bearer {bearer_token}"}
    path = f"/api/v1/accounts/{account}"

    def upload(caller):
        return stack.final(caller, stack.upload(caller, JPEG).json()["id"])["id"]

    with receiving() as (url, received):
        hook = (
            stack.http.post("/api/v1/webhooks", headers=hers, json={"url": url, "owner": "*"}).raise_for_status().json()
        )

        def told(image_id):
            events = [message.verified(hook["secret"]) for message in received]
            return {event["type"] for event in events if event["data"].get("id") == image_id}

        own = upload(hers)
        before = upload(other)
        wait_until(lambda: told(before), "the event of another's image", 60)

        stack.http.delete(path, headers=admin).raise_for_status()
        meanwhile = upload(other)
        wait_until(lambda: stack.http.get(path, headers=admin).status_code == 404, "the erasure's end", 120)

    assert "image.deleted" in told(own)
    assert not told(meanwhile)
    assert hook["id"] not in stack.http.get("/api/v1/webhooks", headers=admin).raise_for_status().text

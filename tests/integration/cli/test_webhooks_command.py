"""`image-processor webhooks`, on the folder of a standalone service."""

import asyncio
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from uuid import uuid4

import pytest
from typer.testing import CliRunner

from cli.main import app
from cli.messages import RequestFailed
from common.domain.events.webhook import Webhook
from tests.support.api.webhooks import webhook
from tests.support.rows.image_stores import completed
from tests.support.servers.databases import opened, sqlite_database

Run = Callable[..., str]


@pytest.fixture
def hook(tmp_path: Path) -> Webhook:
    """With one event that couldn't be delivered."""
    new = webhook()
    url = sqlite_database(tmp_path)

    async def prepare() -> None:
        async with opened(url, 1) as store:
            await store.add_webhook(new, 1)
            await completed(store)
            delivery = await store.take_delivery(new.id, new.created_at - new.created_at)
            assert delivery is not None
            await store.note_failed(delivery, 500, "The receiver answered 500.", None)

    asyncio.run(prepare())
    return new


@pytest.fixture
def run(tmp_path: Path) -> Run:
    def run(*arguments: str) -> str:
        result = CliRunner().invoke(app, ["webhooks", *arguments, "--data", str(tmp_path)])
        if result.exception:
            raise result.exception
        return result.output

    return run


def test_an_operator_sees_what_failed_and_sends_it_again(hook: Webhook, run: Run) -> None:
    assert run("list") == f"{hook.id}  alice  {hook.url}  unknown  enabled\n"
    assert "failed      1  The receiver answered 500." in run("deliveries", str(hook.id))

    assert run("disable", str(hook.id)) == "The webhook is disabled.\n"
    assert "disabled  An operator has disabled it." in run("list", "--owner", "alice")
    assert run("list", "--owner", "bob") == ""

    assert run("retry", str(hook.id)) == "1 event will be sent again.\n"
    assert "pending" in run("deliveries", str(hook.id))
    assert "enabled" in run("list")


async def test_retry_makes_pending_deliveries_due_and_leaves_delivered_ones(tmp_path: Path, run: Run) -> None:
    hook = webhook()
    day = timedelta(days=1)
    async with opened(await asyncio.to_thread(sqlite_database, tmp_path), 1) as store:
        await store.add_webhook(hook, 1)
        for _ in range(2):
            await completed(store)
        await store.note_delivered(await store.take_delivery(hook.id, day), 204)
        pending = await store.take_delivery(hook.id, day)
        await store.note_failed(pending, 503, "The receiver responded with 503.", day)

        assert await asyncio.to_thread(run, "retry", str(hook.id)) == "1 event will be sent again.\n"

        assert (await store.take_delivery(hook.id, day)).event == pending.event
        assert await store.take_delivery(hook.id, day) is None


async def test_the_list_shows_makers_and_a_paused_webhook_is_not_retried(tmp_path: Path, run: Run) -> None:
    paused = webhook(owner="*", created_by="ops", key_name="cdn", key_hash="revoked")
    keyless = webhook(created_by="alice")
    async with opened(await asyncio.to_thread(sqlite_database, tmp_path), 1) as store:
        for each in (paused, keyless):
            await store.add_webhook(each, 1)

    assert (await asyncio.to_thread(run, "list")).splitlines() == [
        f"{paused.id}  *  {paused.url}  key:cdn  paused  Its API key was revoked or has expired.",
        f"{keyless.id}  alice  {keyless.url}  account:alice  enabled",
    ]
    with pytest.raises(RequestFailed, match="paused"):
        await asyncio.to_thread(run, "retry", str(paused.id))


@pytest.mark.parametrize("command", ["deliveries", "retry", "disable"])
def test_an_unknown_webhook_is_an_error(hook: Webhook, run: Run, command: str) -> None:
    with pytest.raises(RequestFailed, match="There is no webhook"):
        run(command, str(uuid4()))

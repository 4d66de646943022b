"""`image-processor keys`, on a data folder."""

from datetime import UTC, datetime, timedelta

import pytest
from typer.testing import CliRunner

from cli.installation import run_with_ports, settings_for
from cli.main import app
from cli.messages import RequestFailed, WrongUsage
from common.domain.accounts.api_key import hash_of
from common.domain.accounts.demo_accounts import subject_of
from common.domain.accounts.ticket import Ticket
from common.domain.ids import uuid7
from common.errors import Unauthorized
from common.wiring import open_dev_issuer
from tests.support.api.webhooks import webhook
from tests.support.servers.databases import sqlite_database


def keys(data, *arguments):
    return CliRunner().invoke(app, ["keys", *arguments, "--data", str(data)], catch_exceptions=False).stdout


def holder(data, secret):
    return run_with_ports(settings_for(data), lambda ports: ports.tokens.verify(secret))


def test_a_key_is_added_to_a_new_folder_listed_and_revoked(tmp_path):
    data = tmp_path / "new"

    (secret,) = keys(data, "add", "backend").splitlines()
    open_dev_issuer(settings_for(data))
    (demo,) = keys(data, "add", "demo", "--account", "user", "--role", "reader", "--expires", "90d").splitlines()

    assert (holder(data, secret).subject, data.stat().st_mode & 0o077) == ("backend", 0)
    _, used, unused = (line.split() for line in keys(data, "list").splitlines())
    assert (used[:4], used[4][:2]) == (["backend", "backend", "user", "never"], "20")
    assert (unused[:3], unused[3][:2], unused[-1]) == (["demo", subject_of("user"), "reader"], "20", "never")
    assert not any(secret[4:].encode() in file.read_bytes() for file in data.iterdir() if file.is_file())
    with pytest.raises(WrongUsage, match="there is a key named backend"):
        keys(data, "add", "backend")

    keys(data, "revoke", "demo")

    with pytest.raises(Unauthorized):
        holder(data, demo)
    with pytest.raises(RequestFailed, match="no key named demo"):
        keys(data, "revoke", "demo")


def test_revoking_a_key_names_its_webhooks_and_tickets(tmp_path):
    sqlite_database(tmp_path)
    key_hash = hash_of(keys(tmp_path, "add", "backend", "--account", "alice").strip())

    def ticket(hours=1, **changes):
        values = {"owner": "alice", "secret_hash": None, "terms": "{}", "max_bytes": 1, "key_hash": key_hash} | changes
        return Ticket(id=uuid7(), expires_at=datetime.now(UTC) + timedelta(hours=hours), **values)

    hooks = [webhook(owner=owner, key_name="backend", key_hash=key_hash) for owner in ("alice", "*")]
    tickets = [ticket(), ticket(sha256="a")]

    async def fill(ports):
        for each in (*hooks, webhook()):
            await ports.webhooks.add_webhook(each, 9)
        for each in (*tickets, ticket(hours=-1), ticket(key_hash=None), ticket(sha256="a", image_ids=(uuid7(),))):
            await ports.tickets.add_ticket(each)

    run_with_ports(settings_for(tmp_path), fill)

    named = [line.split() for line in keys(tmp_path, "revoke", "backend").splitlines() if line.startswith(" ")]

    assert named == [[str(each.id)] for each in tickets] + [[str(each.id), each.owner, each.url] for each in hooks]


@pytest.mark.parametrize(
    "arguments",
    ["a/b", "ipk_1", "a --account *", "a --account source:shop", "a --account=", "a --expires 90", "a --expires 0d"],
)
def test_wrong_options_create_nothing(tmp_path, arguments):
    with pytest.raises(WrongUsage):
        keys(tmp_path / "new", "add", *arguments.split())

    assert not (tmp_path / "new").exists()

"""`image-processor keys`, on a data folder."""

import pytest
from typer.testing import CliRunner

from cli.installation import run_with_ports, settings_for
from cli.main import app
from cli.messages import RequestFailed, WrongUsage
from common.domain.accounts.principal import subject_of
from common.errors import Unauthorized
from common.wiring import open_dev_issuer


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


@pytest.mark.parametrize(
    "arguments",
    ["a/b", "ipk_1", "a --account *", "a --account source:shop", "a --account=", "a --expires 90", "a --expires 0d"],
)
def test_wrong_options_create_nothing(tmp_path, arguments):
    with pytest.raises(WrongUsage):
        keys(tmp_path / "new", "add", *arguments.split())

    assert not (tmp_path / "new").exists()

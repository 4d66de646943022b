"""`image-processor audit`, on a data folder."""

import json
from datetime import UTC, datetime
from unittest.mock import patch

import pytest
from typer.testing import CliRunner

from cli.main import app
from common.domain.accounts.audit import hash_filename
from tests.support.rows.audit_entries import an_entry
from tests.support.rows.data_folders import DataFolder

OLD = an_entry(at=datetime(2026, 1, 1, tzinfo=UTC), actor="user:[red]\x1b[2J\n\x9b", account="team", target=None)
NEW = an_entry(filename_hash=hash_filename("9\u202fAM.png"))


@pytest.fixture
def audit(tmp_path):
    data = DataFolder(tmp_path / "data")
    data.run(lambda _, ports: ports.audit.add_entries([OLD, NEW]))
    data.run(lambda _, ports: ports.names.remember_name("alice", "=Al\x1b"))
    return lambda *options: CliRunner().invoke(
        app, ["audit", "--data", str(data.path), *options], catch_exceptions=False
    )


@pytest.mark.slow
def test_a_terminal_gets_no_control_characters(audit):
    with patch("cli.access.audit.sys", **{"stdout.isatty.return_value": True}):
        table = audit().stdout
        line = audit("--json", "--account", "team").stdout.strip()

    assert table.splitlines()[2].split() == ["2026-01-01", "00:00:00Z", "user:[red]�[2J��", "image.delete", "team", "-"]
    assert table.count("alice (=Al�)") == 2
    assert line.isprintable()
    assert json.loads(line)["actor"] == OLD.actor


@pytest.mark.slow
def test_options_select_entries(audit):
    for option in (
        "--actor=alice",
        "--picture=9\u202fam.PNG",
        f"--target={NEW.target.upper()}",
        "--since=2026-01-01T00:01Z",
        "--limit=1",
    ):
        assert json.loads(audit(option).stdout)["id"] == str(NEW.id)
    advice = audit("--limit=1").stderr.split()[-2:]
    assert json.loads(audit(*advice).stdout)["id"] == str(OLD.id)
    assert [audit(option).exit_code for option in ("--actor=", "--target=\udcff", "--since=yesterday")] == [2, 2, 2]

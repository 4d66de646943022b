"""`doctor` has a line for each origin."""

import json

from cli.one_process.settings import standalone_settings
from cli.server.doctor.command import run_doctor
from tests.support.servers.databases import sqlite_database


async def test_doctor_fails_for_a_missing_folder(tmp_path, capsys):
    (tmp_path / "data").mkdir()
    settings = standalone_settings(
        data=tmp_path / "data", sources={"here": tmp_path, "gone": tmp_path / "gone", "uploads": None}
    )
    sqlite_database(tmp_path / "data")

    assert not await run_doctor(settings, as_json=True)

    levels = {found["what"]: found["level"] for found in map(json.loads, capsys.readouterr().out.splitlines())}
    assert {what: level for what, level in levels.items() if level != "ok" or what.startswith("source")} == {
        "source here": "ok",
        "source gone": "failed",
    }

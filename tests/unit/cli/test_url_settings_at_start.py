"""Commands that serve or read URLs refuse wrong `defaults` and presets, before they change anything."""

import json

import pytest

from tests.support.running.commands import run_command
from tests.support.settings import empty_folder  # noqa: F401 - a fixture

ORIGIN = "http://127.0.0.1:9/"
MARKED = {"origin": ORIGIN, "public": True, "defaults": "mark=logo.png"}


@pytest.mark.parametrize(
    "command",
    ["gateway", "gateway --check", "serve --url http://localhost:3000", "standalone", "doctor", "check-urls -"],
)
@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("SOURCES", json.dumps({"shop": {"defaults": "orient=90"}}), "shop: defaults: can't have orient"),
        (
            "SOURCES",
            json.dumps({"shop": MARKED, "open": MARKED | {"defaults": ""}}),
            "open: it would show the pictures of shop",
        ),
        ("IMGPROXY_PRESETS", "thumb=rs:wrong", "in the preset 'thumb'"),
    ],
    ids=["defaults", "protections", "presets"],
)
def test_wrong_url_settings_stop_a_command(command, variable, value, message, monkeypatch, tmp_path):
    monkeypatch.setenv(variable, value)

    ended = run_command(*command.split())

    assert ended.returncode == 2
    assert ended.stderr.startswith(f"image-processor: {variable}: {message}")
    assert list(tmp_path.iterdir()) == []

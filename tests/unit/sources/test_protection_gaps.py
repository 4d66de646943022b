"""The start and `doctor` warn of settings that lead around a source's protections."""

import json
from unittest.mock import AsyncMock

import pytest

from cli.doctor.command import run_doctor
from common.config.settings import load
from common.domain.sources.protection_gaps import protection_gaps
from tests.support.settings import empty_folder, warned  # noqa: F401 - fixtures
from tests.support.sources import shop

MARKED = {"origin": "http://localhost/a/", "public": True, "defaults": "mark=logo.png"}


@pytest.mark.parametrize(
    ("own", "other", "words"),
    [
        ({"files": ["zip", "pdf", "avi"]}, {}, "its avi, pdf files"),
        ({"files": ["mp4"], "defaults": "face-blur=1"}, {"defaults": "", "public": False}, "its mp4 files"),
        (
            {"files": ["mp4"], "defaults": "steps=redact:9x9%2B0%2B0"},
            {"defaults": "", "public": False},
            "its mp4 files",
        ),
        ({"files": ["zip"]}, {"defaults": "q=70", "files": ["pdf"], "origin": "http://localhost/"}, None),
        ({}, {"defaults": "", "origin": "https://localhost/a"}, "/s/other/"),
        ({"public": False}, {"defaults": ""}, "/s/other/"),
        ({}, {"defaults": "", "public": False}, None),
        ({"public": False, "defaults": "face-blur=1"}, {}, "/s/other/"),
    ],
)
def test_gaps(own, other, words):
    sources = load(sources={"shop": MARKED | own, "other": MARKED | other}).named_sources

    assert [words in gap.detail for gap in protection_gaps(sources.values())] == [True] * bool(words)


async def test_the_start_warns(warned):  # noqa: F811 - the fixture
    async with shop(defaults="mark=logo.png", files=["pdf"]):
        assert sum("shop sends its pdf files unchanged" in line for line in warned) == 1


async def test_doctor_warns(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("cli.doctor.command.examine", AsyncMock(return_value=[]))
    sources = {
        "shop": MARKED | {"origin": "./photos", "files": ["pdf"]},
        "other": {"origin": "./photos", "public": True},
    }

    await run_doctor(load(mode="embedded", data_dir=tmp_path / "data", sources=sources), as_json=True)

    found = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert [each["level"] for each in found if each.get("what") == "protections"] == ["warning"] * 2

"""Loads settings in an empty folder."""

from pathlib import Path

import pytest

from common.config.setting_warnings import warn_once
from common.config.settings import Settings, load
from common.errors import WrongConfiguration
from gateway.url_settings import check_url_settings, served_sources

ROOT = Path(__file__).parents[2]


@pytest.fixture(autouse=True)
def empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """No .env, no config.yaml, no variable of the machine."""
    for name in Settings.model_fields:
        monkeypatch.delenv(name.upper(), raising=False)
        monkeypatch.delenv(f"{name.upper()}_FILE", raising=False)
    monkeypatch.delenv("CONFIG_FILE", raising=False)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def warned(monkeypatch):
    lines = []
    monkeypatch.setattr("common.config.setting_warnings.logger.warning", lines.append)
    warn_once.cache_clear()
    return lines


def source(**fields):
    return served_sources(load(sources={"shop": fields}))["shop"]


def refusal(**values):
    with pytest.raises(WrongConfiguration) as error:
        check_url_settings(load(**values))
    assert "hunter2" not in str(error.value)
    assert "\n" not in str(error.value)
    return str(error.value)

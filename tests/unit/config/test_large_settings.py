"""Settings cost no more than their size."""

import sys

import pytest

from common.config.settings import load
from common.errors import WrongConfiguration
from gateway.url_settings import served_sources
from tests.support.settings import empty_folder  # noqa: F401 - a fixture


def calls_of(function):
    events = []
    sys.setprofile(lambda *_: events.append(None))
    try:
        function()
    finally:
        sys.setprofile(None)
    return len(events)


def test_the_work_grows_with_the_number_of_sources():
    def start(count):
        sources = {
            f"s{number}": {
                "origin": f"https://example.com/{number}/",
                "owner": "alice",
                "public": number % 2 == 0,
                "aliases": [f"https://old.example.com/{number}/"],
            }
            for number in range(count)
        }
        sources |= {
            f"c{number}": {"owner": "alice", "cloudinary_url": f"cloudinary://key:a-secret-that-is-long@c{number}"}
            for number in range(count)
        }
        return calls_of(lambda: served_sources(load(sources=sources)))

    start(1)

    assert start(100) < 4 * start(25)


def test_foreign_variables_are_not_compared_with_each_setting(tmp_path):
    (tmp_path / "many.env").write_text("".join(f"OTHER_{number}=1\n" for number in range(100)))
    load(_env_file=tmp_path / "many.env")

    assert calls_of(lambda: load(_env_file=tmp_path / "many.env")) - calls_of(load) < 100 * 1000


@pytest.mark.slow
@pytest.mark.parametrize("value", ["[" * 1000 + "]" * 1000, "{a: " * 1000 + "}" * 1000], ids=["lists", "fields"])
def test_deep_nesting_is_refused(value, tmp_path, monkeypatch):
    (tmp_path / "deep.yaml").write_text(f"presets: {value}")
    monkeypatch.setenv("CONFIG_FILE", str(tmp_path / "deep.yaml"))

    with pytest.raises(WrongConfiguration, match="nested too deeply"):
        load()

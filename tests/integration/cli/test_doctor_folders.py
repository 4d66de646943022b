"""What `doctor` says of a wrong folder, a source's option, and the development key."""

import json
import shutil
from datetime import timedelta
from types import SimpleNamespace

import pytest

from cli.one_process.settings import folder_settings
from cli.one_process.source_options import RECORD, record_sources, with_named_and_recorded_sources
from cli.server.doctor.examine_link_keys import examine_link_keys
from cli.server.doctor.examine_source import examine_source
from common.adapters.origins.folder import FolderOrigin
from common.config.settings import Settings
from gateway.url_settings import served_sources
from tests.support.rows.data_folders import LINK_KEY, DataFolder
from tests.support.rows.memory_stores import MemoryStores
from tests.support.running.commands import run_command
from tests.support.worlds.world import World


@pytest.fixture
def data(tmp_path):
    return DataFolder(tmp_path / "data")


def doctor(data, *options):
    ended = run_command("doctor", "--json", "--data", str(data.path), *options, cwd=data.path.parent)
    return ended.returncode, {each["what"]: each["level"] for each in map(json.loads, ended.stdout.splitlines())}


def test_lost_uploads_fail_and_lost_copies_do_not(data):
    data.add(b"upload")
    (data.path / f"blobs/raw-images/{data.add_lost_copy(b'copy')}").unlink()
    status, found = doctor(data)
    assert (status, found["pictures"]) == (0, "ok")

    shutil.rmtree(data.path / "blobs/raw-images")

    status, found = doctor(data)
    assert (status, found["pictures"]) == (1, "failed")


@pytest.mark.parametrize(
    ("files", "status"), [(None, 2), ([], 2), (["images.db"], 1)], ids=["no folder", "empty", "empty file"]
)
def test_a_folder_without_a_database_is_not_ok(tmp_path, files, status):
    path = tmp_path / "mistyped"
    if files is not None:
        path.mkdir()
        for name in files:
            (path / name).touch()

    ended, found = doctor(SimpleNamespace(path=path))

    assert ended == status
    assert found.get("database") != "ok"


@pytest.mark.parametrize("option", ["--source", "--public-source"])
def test_it_tries_a_source_of_its_own_options(data, tmp_path, option):
    (tmp_path / "photos").mkdir()
    (tmp_path / "photos/a.jpg").touch()

    assert doctor(data, option, "shop=photos")[1]["source shop"] == "ok"


def test_it_tries_the_sources_of_the_last_start(data, tmp_path):
    (tmp_path / "photos").mkdir()
    plain = folder_settings(data.path)
    without_sources = plain.model_copy()
    record_sources(with_named_and_recorded_sources(plain, [f"a={tmp_path}/photos"], [f"b={tmp_path}/photos"]))
    (tmp_path / "photos").rmdir()

    status, found = doctor(data)

    assert (status, found["source a"], found["source b"]) == (1, "failed", "failed")
    assert (data.path / RECORD).stat().st_mode & 0o077 == 0
    record_sources(without_sources)
    assert "source a" not in doctor(data)[1]


@pytest.mark.parametrize(
    ("ports", "in_container", "level"),
    [((3001,), "", "ok"), ((), "1", "ok"), ((3000, 3001), "", "failed"), ((3000,), "1", "failed"), ((), "", "failed")],
)
async def test_only_a_worker_does_without_a_folder(tmp_path, monkeypatch, ports, in_container, level):
    monkeypatch.setattr(
        "cli.server.doctor.examine_machine.is_service", lambda address: int(address.rpartition(":")[2]) in ports
    )
    monkeypatch.setenv("IMAGE_PROCESSOR_CONTAINER", in_container)
    settings = Settings(_env_file=None, sources={"shop": {"origin": str(tmp_path / "missing")}})
    origin = FolderOrigin(tmp_path / "missing", 5, [])
    try:
        assert (
            await examine_source(settings, served_sources(settings)["shop"], origin, MemoryStores().ports["paths"])
        ).level == level
    finally:
        await origin.close()


@pytest.mark.parametrize(
    ("settings", "is_transferred", "level"),
    [
        ({}, False, "ok"),
        ({"public_url": "https://img.example.com"}, False, "failed"),
        ({}, True, "failed"),
        ({"public_url": "https://img.example.com", "link_keys": LINK_KEY}, True, "ok"),
    ],
)
async def test_the_development_key(tmp_path, settings, is_transferred, level):
    ports = World(tmp_path).ports
    if is_transferred:
        await ports.upkeep.claim_chore("transferred 00", timedelta(0))

    assert (await examine_link_keys(Settings(_env_file=None, **settings), ports)).level == level


@pytest.mark.parametrize(
    ("option", "port", "folder", "installed", "level", "words"),
    [
        ("video", 3001, ".", "rawpy", "warning", "the extra `video` isn't installed"),
        ("raw", 3001, "missing", "av", "warning", "the extra `raw` isn't installed"),
        ("video", 3001, ".", "av", "ok", "can be read"),
        ("pdf", 3001, ".", None, "ok", "can be read"),
        ("video", 3000, ".", None, "ok", "in a worker"),
        ("video", None, "missing", None, "failed", "cannot read in the folder"),
    ],
)
async def test_source_needs_its_extra_on_workers(tmp_path, monkeypatch, option, port, folder, installed, level, words):
    monkeypatch.setattr("cli.server.doctor.examine_machine.is_service", lambda address: address.endswith(f":{port}"))
    monkeypatch.setattr("cli.server.doctor.examine_machine.find_spec", lambda package: package == installed)
    (tmp_path / "a.jpg").touch()
    settings = Settings(_env_file=None, sources={"shop": {"origin": str(tmp_path / folder), option: True}})
    origin = FolderOrigin(tmp_path / folder, 5, [])
    try:
        found = await examine_source(settings, served_sources(settings)["shop"], origin, MemoryStores().ports["paths"])
    finally:
        await origin.close()
    assert found.level == level
    assert words in found.detail

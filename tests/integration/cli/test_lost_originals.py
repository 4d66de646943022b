"""Operators learn that originals are lost, and `verify`'s advice brings each one back."""

import asyncio
import hashlib
import re
import shutil
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest
import typer
from structlog.testing import capture_logs

from cli.main import main
from cli.pictures.renditions import session
from cli.server.doctor.examine import examine
from cli.server.doctor.finding import Grade
from common.adapters.files.store import FileBlobStore
from common.config.settings import load
from common.domain.images.change import Change
from common.domain.images.key_state import Superseded
from common.ports.blob_store import Bucket
from common.usecases.check_dependencies import Dependencies
from tests.support.rows import builders
from tests.support.rows.store_image import store_image
from tests.support.worlds.remakes import library
from tests.support.worlds.world import STALE
from worker.upkeep.do_chores import UpkeepPolicy, do_chores

DAY = timedelta(days=1)


@pytest.fixture
async def world(tmp_path):
    async with library(tmp_path) as world:
        world.ports = replace(world.ports, blobs=FileBlobStore(tmp_path / "blobs"))
        await world.ports.blobs.check()
        yield world


async def upload(world, content, *, asks_to_replace=False, **fields):
    image = builders.image(size_bytes=len(content), sha256=hashlib.sha256(content).hexdigest(), **fields)
    return await store_image(world.ports, image, content, STALE, asks_to_replace=asks_to_replace)


@pytest.mark.parametrize(("has_image", "is_deleted"), [(True, True), (True, False), (False, True)])
async def test_a_recreated_bucket_is_an_error_if_there_are_images(world, tmp_path, has_image, is_deleted):
    if has_image:
        await world.submit()
    if is_deleted:
        shutil.rmtree(tmp_path / "blobs" / Bucket.RAW)
        world.ports = replace(world.ports, blobs=FileBlobStore(tmp_path / "blobs"))  # only a start creates the folders
    assert (await Dependencies(world.ports).readiness(30)).is_ready

    with capture_logs() as lines:
        await do_chores(world.ports, UpkeepPolicy(sweep_every=DAY, grace=DAY, keep_events_for=DAY))
    failures = [each.detail for each in await examine(world.ports, 30) if each.level is Grade.FAILED]

    for errors in (failures, [line["event"] for line in lines if line["log_level"] == "error"]):
        assert ["raw-images" in each for each in errors] == [True] * (has_image and is_deleted)


@pytest.mark.parametrize("kind", ["with a key", "without a key", "in the trash", "replaced"])
async def test_following_the_advice_restores_that_image(world, tmp_path, monkeypatch, capsys, kind):
    def verify():
        monkeypatch.setattr("sys.argv", ["image-processor", "verify", "--read-data", "--data", str(tmp_path)])
        with pytest.raises(SystemExit) as ended:
            main()
        return ended.value.code, capsys.readouterr().out

    image = await upload(world, b"first", key=None if kind == "without a key" else "a.jpg")
    await world.work()
    if kind == "in the trash":
        await world.images.change(image.id, None, Change(trashed=True))
    elif kind == "replaced":
        await upload(world, b"second", key="a.jpg", asks_to_replace=True)
        await world.work()
        assert (await world.images.get(image.id)).key_state == Superseded("a.jpg")
    await world.ports.blobs.delete(Bucket.RAW, image.raw_key)

    code, said = await asyncio.to_thread(verify)
    assert code == 1
    if "upload it again" in said:
        await upload(world, b"first", key=image.key)
    else:
        assert kind != "with a key"
        await asyncio.to_thread(Path(re.search(rf"{image.sha256}\) to (.+)", said)[1]).write_bytes, b"first")

    assert (await asyncio.to_thread(verify))[0] == 0


@pytest.mark.parametrize("storage_type", ["s3", "local"])
async def test_verify_advises_to_check_a_cluster_first(world, tmp_path, monkeypatch, capsys, storage_type):
    await world.ports.blobs.delete(Bucket.RAW, (await world.submit()).raw_key)
    loop = asyncio.get_running_loop()
    monkeypatch.setattr(session, "quiet_settings", lambda _: load(storage_type=storage_type, storage_path=tmp_path))
    monkeypatch.setattr(
        session.Session, "run", lambda _, work, **__: asyncio.run_coroutine_threadsafe(work(world.ports), loop).result()
    )

    with pytest.raises(typer.Exit):
        await asyncio.to_thread(session.Session(None, session.Filters()).verify, reads_data=False, repairs=False)

    assert ("degraded cluster" in capsys.readouterr().out) == (storage_type == "s3")

"""The room that one server keeps on its disk."""

import asyncio
import shutil
from types import SimpleNamespace

import pytest

from cli.one_process.settings import folder_settings
from common.adapters import disk_reserve
from common.adapters.disk_reserve import AMPLE_BYTES, RESERVE_BYTES, RESULTS_BYTES, ReservingBlobStore
from common.adapters.files.store import FileBlobStore
from common.errors import Full
from common.ports.blob_store import Bucket
from common.wiring import open_ports
from tests.support.api.gateway import running
from tests.support.api.links import signed
from tests.support.by_path.sources import CAT, shop

DATABASE_BYTES = 5000
FOR_UPLOADS = RESERVE_BYTES + RESULTS_BYTES + DATABASE_BYTES
FILE = bytes(1000)


@pytest.fixture
def disk(monkeypatch, tmp_path):
    (tmp_path / "images.db").write_bytes(bytes(DATABASE_BYTES))
    (tmp_path / "file").write_bytes(FILE)
    usage = SimpleNamespace(total=10**9, free=10**9)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    return usage


def store_in(folder, *, is_on_disk=True):
    return ReservingBlobStore(FileBlobStore(folder / "blobs"), folder / "images.db", is_on_disk=is_on_disk)


WRITES = {
    "upload": (FOR_UPLOADS, lambda store, _: store.put(Bucket.RAW, "new", FILE, "")),
    "large upload": (FOR_UPLOADS, lambda store, file: store.put(Bucket.RAW, "new", file, "")),
    "direct upload": (FOR_UPLOADS, lambda store, _: store.copy(Bucket.RAW, "sent", "new", "")),
    "source's copy": (FOR_UPLOADS, lambda store, _: store.put(Bucket.RAW, "new", FILE, "", durable=False)),
    "source's size": (FOR_UPLOADS, lambda store, _: store.put(Bucket.PROCESSED, "new", FILE, "", durable=False)),
    "accepted upload's result": (RESERVE_BYTES, lambda store, _: store.put(Bucket.PROCESSED, "new", FILE, "")),
}


@pytest.mark.parametrize("kind", WRITES)
async def test_write_stops_before_it_takes_the_reserve(disk, tmp_path, kind):
    store = store_in(tmp_path)
    (reserve, write) = WRITES[kind]
    await store.put(Bucket.RAW, "sent", FILE, "")

    disk.free = reserve + len(FILE) - 1
    with pytest.raises(Full, match="disk is nearly full"):
        await write(store, tmp_path / "file")
    assert not list(tmp_path.rglob("new"))

    disk.free += 1
    await write(store, tmp_path / "file")
    assert [path.read_bytes() for path in tmp_path.rglob("new")] == [FILE]


async def test_ample_room_is_measured_again_after_a_second_or_after_it_was_used(disk, tmp_path, monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr(disk_reserve, "time", clock)
    used, rested = store_in(tmp_path), store_in(tmp_path)
    disk.free = FOR_UPLOADS + AMPLE_BYTES + 2 * len(FILE)
    used.check_free_space()
    rested.check_free_space()

    disk.free = 0
    await used.put(Bucket.RAW, "first", FILE, "")
    with pytest.raises(Full):
        await used.put(Bucket.RAW, "second", FILE, "")

    rested.check_free_space()
    clock.monotonic = lambda: 1
    with pytest.raises(Full):
        rested.check_free_space()


async def test_concurrent_uploads_share_the_room(disk, tmp_path):
    store = store_in(tmp_path)
    disk.free = FOR_UPLOADS + 2 * len(FILE)
    outcomes = await asyncio.gather(*(store.put(Bucket.RAW, key, FILE, "") for key in "abc"), return_exceptions=True)
    assert [isinstance(outcome, Full) for outcome in outcomes] == [False, False, True]


async def test_with_a_bucket_only_the_rows_need_room(disk, tmp_path):
    store = store_in(tmp_path, is_on_disk=False)
    disk.free = FOR_UPLOADS
    await store.put(Bucket.RAW, "first", FILE, "")
    disk.free -= 1
    with pytest.raises(Full):
        await store.put(Bucket.RAW, "second", FILE, "")


async def test_server_reports_a_full_disk_when_uploads_stop(disk, tmp_path):
    async with open_ports(folder_settings(tmp_path)) as ports:
        disk.free = FOR_UPLOADS
        await ports.blobs.check()
        disk.free -= 1
        with pytest.raises(Full):
            await ports.blobs.check()
        with pytest.raises(Full):
            ports.blobs.check_free_space()


async def test_new_size_is_refused_at_once_and_a_stored_one_is_served(disk, tmp_path):
    async with shop() as world:
        world.ports.blobs.check_free_space = store_in(tmp_path).check_free_space
        assert (await world.http.get(f"{CAT}?w=20")).status_code == 200
        disk.free = 0
        refused, stored = [await world.http.get(f"{CAT}?w={width}") for width in (30, 20)]
    assert (refused.status_code, stored.status_code) == (503, 200)
    assert "disk is nearly full" in refused.json()["detail"]


async def test_a_link_to_a_new_picture_is_refused_before_its_job_is_stored(disk, tmp_path):
    async with running() as world:
        image_id = await world.completed()
        world.ports.blobs.check_free_space = store_in(tmp_path).check_free_space
        disk.free = 0
        async with asyncio.timeout(20):
            refused = await world.http.get(signed(image_id, "resize:40"))
    assert (refused.status_code, list(world.images.rows)) == (503, [image_id])
    assert "disk is nearly full" in refused.json()["detail"]

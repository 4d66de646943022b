"""One unreadable file is no outage.

The damage is on the real disk of MinIO, Garage and the folder store.
"""

import asyncio
from contextlib import asynccontextmanager
from datetime import timedelta
from functools import partial
from unittest.mock import AsyncMock, Mock, patch

import pytest
from aiohttp import web

from common.adapters.files.store import FileBlobStore
from common.adapters.minio import MinioBlobStore
from common.domain.images.rendition import ImageStatus
from common.domain.processings.processing import parse
from common.errors import Archived, StoreFault, Unavailable, Unreadable
from common.ports.blob_store import Bucket
from common.usecases.read_object import read_object
from gateway.images.remake_rendition import repair_result
from tests.contract.scripted_s3 import store_at
from tests.support.api.links import signed
from tests.support.api.remaking_gateway import served_library, with_worker
from tests.support.polling import wait_until
from tests.support.servers.garage import ACCESS_KEY, SECRET_KEY, running_garage
from tests.support.servers.rotting import rotting_minio

pytestmark = pytest.mark.slow
LARGE = b"x" * (3 << 19)
REDACTED = parse("redact:5x5+1+1").canonical


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    monkeypatch.setattr("common.adapters.http_retries.pause_seconds", lambda _: 0)
    monkeypatch.setattr("common.usecases.read_object.PAUSES_SECONDS", (0, 0, 0))


@pytest.fixture(scope="module")
def minio(tmp_path_factory):
    with rotting_minio(tmp_path_factory.mktemp("minio")) as running:
        yield running


@pytest.fixture
async def store(minio):
    yield (store := minio.store())
    await store.close()


@pytest.fixture(params=["minio", "folder"])
async def shelf(request, minio, store, tmp_path):
    def make_loop(bucket, key):
        (file := tmp_path / bucket / key).unlink()
        file.symlink_to(file)

    blobs, rot = (store, minio.rot) if request.param == "minio" else (FileBlobStore(tmp_path), make_loop)
    async with served_library(tmp_path, blobs=blobs) as shelf:
        shelf.rot, shelf.claimer.fitness.pause_after_outage = rot, Mock()
        yield shelf


async def stored(shelf, steps):
    image = await shelf.submit(shelf.upload_of(b"another", processing=parse(steps)))
    await shelf.work()
    return await shelf.ports.images.get(image.id)


async def first_job(shelf):
    return await shelf.ports.images.job(shelf.image.id)


@pytest.mark.parametrize("way", ["link", "content", "renditions/default"])
async def test_result_is_made_again(shelf, way):
    old = (await shelf.http.get(f"{shelf.path}/content")).content
    shelf.rot(Bucket.PROCESSED, (await first_job(shelf)).rendition.result.key)

    path = signed(shelf.image.id, shelf.image.processing) if way == "link" else f"{shelf.path}/{way}"
    response = await with_worker(shelf, shelf.http.get(path, headers={"Accept": "image/*"}))

    assert (response.status_code, response.content, shelf.renderer.calls) == (200, old, 2)


async def test_many_unreadable_results_count_as_an_outage(shelf, monkeypatch):
    monkeypatch.setattr("gateway.images.repair_results.UNREADABLE_PER_MINUTE", 1, raising=False)
    statuses = []
    for image in (shelf.image, await stored(shelf, "resize:9")):
        shelf.rot(Bucket.PROCESSED, (await shelf.ports.images.job(image.id)).rendition.result.key)
        request = shelf.http.get(signed(image.id, image.processing))
        statuses.append(
            (await (asyncio.wait_for(request, 20) if statuses else with_worker(shelf, request))).status_code
        )

    assert (statuses, await shelf.waiting()) == ([200, 503], 0)


async def test_only_an_operator_replaces_unreadable_hidden_faces(shelf):
    image = await stored(shelf, "redact:faces")
    shelf.rot(Bucket.PROCESSED, image.result.key)
    for is_request in (True, False):
        await repair_result(shelf.ports, image.first, timedelta(minutes=1), is_request=is_request)
        await shelf.work()
        assert ((await shelf.ports.images.job(image.id)).rendition.result == image.result) is is_request


async def test_damage_late_in_a_result_breaks_one_download(minio, store, tmp_path):
    async with served_library(tmp_path, LARGE, store) as shelf:
        path = signed(shelf.image.id, shelf.image.processing)
        minio.rot(Bucket.PROCESSED, (await first_job(shelf)).rendition.result.key)

        scope = {"type": "http", "method": "GET", "path": path, "query_string": b"", "headers": []}
        await shelf.app(scope, asyncio.Event().wait, AsyncMock())

        assert await shelf.waiting() == 1
        assert LARGE in (await with_worker(shelf, shelf.http.get(path))).content


async def test_original_is_named_and_no_row_changes(shelf):
    job = await first_job(shelf)
    shelf.rot(Bucket.RAW, shelf.image.raw_key)
    shelf.rot(Bucket.PROCESSED, job.rendition.result.key)

    for file in ("original", "content"):
        response = await shelf.http.get(f"{shelf.path}/{file}")
        assert (response.status_code, response.headers["Cache-Control"]) == (503, "no-store")
        assert "unreadable" in response.json()["detail"]
    assert await first_job(shelf) == job


@pytest.mark.parametrize("content", [b"small", LARGE], ids=["small", "large"])
async def test_upload_restores_the_original(shelf, content):
    upload = shelf.upload_of(content, idempotency_key="once")
    image = await shelf.submit(upload)
    shelf.rot(Bucket.RAW, image.raw_key)

    assert (await shelf.submit(upload)).id == image.id
    assert await shelf.ports.blobs.read(Bucket.RAW, image.raw_key, len(content) + 1) == content


async def test_remake_ends_and_keeps_the_old_picture(shelf):
    old = await first_job(shelf)
    shelf.rot(Bucket.RAW, shelf.image.raw_key)

    await shelf.remake(shelf.image, "default")
    await shelf.work()

    job = await first_job(shelf)
    assert (job.rendition.remake, job.rendition.result) == (None, old.rendition.result)
    assert "unreadable" in job.rendition.remake_failure.detail
    shelf.claimer.fitness.pause_after_outage.assert_not_called()


async def test_unreadable_old_picture_ends_a_remake_only_after_its_attempts(shelf):
    image = await stored(shelf, "redact:faces")  # this picture has to stay, so it is copied
    shelf.rot(Bucket.PROCESSED, image.result.key)
    await shelf.remake(image, "default", REDACTED)

    assert (await shelf.process(image)).first.remake
    assert "unreadable" in (await shelf.process(image)).first.remake_failure.detail


async def test_repair_that_cannot_read_the_original_gets_503(minio, store, tmp_path):
    async with served_library(tmp_path, LARGE, store) as shelf:
        minio.rot(Bucket.RAW, shelf.image.raw_key)  # the gateway reads only its first byte
        await store.delete(Bucket.PROCESSED, (await first_job(shelf)).rendition.result.key)

        response = await with_worker(shelf, shelf.http.get(f"{shelf.path}/content"))

        assert (response.status_code, "unreadable" in response.text) == (503, True)


async def test_new_image_waits_for_its_original(shelf):
    image = await shelf.submit()
    shelf.rot(Bucket.RAW, image.raw_key)
    for _ in range(5):
        assert (await shelf.process(image)).status is ImageStatus.QUEUED
        await shelf.ports.dispatch.end_pauses(image.id)

    await shelf.ports.blobs.put(Bucket.RAW, image.raw_key, shelf.upload.path, "image/jpeg")

    assert (await shelf.process(image)).status is ImageStatus.COMPLETED


async def test_size_check_keeps_its_connection(store):
    await store.put(Bucket.RAW, "sized", LARGE, "image/jpeg")
    before = store._s3._retries._idle()

    assert (await store.head(Bucket.RAW, "sized", 1)).size_bytes == len(LARGE)
    assert set(store._s3._retries._idle()) == set(before) != set()


async def test_truncated_block_of_garage(tmp_path):
    with running_garage(tmp_path) as (port, create_bucket):
        create_bucket(Bucket.RAW)
        store = MinioBlobStore(f"127.0.0.1:{port}", ACCESS_KEY, SECRET_KEY, "garage", 20)
        try:
            await store.put(Bucket.RAW, "cut", LARGE[:100_000], "image/jpeg")
            (block,) = tmp_path.glob("data/*/*/*")
            # Garage may respond before it has filled the file.
            block.write_bytes(wait_until(block.read_bytes, "the block's bytes", 30)[:10])
            for read in (partial(store.read, Bucket.RAW, "cut", 100_000), partial(store.head, Bucket.RAW, "cut", 1)):
                with pytest.raises(Unreadable):
                    await read_object(store, Bucket.RAW, read)
        finally:
            await store.close()


@asynccontextmanager
async def refusing(status, code, key):
    """Yields a store that refuses the keys with this ending, and has no others."""

    async def respond(request):
        sent = (status, code) if request.path.endswith(key) else (404, "NoSuchKey")
        return web.Response(status=sent[0], text=f"<Error><Code>{sent[1]}</Code></Error>")

    await (runner := web.ServerRunner(web.Server(respond))).setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        async with store_at(f"127.0.0.1:{runner.addresses[0][1]}") as store:
            yield store
    finally:
        await runner.cleanup()


@pytest.mark.parametrize(
    ("status", "code", "key", "expected"),
    [
        (503, "SlowDown", "one", Unavailable),
        (503, "SlowDownRead", "", StoreFault),
        (403, "InvalidObjectState", "one", Archived),
    ],
    ids=["throttled", "degraded", "archived"],
)
async def test_what_is_not_unreadable(status, code, key, expected):
    async with refusing(status, code, key) as store:
        with pytest.raises(Unavailable) as raised:
            await read_object(store, Bucket.RAW, partial(store.read, Bucket.RAW, "one", 9))
    assert raised.type is expected


async def test_archived_files_are_named_and_left_alone(tmp_path):
    async with served_library(tmp_path) as shelf, refusing(403, "InvalidObjectState", "") as store:
        shelf.blobs.open = store.open
        for file, status in (("original", 404), ("content", 503)):
            response = await shelf.http.get(f"{shelf.path}/{file}")
            assert (response.status_code, "archived" in response.text) == (status, True)
        assert not await shelf.waiting()

        shelf.blobs.read = store.read
        await shelf.remake(shelf.image, "default", REDACTED)
        assert "archived" in (await shelf.process(shelf.image)).first.remake_failure.detail


async def test_redactions_outlast_internal_errors_for_all_stored_objects(tmp_path):
    async with served_library(tmp_path) as shelf:
        images = [await stored(shelf, "resize:9") for _ in range(6)]
        # This name has the steps already, so its remake changes only the image's own result.
        await shelf.http.put(f"/api/v1/images/{images[0].id}/renditions/default", json={"processing": REDACTED})
        await shelf.work()
        remakes = [await shelf.remake(image, "default", REDACTED) for image in images]

        async with refusing(500, "InternalError", tuple(key for _, key in shelf.blobs.objects)) as store:
            with patch.multiple(shelf.blobs, open=store.open, read=store.read, head=store.head):
                for remake in remakes * 4:  # more than a job's attempts
                    await shelf.process(await shelf.ports.images.job(remake.id))
                    await shelf.ports.dispatch.end_pauses(remake.id)
                responses = [await shelf.http.get(f"{shelf.path}/{file}") for file in ("original", "content")]

        for remake in remakes:
            await shelf.process(await shelf.ports.images.job(remake.id))
            assert REDACTED in (await shelf.http.get(f"/api/v1/images/{remake.image_id}/content")).text
        assert [(each.status_code, each.headers["Retry-After"]) for each in responses] == [(503, "5")] * 2

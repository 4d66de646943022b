"""The routes under their limits: one account's burst waits, and another account is served meanwhile."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest
from prometheus_client import REGISTRY

from common.domain.accounts.payer import Payer
from common.domain.images.change import Change
from common.formats import Limits
from common.formats.check_upload import inspect
from common.formats.header import Header
from gateway.admission import Limit, Shares
from gateway.images.routes import image
from gateway.responses.pictures import AHEAD_AT_ONCE, AHEAD_BYTES
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE, RESULT, World, running, slug
from tests.support.polling import eventually
from tests.support.virtual_time import in_virtual_time

FORM = {"Content-Type": "multipart/form-data; boundary=x"}
FILES = {"image": ("a.jpg", PICTURE)}


async def until(condition):
    async def holds():
        return condition()

    await eventually(holds, "the requests to reach their limit", 20)


async def stalled(going_on):
    yield b'--x\r\nContent-Disposition: form-data; name="image"\r\n\r\n'
    await going_on.wait()
    yield PICTURE + b"\r\n--x--\r\n"


async def test_stalled_uploads_fill_only_their_own_share():
    async with running(max_concurrent_uploads=10) as world:
        going_on = asyncio.Event()
        shed = REGISTRY.get_sample_value("image_processor_uploads_shed_total")
        burst = [
            asyncio.create_task(world.http.post("/upload", headers=ALICE | FORM, content=stalled(going_on)))
            for _ in range(27)
        ]
        await until(lambda: world.app.state.gateway.limits.uploads.waiting == 18)

        newest = asyncio.create_task(world.upload())
        [oldest], rest = await asyncio.wait(burst, return_when=asyncio.FIRST_COMPLETED)
        refused = oldest.result()
        other = await world.http.post("/upload", headers=BOB, files=FILES)
        going_on.set()

        assert (
            {response.status_code for response in await asyncio.gather(newest, *rest)} == {other.status_code} == {202}
        )
    assert (slug(refused), refused.headers["Retry-After"]) == ((503, "unavailable"), "5")
    assert REGISTRY.get_sample_value("image_processor_uploads_shed_total") == shed + 1


@in_virtual_time
async def test_upload_seconds_ends_a_body():
    async with running(upload_seconds=0.05) as world:
        response = await world.http.post("/upload", headers=ALICE | FORM, content=stalled(asyncio.Event()))

    assert slug(response) == (400, "bad-request")
    assert "0.05 seconds" in response.json()["detail"]


@pytest.mark.parametrize(
    ("name", "call", "status"),
    [
        ("parsing", "POST /upload", 202),
        ("transfers", "POST /upload", 202),
        ("transfers", "GET /image/{}", 200),
        ("downloads", "GET /image/{}", 200),
        ("reads", "GET /status/{}", 200),
        ("searches", "GET /api/v1/images?name=cat", 200),
        ("searches", "GET /api/v1/usage", 200),
        ("changes", "DELETE /api/v1/images/{}", 200),
    ],
)
async def test_a_busy_account_waits_and_another_does_not(monkeypatch, world, name, call, status):
    monkeypatch.setattr("common.formats.check_upload.QUICK_STEPS", 0)  # so that uploads need a thread

    async def ask(caller, image_id):
        method, path = call.format(image_id).split()
        return (
            await world.http.request(method, path, headers=caller, files=FILES if method == "POST" else None)
        ).status_code

    first = await world.completed()
    second = await world.completed()
    limit = Limit(name, Shares(2, 10))
    setattr(world.app.state.gateway.limits, name, limit)
    async with limit.slot(Payer("alice")):
        waiting = asyncio.create_task(ask(ALICE, first))
        await until(lambda: limit.waiting)

        assert await ask(ADMIN, second) == status
        assert not waiting.done()
    assert (await waiting, limit.running) == (status, 0)


@pytest.mark.parametrize(
    ("path", "body", "store", "method"),
    [
        ("/api/v1/deletions", {"tag": "old", "forever": True}, "images", "mark_deleted"),
        ("/api/v1/deletions", {"tag": "old"}, "images", "change"),
        ("/api/v1/cancellations", {"owner": "alice"}, "catalog", "job_ids"),
        ("/api/v1/retries", {"state": "delayed"}, "catalog", "job_ids"),
    ],
)
async def test_lists_do_not_wait_for_a_change_of_many_images(monkeypatch, world, path, body, store, method):
    caller = ALICE if "tag" in body else ADMIN
    await world.images.change(await world.completed(), None, Change(labels={"tags": ("old",)}))
    searches = world.app.state.gateway.limits.searches = Limit("searches", Shares(1, queue=0))
    port = getattr(world.ports, store)
    original = getattr(port, method)
    has_begun = asyncio.Event()
    may_end = asyncio.Event()

    async def stalling(*arguments, **options):
        has_begun.set()
        await may_end.wait()
        return await original(*arguments, **options)

    monkeypatch.setattr(port, method, stalling)
    changing = asyncio.create_task(world.http.post(path, headers=caller, json=body))
    await has_begun.wait()
    listed = await world.http.get("/api/v1/images?name=cat", headers=caller)
    may_end.set()

    assert (listed.status_code, (await changing).status_code, searches.running) == (200, 202, 0)


async def test_only_the_first_downloads_read_ahead(world, monkeypatch):
    image_id = await world.completed()
    limits = world.app.state.gateway.limits
    limits.transfers = Limit("transfers", Shares(1, 100))
    monkeypatch.setattr(world.blobs, "open", opening := Mock(wraps=world.blobs.open))
    async with limits.transfers.slot(Payer("alice")):
        burst = asyncio.gather(*(world.get("/image/{}", image_id) for _ in range(50)))
        await until(lambda: limits.downloads.running == 50)

    assert {response.content for response in await burst} == {RESULT}
    assert [call.args[3] for call in opening.call_args_list].count(AHEAD_BYTES) == AHEAD_AT_ONCE


async def test_pictures_that_take_long_to_inspect_hold_up_their_own_sender_alone(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given three threads, and pictures of one caller that take as long as the test likes
    going_on = threading.Event()

    def slow(content: bytes, limits: Limits) -> Header:
        if content != PICTURE:
            going_on.wait(10)
        return inspect(content, limits)

    monkeypatch.setattr("common.formats.check_upload.QUICK_STEPS", 0)
    monkeypatch.setattr("gateway.uploads.accept_upload.inspect", slow)
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(3))

    # when
    hostile = [asyncio.create_task(world.upload(PICTURE + b"hostile")) for _ in range(4)]
    others = [await world.http.post("/upload", headers=BOB, files={"image": ("a.jpg", PICTURE)}) for _ in range(10)]

    # then
    assert [upload.status_code for upload in others] == [202] * 10
    assert not any(upload.done() for upload in hostile)
    going_on.set()
    assert [(await upload).status_code for upload in hostile] == [202] * 4


async def test_a_crowd_that_asks_for_readiness_does_not_make_it_fail(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("common.usecases.check_dependencies.FRESH_SECONDS", 0)
    asking = []
    for _ in range(20):
        asking.append(asyncio.create_task(world.http.get("/health/ready")))
        await asyncio.sleep(0)

    assert {response.status_code for response in await asyncio.gather(*asking)} == {200}


async def test_a_waiting_request_does_not_keep_all_renditions_in_memory(world, monkeypatch):
    form = {"rendition": [f"r{width}=resize:{width}" for width in range(1, 21)]}
    sent = await world.http.post("/upload", headers=ALICE, files=FILES, data=form)
    monkeypatch.setattr(image, "awaited", waiting := Mock(wraps=image.awaited))

    response = await world.get(sent.headers["Location"], Prefer="wait=0")

    assert "resize:20" not in repr(waiting.call_args)
    assert response.json()["renditions"]["r20"]["processing"] == "resize:20"

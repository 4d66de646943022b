"""One caller can't take all the room there is for what takes long: others are served meanwhile."""

import asyncio
import gc
import threading
import weakref
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from io import BytesIO
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock, patch

import httpx
import pytest
from starlette.types import Message, Receive, Scope, Send

from common.adapters.files import FileBlobStore
from common.adapters.threads import THREADS
from common.config.settings import Settings
from common.domain.ids import uuid7
from common.domain.image import Image, Usage
from common.domain.principal import Principal
from common.errors import Unauthorized, Unavailable
from common.formats import Limits
from common.formats.header import Header
from common.ports.blob_store import Blob
from common.runtime.serving import OPEN_FILES
from common.usecases.fetch_content import Content, find_content, find_original
from common.usecases.get_image import get_image
from gateway.answers.events import MAX_STREAMS
from gateway.http.multipart import BATCH_BYTES, _FormReader
from gateway.inputs.inspection import inspect
from gateway.middleware import STRANGERS_AT_ONCE, USUAL_HEAD_BYTES, Strangers
from gateway.places import MAX_DOWNLOADS, MAX_LISTS, AlternateTurns
from gateway.state import ADMITTED_AT_ONCE, AHEAD_BYTES, CHUNKS_AT_ONCE, READS_AT_ONCE
from tests.support.gateway import ADMIN, ALICE, BOB, PICTURE, World, running, slug
from tests.support.polling import eventually

FORM = {"Content-Type": "multipart/form-data; boundary=x"}
BEGINNING = b'--x\r\nContent-Disposition: form-data; name="image"\r\n\r\n'
PLACES = 4


@pytest.fixture
async def world(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[World]:
    monkeypatch.setattr("gateway.state.MAX_DOWNLOADS", PLACES)
    async with running(max_concurrent_uploads=PLACES, max_concurrent_waits=PLACES) as world:
        yield world


class Slow:
    """Uploads that have begun and end when they are told to."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._going_on = asyncio.Event()
        self.answers: list[asyncio.Task[httpx.Response]] = []

    async def begin(self, caller: dict[str, str]) -> bool:
        """→ whether the body is read; else it was answered before."""
        is_read = asyncio.Event()

        async def body() -> AsyncIterator[bytes]:
            yield BEGINNING
            is_read.set()
            await self._going_on.wait()
            yield PICTURE + b"\r\n--x--\r\n"

        answer = asyncio.create_task(self._world.http.post("/upload", headers=FORM | caller, content=body()))
        self.answers.append(answer)
        reading = asyncio.create_task(is_read.wait())
        await asyncio.wait([answer, reading], return_when=asyncio.FIRST_COMPLETED)
        reading.cancel()
        return is_read.is_set()

    async def end(self) -> list[int]:
        self._going_on.set()
        return [answer.status_code for answer in await asyncio.gather(*self.answers)]


async def test_slow_uploads_of_one_caller_leave_room_for_others(world: World) -> None:
    # given a caller with as many slow uploads as they can have
    slow = Slow(world)
    begun = [await slow.begin(ALICE) for _ in range(PLACES)]
    assert begun == [True, True, False, False]

    # then the others were told to come back before anything of them was read
    refused = await slow.answers[-1]
    assert slug(refused) == (503, "unavailable")
    assert int(refused.headers["Retry-After"]) > 0
    assert "2 of them yours" in refused.json()["detail"]
    # and somebody else is served
    assert await slow.begin(BOB)
    # and when they have ended, there is room again
    assert await slow.end() == [202, 202, 503, 503, 202]
    assert (await world.upload()).status_code == 202


async def test_pictures_that_take_long_to_inspect_hold_up_their_own_sender_alone(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given two threads, and pictures of one caller that take as long as the test likes
    going_on = threading.Event()

    def slow(path: Path, limits: Limits) -> Header:
        if path.read_bytes() != PICTURE:
            going_on.wait(10)
        return inspect(path, limits)

    monkeypatch.setattr("gateway.routes.uploads.inspect", slow)
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2))

    # when
    hostile = [asyncio.create_task(world.upload(PICTURE + b"hostile")) for _ in range(2)]
    others = [await world.http.post("/upload", headers=BOB, files={"image": ("a.jpg", PICTURE)}) for _ in range(10)]

    # then
    assert [upload.status_code for upload in others] == [202] * 10
    assert not any(upload.done() for upload in hostile)
    going_on.set()
    assert [(await upload).status_code for upload in hostile] == [202, 202]


async def test_downloads_of_one_caller_leave_room_for_others(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    # given a store that takes its time
    going_on, open_blob, opened = asyncio.Event(), world.blobs.open, []

    @asynccontextmanager
    async def slow(*which: Any) -> AsyncIterator[Blob]:
        opened.append(which)
        await going_on.wait()
        async with open_blob(*which) as blob:
            yield blob

    image_id = await world.completed()
    monkeypatch.setattr(world.blobs, "open", slow)

    # when
    reading = [asyncio.create_task(world.get("/image/{}", image_id)) for _ in range(PLACES)]

    async def all_but_two_are_answered() -> bool:
        return len(opened) == sum(task.done() for task in reading) == 2

    await eventually(all_but_two_are_answered, "two readers to be told to come back", 10)
    reading.append(asyncio.create_task(world.http.get(f"/image/{image_id}", headers=ADMIN)))

    async def the_other_is_served() -> bool:
        return len(opened) == 3

    # then
    await eventually(the_other_is_served, "somebody else's download", 10)
    going_on.set()
    assert sorted([(await answer).status_code for answer in reading]) == [200, 200, 200, 503, 503]
    assert (await world.get("/image/{}", image_id)).status_code == 200


async def test_many_downloads_of_one_caller_read_few_chunks_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    at_once = most = 0

    async def chunks() -> AsyncIterator[bytes]:
        nonlocal at_once, most
        for _ in range(3):
            at_once += 1
            most = max(most, at_once)
            await asyncio.sleep(0.001)
            at_once -= 1
            yield b"1"

    @asynccontextmanager
    async def slow(*_: Any) -> AsyncIterator[Blob]:
        yield Blob(size_bytes=3, chunks=chunks())

    async with running() as world:
        image_id = await world.completed()
        monkeypatch.setattr(world.blobs, "open", slow)
        answers = await asyncio.gather(*(world.get("/image/{}", image_id) for _ in range(20)))

    assert {answer.content for answer in answers} == {b"111"}
    assert 1 <= most <= CHUNKS_AT_ONCE


@pytest.mark.parametrize("slow_step", ["open", "read"])
async def test_a_crowd_for_one_file_leaves_turns_for_the_others_of_its_caller(
    world: World, monkeypatch: pytest.MonkeyPatch, slow_step: str
) -> None:
    alice, gateway, going_on = Principal(subject="alice"), world.app.state.gateway, asyncio.Event()
    crowded, other = [await find_content(world.ports, alice, await world.completed()) for _ in range(2)]

    async def wait(step: str, key: str) -> None:
        if (step, key) == (slow_step, crowded.key):
            await going_on.wait()

    async def chunks(key: str) -> AsyncIterator[bytes]:
        await wait("read", key)
        yield b"1"

    @asynccontextmanager
    async def opened(_: object, key: str, *__: object) -> AsyncIterator[Blob]:
        await wait("open", key)
        yield Blob(size_bytes=1, chunks=chunks(key))

    async def download(content: Content) -> list[bytes]:
        async with gateway.opened(alice, content, None) as blob:
            return [chunk async for chunk in blob.chunks]

    monkeypatch.setattr(world.blobs, "open", opened)
    crowd = asyncio.gather(*(download(crowded) for _ in range(30)))
    await asyncio.sleep(0.01)
    try:
        assert await asyncio.wait_for(download(other), 2) == [b"1"]
    finally:
        going_on.set()
        await crowd


async def test_stalled_downloads_take_little_memory_and_let_others_read_ahead(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    alice, bob, gateway = Principal(subject="alice"), Principal(subject="bob"), world.app.state.gateway
    content = await find_original(world.ports, alice, await world.uploaded())
    store, data = FileBlobStore(tmp_path), bytes(range(251)) * 12_000
    *stalled, whole = files = [Mock(wraps=BytesIO(data)) for _ in range(101)]
    monkeypatch.setattr(store, "_opened", Mock(side_effect=[(file, len(data)) for file in files]))
    monkeypatch.setattr(world.blobs, "open", store.open)

    async with AsyncExitStack() as downloads:
        for _ in stalled:
            blob = await downloads.enter_async_context(gateway.opened(alice, content, None))
            await anext(blob.chunks)
            await anext(blob.chunks)
        async with gateway.opened(bob, content, None) as blob:
            assert b"".join([chunk async for chunk in blob.chunks]) == data

        assert sum(file.tell() for file in stalled) < 30 << 20
        assert whole.read.call_count < 10


async def test_a_download_never_keeps_the_object_store_waiting(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """MinIO can't delete an object until it has sent all that it was asked for. Only 256 KiB are sure to fit into buffers."""
    alice, data = Principal(subject="alice"), bytes(range(251)) * 20_000
    content = replace(await find_original(world.ports, alice, await world.uploaded()), size_bytes=len(data))
    world.blobs.objects[content.bucket, content.key] = data
    monkeypatch.setattr(world.blobs, "open", opening := Mock(wraps=world.blobs.open))

    async with world.app.state.gateway.opened(alice, content, None) as blob:
        # The answer's head may wait for seconds before the first read.
        assert len(opening.call_args.args[2]) <= 256 << 10
        assert b"".join([chunk async for chunk in blob.chunks]) == data

    assert max(len(call.args[2] or data) - call.args[3] for call in opening.call_args_list) <= 256 << 10


@pytest.mark.parametrize(("files", "reading_ahead"), [(50, 20), (1, 16)])
async def test_stalled_downloads_of_one_account_or_one_file_change_nothing_for_another(
    world: World, monkeypatch: pytest.MonkeyPatch, files: int, reading_ahead: int
) -> None:
    gateway = world.app.state.gateway
    content = replace(await find_original(world.ports, Principal(subject="alice"), await world.uploaded()), size_bytes=1 << 20)
    world.blobs.objects |= {(content.bucket, str(number)): bytes(1 << 20) for number in range(files)}
    monkeypatch.setattr(world.blobs, "open", opening := Mock(wraps=world.blobs.open))

    async with AsyncExitStack() as downloads:
        for caller in ("alice", "visitors of alice", "bob", "visitors of bob"):
            opening.reset_mock()
            for number in range(50):
                file = replace(content, key=str(number % files))
                await downloads.enter_async_context(gateway.opened(Principal(subject=caller), file, None))

            assert sum(call.args[3] == AHEAD_BYTES for call in opening.call_args_list) == reading_ahead


@pytest.mark.parametrize("part", [None, range(7, 900_001)])
async def test_stalled_downloads_leave_little_in_the_buffers_of_the_object_store(
    world: World, monkeypatch: pytest.MonkeyPatch, part: range | None
) -> None:
    alice, gateway, data = Principal(subject="alice"), world.app.state.gateway, bytes(range(251)) * 12_000
    content = replace(await find_original(world.ports, alice, await world.uploaded()), size_bytes=len(data))
    world.blobs.objects[content.bucket, content.key] = data
    monkeypatch.setattr(world.blobs, "open", opening := Mock(wraps=world.blobs.open))

    async with AsyncExitStack() as downloads:
        for _ in range(100):
            blob = await downloads.enter_async_context(gateway.opened(alice, content, part))
        asked_bytes = sum(len(call.args[2] or data) for call in opening.call_args_list)
        last = b"".join([chunk async for chunk in blob.chunks])

    assert asked_bytes < 80 << 20
    assert last == (data[7:900_001] if part else data)
    assert blob.size_bytes == len(last)


async def test_waiting_readers_of_one_caller_leave_room_for_others(world: World) -> None:
    image_id, path = await world.uploaded(), "/api/v1/images/{}/status"
    other = (await world.http.post("/upload", headers=BOB, files={"image": ("a.jpg", PICTURE)})).json()["id"]
    waiting = [asyncio.create_task(world.get(path, image_id, Prefer="wait=20")) for _ in range(PLACES)]

    async def two_are_answered() -> bool:
        return sum(task.done() for task in waiting) == 2

    await eventually(two_are_answered, "two readers to be answered at once", 10)
    waiting.append(asyncio.create_task(world.http.get(path.format(other), headers=BOB | {"Prefer": "wait=1"})))

    assert "Preference-Applied" in (await waiting[-1]).headers
    world.app.state.gateway.stopping.set()
    assert ["Preference-Applied" in (await task).headers for task in waiting].count(True) == 3


async def test_slow_lists_of_one_caller_leave_the_database_to_others(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    # given accounts with so many images that a query takes as long as the test likes
    going_on, started = asyncio.Event(), []

    async def slow_usage(owner: str) -> Usage:
        started.append(owner)
        await going_on.wait()
        return Usage(images=0, stored_bytes=0)

    async def slow_page(*, owner: str, **query: Any) -> list[Image]:
        await slow_usage(owner)
        return []

    monkeypatch.setattr(world.images, "usage", slow_usage)
    monkeypatch.setattr(world.images, "page", slow_page)

    # when
    of_alice = [asyncio.create_task(world.get(path)) for path in ("/api/v1/usage", "/api/v1/images") * PLACES]
    of_bob = asyncio.create_task(world.http.get("/api/v1/usage", headers=BOB))

    async def bob_is_served() -> bool:
        return "bob" in started

    # then
    await eventually(bob_is_served, "somebody else's query", 10)
    assert sorted(started) == ["alice", "bob"]
    going_on.set()
    assert {answer.status_code for answer in await asyncio.gather(*of_alice, of_bob)} == {200}


@pytest.mark.parametrize("call", ["GET /status", "GET /content", "GET /original", "GET ", "DELETE "])
async def test_a_burst_of_one_caller_takes_few_connections_to_the_database(
    world: World, monkeypatch: pytest.MonkeyPatch, call: str
) -> None:
    # given
    method, _, path = call.partition(" ")
    at_once = most = 0

    async def slow(*_: Any) -> None:
        nonlocal at_once, most
        at_once += 1
        most = max(most, at_once)
        await asyncio.sleep(0.001)
        at_once -= 1

    monkeypatch.setattr(world.images, "get", slow)
    monkeypatch.setattr(world.images, "mark_deleted", slow)

    # when
    answers = await asyncio.gather(*(world.get(f"/api/v1/images/{{}}{path}", uuid7(), method) for _ in range(20)))

    # then
    assert {answer.status_code for answer in answers} == {404}
    assert 1 <= most <= READS_AT_ONCE


@pytest.mark.parametrize(
    ("path", "crowd", "at_once"), [("/health", {}, STRANGERS_AT_ONCE), ("/api/v1/processing", BOB, ADMITTED_AT_ONCE)]
)
async def test_a_crowd_gets_few_answers_in_a_turn_of_the_event_loop(
    world: World, path: str, crowd: dict[str, str], at_once: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given no pauses, which go by the clock
    monkeypatch.setattr("gateway.middleware.CROWD_SECONDS", 0)
    answers, is_over = 0, False

    async def ask_again() -> None:
        nonlocal answers
        while not is_over:
            await world.http.get(path, headers=crowd)
            answers += 1
            await asyncio.sleep(0)

    async with asyncio.TaskGroup() as tasks:
        for _ in range(100):
            tasks.create_task(ask_again())
        await world.http.get(path, headers=crowd)

        # when
        before = answers
        for _ in range(20):
            await asyncio.sleep(0)
        meanwhile = answers - before
        is_over = True

    # then
    assert 0 < meanwhile <= 20 * at_once


HEAD, BODY = {"type": "http.response.start", "status": 200}, {"type": "http.response.body", "more_body": True}
SOMEBODY = Principal(subject="alice")
REQUEST: dict[str, Any] = {"type": "http", "method": "GET", "path": "/", "state": {}}
STATES = {"nobody": {}, "caller": {"caller": SOMEBODY, "group": SOMEBODY}, "group without a valid token": {"group": SOMEBODY}}


@pytest.mark.parametrize("is_busy", [True, False])
@pytest.mark.parametrize(
    ("who", "message", "gives_way"),
    [
        *[(who, message, who == "nobody") for who in STATES for message in (HEAD, BODY)],
        ("caller", HEAD | {"status": 429}, True),
        ("group without a valid token", HEAD | {"status": 401}, True),
        ("group without a valid token", HEAD | {"status": 409}, True),
    ],
)
async def test_a_busy_gateway_pauses_for_strangers_and_for_callers_over_their_rate(
    monkeypatch: pytest.MonkeyPatch, message: Message, who: str, *, gives_way: bool, is_busy: bool
) -> None:
    # given answers that take 3 ms each
    clock = Mock(return_value=0.0)
    monkeypatch.setattr("gateway.middleware.time", Mock(monotonic=clock, process_time=clock if is_busy else lambda: 0.0))
    monkeypatch.setattr(asyncio, "sleep", sleep := AsyncMock())

    async def answer(_scope: Scope, _receive: Receive, send: Send) -> None:
        clock.return_value += 0.003
        await send(message)

    # when
    strangers = Strangers(answer)
    for _ in range(20):
        await strangers(REQUEST | {"state": STATES[who]}, AsyncMock(), AsyncMock())

    # then
    assert any(call.args[0] > 0 for call in sleep.call_args_list) == (is_busy and gives_way)


async def test_an_answer_without_a_token_does_not_wait_for_all_downloads_of_strangers() -> None:
    sent: list[Message] = []

    async def note(message: Message) -> None:
        sent.append(message)

    async def answer(scope: Scope, _receive: Receive, send: Send) -> None:
        await send(scope["message"])

    strangers = Strangers(answer)
    async with asyncio.TaskGroup() as tasks, strangers._pausing:
        for message in [*[BODY] * 100, HEAD]:
            tasks.create_task(strangers(REQUEST | {"message": message}, AsyncMock(), note))
        await asyncio.sleep(0)

    assert sent.index(HEAD) < 10


async def test_a_picture_does_not_wait_for_the_errors_of_its_owners_other_visitors() -> None:
    async def answer(scope: Scope, _receive: Receive, send: Send) -> None:
        await send(HEAD | {"status": scope["status"]})

    strangers = Strangers(answer)
    visitor = REQUEST | {"state": STATES["group without a valid token"]}
    async with asyncio.TaskGroup() as tasks, strangers._pausing:
        for _ in range(STRANGERS_AT_ONCE):
            tasks.create_task(strangers(visitor | {"status": 416}, AsyncMock(), AsyncMock()))
        await asyncio.sleep(0)

        await asyncio.wait_for(strangers(visitor | {"status": 200}, AsyncMock(), sent := AsyncMock()), 5)

    sent.assert_awaited_once()


@pytest.mark.parametrize(
    ("asked", "is_urgent"),
    [
        ({"method": "OPTIONS"}, True),
        ({"path": "/health/ready"}, True),
        ({"path": "/docs"}, False),
        ({"method": "OPTIONS", "status": 405}, False),
        ({"method": "OPTIONS", "state": {"head_bytes": USUAL_HEAD_BYTES + 1}}, False),
    ],
)
async def test_quick_preflights_and_probes_do_not_wait_for_other_strangers(asked: dict[str, Any], *, is_urgent: bool) -> None:
    answered: list[int] = []

    async def answer(scope: Scope, _receive: Receive, send: Send) -> None:
        await send(HEAD | {"status": scope.get("status", 200)})
        answered.append(scope["number"])

    # when it comes in the middle of a crowd
    strangers = Strangers(answer)
    async with asyncio.TaskGroup() as tasks:
        for number, request in enumerate([*[REQUEST] * 50, REQUEST | asked, *[REQUEST] * 50]):
            tasks.create_task(strangers(request | {"number": number}, AsyncMock(), AsyncMock()))

    assert (answered.index(50) < 10) == is_urgent


@pytest.mark.parametrize("asked", [{"path": "/health"}, {"state": {"group": SOMEBODY}}], ids=["probe", "link"])
async def test_an_urgent_request_waits_only_for_so_long(monkeypatch: pytest.MonkeyPatch, asked: dict[str, Any]) -> None:
    monkeypatch.setattr("gateway.middleware.URGENT_SECONDS", 0.01)

    async def answer(_scope: Scope, _receive: Receive, send: Send) -> None:
        await send(HEAD | {"status": 200, "headers": []})

    strangers = Strangers(answer)
    async with AsyncExitStack() as others:
        for number in range(STRANGERS_AT_ONCE):
            await others.enter_async_context(strangers._turns.turn(number))

        await asyncio.wait_for(strangers(REQUEST | asked, AsyncMock(), sent := AsyncMock()), 5)

    # The connection stays open. Otherwise a crowd would become a flood of new ones.
    assert sent.call_args.args[0]["headers"] == []


async def test_an_expired_token_is_answered_while_strangers_wait(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(world.tokens, "verify", AsyncMock(side_effect=Unauthorized("Expired.", subject="alice")))
    # given strangers who hold all of their turns
    waiting, over = asyncio.Semaphore(0), asyncio.Event()

    async def give_way(_: Strangers) -> None:
        waiting.release()
        await over.wait()

    async with asyncio.TaskGroup() as tasks:
        with patch.object(Strangers, "_give_way", give_way):
            for _ in range(STRANGERS_AT_ONCE):
                tasks.create_task(world.http.get("/health"))
                await waiting.acquire()

        # when
        answer = await asyncio.wait_for(world.upload(), 5)
        over.set()

    # then
    assert answer.status_code == 401


async def test_clients_who_leave_before_their_answer_keep_nobody_waiting(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.middleware.MOST_STRANGERS", 5)

    async with asyncio.TaskGroup() as tasks:
        crowd = [tasks.create_task(world.http.get("/health")) for _ in range(100)]
        for _ in range(5):
            await asyncio.sleep(0)
        waiting = sum(not each.done() for each in crowd)

    assert waiting <= 5 + STRANGERS_AT_ONCE


async def test_the_latest_and_the_oldest_take_turns_and_of_too_many_the_oldest_is_refused() -> None:
    turns, had_one = AlternateTurns(1, most=4), []

    async def take(name: str) -> None:
        async with turns.turn(name):
            had_one.append(name)

    async with turns.turn("now"):
        oldest, *others = [asyncio.create_task(take(name)) for name in "12345"]
        with pytest.raises(Unavailable):
            await asyncio.wait_for(oldest, 5)
    await asyncio.gather(*others)

    assert "".join(had_one) == "5243"


async def test_a_request_that_is_refused_a_turn_is_freed_without_the_garbage_collector() -> None:
    turns, requests = AlternateTurns(1, most=1), weakref.WeakSet[asyncio.Event]()

    async def take() -> None:
        requests.add(request := asyncio.Event())
        with suppress(Unavailable):
            async with turns.turn(request):
                pass

    gc.disable()
    try:
        async with turns.turn("now"):
            refused, waiting = (asyncio.create_task(take()) for _ in range(2))
            await refused
            kept = len(requests)
    finally:
        gc.enable()
    await waiting

    assert kept == 1


def test_callers_cannot_keep_all_connections_busy() -> None:
    settings = Settings()
    busy = settings.max_concurrent_uploads + settings.max_concurrent_waits + MAX_DOWNLOADS + MAX_LISTS + MAX_STREAMS
    assert busy < OPEN_FILES // 3


@pytest.mark.parametrize("is_its_turn", [False, True])
async def test_no_turn_is_lost_with_a_task_that_is_cancelled(is_its_turn: bool) -> None:
    """Starlette cancels the sending of a static file when its client hangs up."""
    turns = AlternateTurns(1, most=4)

    async def take() -> None:
        async with turns.turn(object()):
            pass

    async with turns.turn("now"):
        leaving = asyncio.create_task(take())
        await asyncio.sleep(0)
        if not is_its_turn:
            leaving.cancel()
    leaving.cancel()
    await asyncio.wait([leaving])

    await asyncio.wait_for(take(), 1)


async def test_clients_who_are_answered_out_of_turn_lose_their_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.middleware.MOST_STRANGERS", 5)

    async with running() as world:
        answers = await asyncio.gather(*(world.http.get("/health") for _ in range(100)))

    assert {answer.status_code for answer in answers} == {200}
    assert sum(answer.headers.get("Connection") != "close" for answer in answers) == 5 + STRANGERS_AT_ONCE


async def test_others_are_answered_while_the_links_of_many_renditions_are_signed(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given
    form = {"rendition": [f"r{width}=resize:{width}" for width in range(1, 21)]}
    sent = await world.http.post("/upload", headers=ALICE, files={"image": ("a.jpg", PICTURE)}, data=form)
    for row in list(world.images.rows.values()):
        await world.complete(row.image.id)
    whole = await world.images.get(row.image.image_id)
    assert whole is not None
    await world.cache.put(whole)
    turns: list[list[object]] = []
    monkeypatch.setattr(world.blobs, "link", lambda *link: turns[-1].append(link))

    # when
    reading = asyncio.gather(*(world.get(sent.headers["Location"]) for _ in range(20)))
    while not reading.done():
        turns.append([])
        await asyncio.sleep(0)

    # then
    assert {answer.status_code for answer in await reading} == {200}
    assert 0 < max(map(len, turns)) <= READS_AT_ONCE


async def test_a_crowd_that_asks_for_readiness_does_not_make_it_fail(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.usecases.check_dependencies.FRESH_SECONDS", 0)
    asking = []
    for _ in range(20):
        asking.append(asyncio.create_task(world.http.get("/health/ready")))
        await asyncio.sleep(0)

    assert {answer.status_code for answer in await asyncio.gather(*asking)} == {200}


@pytest.mark.parametrize("more_bytes", [0, BATCH_BYTES])
async def test_forms_of_one_caller_leave_threads_to_others(monkeypatch: pytest.MonkeyPatch, more_bytes: int) -> None:
    # given a disk on which alice's files take as long as the test likes
    monkeypatch.setattr(asyncio.get_running_loop(), "_default_executor", ThreadPoolExecutor(4))
    going_on, feed = threading.Event(), _FormReader.feed

    def slow_feed(reader: _FormReader, body: bytearray) -> None:
        if b"alice.jpg" in body:
            going_on.wait(20)
        feed(reader, body)

    monkeypatch.setattr(_FormReader, "feed", slow_feed)
    async with running() as world:

        async def all_have_begun() -> bool:
            return bool(world.app.state.gateway.uploads._held.total() == 8)

        files = {"image": ("alice.jpg", PICTURE + bytes(more_bytes))}
        of_alice = asyncio.gather(*(world.http.post("/upload", headers=ALICE, files=files) for _ in range(8)))
        await eventually(all_have_begun, "alice's uploads to begin", 10)

        # when
        of_bob = asyncio.create_task(world.http.post("/upload", headers=BOB, files={"image": ("a.jpg", PICTURE)}))
        answered, _ = await asyncio.wait([of_bob], timeout=5)
        going_on.set()
        await asyncio.gather(of_alice, of_bob)

    # then
    assert [task.result().status_code for task in answered] == [202]


@pytest.mark.parametrize("direction", ["up", "down"])
async def test_transfers_of_one_caller_leave_a_slow_object_store_to_others(direction: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async with running(service_timeout_seconds=0.05) as world:
        # given a store that takes as long as the test likes
        image_id, going_on, busy_threads = await world.completed(), asyncio.Event(), 0

        async def slow_put(*_: Any) -> None:
            nonlocal busy_threads
            busy_threads += 1
            await going_on.wait()

        @asynccontextmanager
        async def slow_open(*arguments: Any) -> AsyncIterator[Blob]:
            await slow_put()
            async with type(world.blobs).open(world.blobs, *arguments) as blob:
                yield blob

        async def upload(caller: dict[str, str]) -> httpx.Response:
            return await world.http.post("/upload", headers=caller, files={"image": ("a.jpg", PICTURE)})

        monkeypatch.setattr(world.blobs, "put", slow_put)
        monkeypatch.setattr(world.blobs, "open", slow_open)

        # when alice has a transfer for each thread
        of_alice = [upload(ALICE) if direction == "up" else world.get("/image/{}", image_id) for _ in range(THREADS)]
        transfers = [asyncio.create_task(each) for each in (*of_alice, upload(BOB))]

        async def each_has_begun_or_ended() -> bool:
            return busy_threads + sum(each.done() for each in transfers) == len(transfers)

        await eventually(each_has_begun_or_ended, "the transfers to reach the store", 10)
        going_on.set()
        *answers, of_bob = await asyncio.gather(*transfers)

    assert busy_threads <= THREADS // 2
    assert of_bob.status_code == 202
    assert {answer.status_code for answer in answers if answer.is_error} == {503}


async def test_bodies_that_end_at_the_same_moment_are_handled_in_turns(world: World) -> None:
    # given requests that were admitted, and lack their last byte
    path, ending = f"/api/v1/images/{await world.completed()}/links", asyncio.Barrier(21)

    async def body() -> AsyncIterator[bytes]:
        yield b'{"processing": "flip"'
        await ending.wait()
        yield b"}"

    headers = ALICE | {"Content-Type": "application/json"}
    asking = [asyncio.create_task(world.http.post(path, headers=headers, content=body())) for _ in range(20)]

    # when
    await ending.wait()
    first, _ = await asyncio.wait(asking, return_when=asyncio.FIRST_COMPLETED)

    # then
    assert {answer.status_code for answer in await asyncio.gather(*asking)} == {201}
    assert len(first) <= 4


@pytest.mark.parametrize("count", [3, 20])
@pytest.mark.parametrize("call", ["GET ", "GET /status", "POST /links", "PUT /renditions/a"])
async def test_requests_that_wait_do_not_keep_all_renditions_in_memory(
    monkeypatch: pytest.MonkeyPatch, call: str, count: int
) -> None:
    class Names(dict[str, str]):
        """Stands for all that was read of an image."""

    async def read(*arguments: Any) -> Image:
        image = await get_image(*arguments)
        names = Names(image.names)
        copies.append(weakref.ref(names))
        return replace(image, names=names)

    async def body() -> AsyncIterator[bytes]:
        await world.app.state.gateway.stopping.wait()
        yield b'{"processing": "flip"}'

    async def is_read() -> bool:
        return bool(copies)

    copies: list[weakref.ref[Names]] = []
    monkeypatch.setattr("gateway.state.get_image", read)
    method, _, path = call.partition(" ")
    async with running() as world:
        form = {"rendition": [f"r{width}=resize:{width}" for width in range(1, count + 1)]}
        sent = await world.http.post("/upload", headers=ALICE, files={"image": ("a.jpg", PICTURE)}, data=form)
        headers = ALICE | {"Prefer": "wait=30", "Content-Type": "application/json"}
        asking = asyncio.create_task(world.http.request(method, sent.headers["Location"] + path, headers=headers, content=body()))
        await eventually(is_read, "the image to be read")
        kept = sum(copy() is not None for copy in copies)
        world.app.state.gateway.stopping.set()
        answer = (await asking).raise_for_status()

    assert kept == 0
    assert path or len(answer.json()["renditions"]) == count


async def test_downloads_do_not_keep_all_renditions_in_memory(world: World) -> None:
    form = {"rendition": ["a=flip", "b=mirror"]}
    await world.http.post("/upload", headers=ALICE, files={"image": ("a.jpg", PICTURE)}, data=form)
    for row in list(world.images.rows.values()):
        await world.complete(row.image.id)

    for find in (find_content, find_original):
        assert "mirror" not in repr(await find(world.ports, Principal(subject="alice"), row.image.image_id))

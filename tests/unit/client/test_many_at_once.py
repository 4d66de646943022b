"""Many calls at once take turns in the client."""

import asyncio
import io
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager

import httpx
import pytest

from image_processor_client import AsyncClient, Client, NotFinished, Password, Unreachable
from image_processor_client.turns import ThreadTurns
from tests.support.api.clients import either

URL = "http://service"


def token():
    return "token"


def client_of(respond, login=token, **limits):
    return AsyncClient(URL, login, http=httpx.AsyncClient(transport=httpx.MockTransport(respond)), **limits)


async def test_gathered_calls_reach_the_pool_a_few_at_a_time():
    running = []
    counts = []

    async def respond(request):
        running.append(request)
        counts.append(len(running))
        await asyncio.sleep(0)
        running.remove(request)
        return httpx.Response(200, json={})

    async with client_of(respond) as client:
        await asyncio.gather(*(client.get("a") for _ in range(100)))

    assert (len(counts), max(counts)) == (100, 20)


async def test_an_upload_opens_its_file_only_in_its_turn():
    opened = []
    ahead = []

    class File(io.BytesIO):
        def seekable(self):
            opened.append(self)
            return True

    async def respond(_):
        await asyncio.sleep(0)
        ahead.append(len(set(opened)) - len(ahead))
        return httpx.Response(202, json={})

    async with client_of(respond) as client:
        await asyncio.gather(*(client.upload(File(b"picture")) for _ in range(100)))

    assert (len(ahead), max(ahead)) == (100, 16)


async def test_waits_leave_room_for_other_calls_and_keep_their_time_limit():
    held = []
    done = asyncio.Event()

    async def respond(request):
        if request.headers.get("Prefer", "wait=0") != "wait=0":
            held.append(request)
            await done.wait()
        return httpx.Response(200, json={"status": "completed" if done.is_set() else "queued"})

    async with client_of(respond) as client:
        waits = asyncio.gather(*(client.wait("a") for _ in range(100)))
        await asyncio.sleep(0)

        assert len(held) == 30
        assert await client.get("a") == {"status": "queued"}
        with pytest.raises(NotFinished):
            await client.wait("a", 0)
        done.set()
        assert len(await waits) == 100


@pytest.mark.parametrize("kind", [Client, AsyncClient])
async def test_a_full_pool_is_not_blamed_on_the_service(kind):
    def respond(_):
        raise httpx.PoolTimeout("")

    client = either(kind, URL, token, httpx.MockTransport(respond), max_attempts=1)

    with pytest.raises(Unreachable, match="max_connections"):
        await client.get("a")


@pytest.mark.parametrize(
    ("method", "argument", "login", "at_once"),
    [
        ("get", "a", token, 20),
        ("upload", b"a", token, 16),
        ("wait", "a", token, 30),
        ("get", "a", Password("a", "b"), 1),
    ],
)
async def test_waiting_calls_fail_with_those_that_met_silence(method, argument, login, at_once):
    sent = []

    async def respond(request):
        sent.append(request)
        await asyncio.sleep(0)
        raise httpx.ReadTimeout("")

    async with client_of(respond, login, max_attempts=1) as client:
        call = getattr(client, method)
        errors = await asyncio.gather(*(call(argument) for _ in range(100)), return_exceptions=True)

        assert {type(error) for error in errors} == {Unreachable}
        assert len(sent) == at_once
        with pytest.raises(Unreachable):
            await call(argument)
        assert len(sent) == at_once + 1


async def test_one_silent_request_fails_alone_while_others_are_answered():
    answered = asyncio.Event()

    async def respond(request):
        if request.url.path.endswith("silent"):
            await answered.wait()
            raise httpx.ReadTimeout("")
        await asyncio.sleep(0)
        answered.set()
        return httpx.Response(200, json={})

    async with client_of(respond, max_attempts=1) as client:
        error, *images = await asyncio.gather(*map(client.get, ["silent", *"a" * 100]), return_exceptions=True)

    assert (type(error), images) == (Unreachable, [{}] * 100)


def test_waiting_threads_fail_with_those_that_met_silence(monkeypatch):
    sent = []
    queued = []
    all_queued = threading.Event()

    def respond(request):
        sent.append(request)
        all_queued.wait()
        raise httpx.ReadTimeout("")

    @asynccontextmanager
    async def turn(self):
        queued.append(self)
        if len(queued) == 50:
            all_queued.set()
        async with real_turn(self):
            yield

    real_turn = ThreadTurns.turn
    monkeypatch.setattr(ThreadTurns, "turn", turn)
    http = httpx.Client(transport=httpx.MockTransport(respond))
    with Client(URL, token, http=http, max_attempts=1) as client, ThreadPoolExecutor(50) as threads:
        calls = [threads.submit(client.get, "a") for _ in range(50)]

        assert {type(call.exception()) for call in calls} == {Unreachable}
    assert len(sent) <= 20

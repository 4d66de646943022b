"""How MinioBlobStore's transfers treat connections, threads and cancellation."""

import asyncio
import gzip
import threading

import pytest

from common.errors import Unavailable
from common.ports.blob_store import IN_MEMORY_BYTES, Bucket
from tests.contract.scripted_s3 import DONE, LIMIT_SECONDS, s3_error, store_at, unavailable
from tests.support.servers.sockets import ScriptedHttp, Server, free_port, http_response, request_line

CONTENT = http_response("200 OK", b"content", "image/png")
MIB = 1024 * 1024


async def test_small_transfers_start_no_thread(tmp_path):
    before = set(threading.enumerate())
    async with Server(ScriptedHttp(DONE, CONTENT, CONTENT, DONE, DONE)) as server, store_at(server.address) as store:
        await store.put(Bucket.RAW, "key", bytes(IN_MEMORY_BYTES), "image/png")
        await store.read(Bucket.RAW, "key", 100)
        await store.fetch(Bucket.RAW, "key", tmp_path / "file")
        await store.put(Bucket.RAW, "key", tmp_path / "file", "image/png")
        await store.delete(Bucket.RAW, "key")

        assert set(threading.enumerate()) <= before


async def test_a_cancelled_put_waits_for_the_response():
    received = asyncio.Event()
    may_respond = asyncio.Event()

    async def slow(reader, writer):
        await request_line(reader)
        received.set()
        await may_respond.wait()
        writer.write(DONE)

    async with Server(slow) as server, store_at(server.address) as store:
        putting = asyncio.create_task(store.put(Bucket.RAW, "key", b"content", "image/png"))
        await received.wait()
        putting.cancel()
        done, _ = await asyncio.wait([putting], timeout=0.05)
        may_respond.set()
        with pytest.raises(asyncio.CancelledError):
            await putting

    assert not done


async def test_a_store_that_stops_reading_is_unavailable():
    """The store's kernel acknowledges bytes for a while, which is progress.

    So this counts attempts instead of seconds.
    """
    async with (
        Server(lambda *_: asyncio.Event().wait()) as server,
        store_at(server.address, seconds=LIMIT_SECONDS) as store,
    ):
        reason = await unavailable(store.put(Bucket.RAW, "key", bytes(32 * MIB), "image/png"))

        assert reason == f"timed out: the store was silent for {LIMIT_SECONDS / 2} s"
        assert server.connections <= 2


def test_a_put_that_makes_progress_outlasts_the_timeout():
    class SlowStoresLoop(asyncio.SelectorEventLoop):
        spent = 0

        def time(self):
            return super().time() + self.spent

    async def slow(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        for _ in range(16):
            asyncio.get_running_loop().spent += 10
            await reader.readexactly(4 * MIB)
        writer.write(DONE)

    async def put():
        # Half of the timeout is for silence.
        async with Server(slow) as server, store_at(server.address, seconds=200) as store:
            await store.put(Bucket.RAW, "key", bytes(64 * MIB), "image/png")

    with asyncio.Runner(loop_factory=SlowStoresLoop) as runner:
        runner.run(put())


@pytest.mark.parametrize("is_file", [False, True])
async def test_a_put_is_sent_again_if_the_store_closes_an_idle_connection(is_file, tmp_path):
    content = bytes(range(256)) * 2000
    bodies = []
    (tmp_path / "file").write_bytes(content)

    async def one_request_a_connection(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        bodies.append(await reader.readexactly(len(content)))
        writer.write(DONE)
        await reader.read(1)

    async with Server(one_request_a_connection) as server, store_at(server.address) as store:
        for _ in range(3):
            await store.put(Bucket.RAW, "key", tmp_path / "file" if is_file else content, "image/png")

    assert bodies == [content] * 3


async def test_a_refusal_before_the_end_of_the_body_gives_its_reason():
    async def refuse(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(s3_error("403 Forbidden", "AccessDenied"))
        while await reader.read(MIB):
            pass

    async with Server(refuse) as server, store_at(server.address) as store:
        with pytest.raises(Unavailable) as raised:
            await store.put(Bucket.RAW, "key", bytes(32 * MIB), "image/png")

    assert raised.value.reason == "AccessDenied: no"


async def test_a_404_from_another_server_is_not_a_missing_object():
    async with (
        Server(ScriptedHttp(http_response("404 Not Found", b"<html/>"))) as server,
        store_at(server.address) as store,
    ):
        with pytest.raises(Unavailable) as raised:
            await store.read(Bucket.RAW, "key", 100)

    assert "status 404" in raised.value.reason


async def test_a_refused_connection_is_named():
    address = f"127.0.0.1:{free_port()}"
    async with store_at(address) as store:
        with pytest.raises(Unavailable) as raised:
            await store.read(Bucket.RAW, "key", 100)

    assert raised.value.reason == f"no connection to {address}: ConnectionRefusedError: Connection refused"


async def test_content_is_not_decompressed_and_proxies_are_ignored(monkeypatch):
    monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{free_port()}")
    monkeypatch.setenv("no_proxy", "")
    packed = gzip.compress(b"content")
    script = ScriptedHttp(http_response("200 OK\r\nContent-Encoding: gzip", packed))
    async with Server(script) as server, store_at(server.address) as store:
        assert await store.read(Bucket.RAW, "key", 100) == packed


async def test_a_closed_store_opens_no_connection():
    async with Server(ScriptedHttp(CONTENT)) as server:
        async with store_at(server.address) as store:
            pass

        reason = await unavailable(store.read(Bucket.RAW, "key", 100))

        assert reason == "ConnectionAbortedError: the client is closed"
        assert server.connections == 0

"""What MinioBlobStore promises beyond the port: bounded outages, no lost connection, few calls, no needless rights."""

import asyncio
import gc
import sys
import tracemalloc
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from urllib.parse import urlsplit
from uuid import uuid4

import httpx
import pytest

from common.adapters.minio import MinioBlobStore
from common.config.settings import Settings
from common.errors import BlobNotFound, Unavailable, WrongConfiguration
from common.ports.blob_store import BlobStore, Bucket
from tests.contract.scripted_s3 import DONE, LIMIT_SECONDS, s3_error, store_at, unavailable
from tests.support.polling import wait_until
from tests.support.servers.sockets import (
    Handler,
    ScriptedHttp,
    Server,
    free_port,
    http_response,
    proxy_to,
    request_line,
    silence,
)
from tests.support.virtual_time import in_virtual_time, now

Operation = Callable[[BlobStore, Path], Awaitable[None]]
# The timeout, the pause before the retry, and a wait for a slot or for the kernel's last acknowledgement.
LONGEST_SECONDS = 1.8 * LIMIT_SECONDS


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "source").write_bytes(b"content")
    return tmp_path


@pytest.fixture
def no_pauses(monkeypatch):
    monkeypatch.setattr("common.adapters.http_retries.pause_seconds", lambda _: 0)


def asked(script: ScriptedHttp) -> list[str]:
    """Without the signatures."""
    return [request.partition("?")[0] for request in script.requests]


async def put(store: BlobStore, folder: Path) -> None:
    await store.put(Bucket.RAW, "key", folder / "source", "image/png")


async def fetch(store: BlobStore, folder: Path) -> None:
    await store.fetch(Bucket.RAW, "key", folder / "target")


async def read(store, folder):
    await store.read(Bucket.RAW, "key", 2_000_000)


async def stream(store: BlobStore, folder: Path) -> None:
    async with store.open(Bucket.RAW, "key") as blob:
        async for _ in blob.chunks:
            pass


async def delete(store: BlobStore, folder: Path) -> None:
    await store.delete(Bucket.RAW, "key")


async def check(store: BlobStore, folder: Path) -> None:
    await store.check()


async def keys(store: BlobStore, folder: Path) -> None:
    async for _ in store.keys(Bucket.RAW):
        pass


every_operation = pytest.mark.parametrize("operation", [put, read, fetch, stream, delete, check, keys])
every_read = pytest.mark.parametrize("read", [read, fetch, stream])


@every_operation
async def test_a_store_that_is_not_there_is_unavailable(operation: Operation, folder: Path) -> None:
    async with store_at(f"127.0.0.1:{free_port()}") as store:
        await unavailable(operation(store, folder))


@every_operation
@in_virtual_time
async def test_a_store_that_never_responds_is_unavailable_in_time(operation: Operation, folder: Path) -> None:
    async with Server(silence) as server, store_at(server.address, seconds=LIMIT_SECONDS) as store:
        await unavailable(operation(store, folder))
        assert now() < LONGEST_SECONDS


@in_virtual_time
async def test_many_callers_of_a_silent_store_all_learn_it_in_time(folder: Path) -> None:
    async with Server(silence) as server, store_at(server.address, concurrency=2, seconds=LIMIT_SECONDS) as store:
        await asyncio.gather(*(unavailable(fetch(store, folder)) for _ in range(20)))
        assert now() < LONGEST_SECONDS


@every_operation
@pytest.mark.parametrize(
    "answer",
    [
        s3_error("503 Slow Down", "SlowDown"),
        s3_error("500 Internal Server Error", "InternalError"),
        s3_error("403 Forbidden", "AccessDenied"),
        http_response("502 Bad Gateway", b"<html>", "text/html"),
        http_response("500 Internal Server Error", b"<Error><Code", "application/xml"),
        http_response("500 Internal Server Error", b"\xff\xfe", "application/xml"),
        http_response("500 Internal Server Error", b"\xff\xfe", "text/plain"),
        b"SSH-2.0-OpenSSH\r\n",
        b"",
    ],
    ids=["slow-down", "internal", "denied", "html", "half-an-xml", "no-text", "no-plain-text", "no-http", "hang-up"],
)
@pytest.mark.usefixtures("no_pauses")
async def test_an_unusable_response_raises_unavailable(operation: Operation, folder: Path, answer: bytes) -> None:
    async with Server(ScriptedHttp(*[answer] * (4 if answer else 1))) as server, store_at(server.address) as store:
        await unavailable(operation(store, folder))


@every_operation
@pytest.mark.usefixtures("no_pauses")
async def test_a_busy_store_is_asked_again(operation, folder):
    busy = [s3_error("500 Internal Server Error", "InternalError"), s3_error("503 Slow Down", "SlowDown")]
    script = ScriptedHttp(*busy, listing("a"))
    if operation is check:
        script = ScriptedHttp(http_response("500 Internal Server Error"), http_response("503 Slow Down"), DONE, DONE)
    async with Server(script) as server, store_at(server.address) as store:
        await operation(store, folder)

    assert script.requests[:3] == [script.requests[0]] * 3


@pytest.mark.parametrize(
    ("status", "code", "requests"), [("503 Slow Down", "SlowDown", 4), ("403 Forbidden", "AccessDenied", 1)]
)
async def test_retries_end_and_a_refusal_gets_none(status, code, requests, folder):
    script = ScriptedHttp(*[s3_error(status, code)] * 9)
    async with Server(script) as server, store_at(server.address) as store:
        with pytest.raises(Unavailable) as raised:
            await put(store, folder)

    assert (raised.value.reason, len(script.requests)) == (f"{code}: no", requests)


@pytest.mark.parametrize(
    ("operation", "answer"),
    [
        (check, http_response("301 Moved Permanently\r\nx-amz-bucket-region: eu-west-1")),
        (keys, s3_error("301 Moved Permanently\r\nx-amz-bucket-region: eu-west-1", "PermanentRedirect")),
        (
            put,
            s3_error(
                "307 Temporary Redirect\r\nLocation: /there\r\nx-amz-bucket-region: eu-west-1", "TemporaryRedirect"
            ),
        ),
        (
            fetch,
            http_response(
                "400 Bad", b"<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>"
            ),
        ),
    ],
    ids=["head", "moved", "redirect", "signature"],
)
async def test_a_wrong_region_is_named(operation, answer, folder):
    async with Server(ScriptedHttp(answer, DONE)) as server, store_at(server.address) as store:
        with pytest.raises(Unavailable) as raised:
            await operation(store, folder)

    assert raised.value.reason.endswith("not in us-east-1; set MINIO_REGION=eu-west-1")
    assert raised.value.diagnosis.name == "WRONG_REGION"


def sends_half(then: Handler) -> Handler:
    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await request_line(reader)
        writer.write(http_response("200 OK", bytes(500_000), "image/png", length=1_000_000))
        await writer.drain()
        await then(reader, writer)

    return handle


async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.close()


@every_read
@pytest.mark.parametrize("then", [hang_up, silence])
@in_virtual_time
async def test_a_download_that_breaks_off_is_never_taken_for_the_whole(
    read: Operation, then: Handler, folder: Path
) -> None:
    async with Server(sends_half(then)) as server, store_at(server.address, seconds=LIMIT_SECONDS) as store:
        await unavailable(read(store, folder))
        assert now() < LONGEST_SECONDS


@every_read
async def test_a_download_whose_end_cannot_be_told_is_refused(read: Operation, folder: Path) -> None:
    response = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nperhaps not all of it"
    async with Server(ScriptedHttp(response)) as server, store_at(server.address) as store:
        await unavailable(read(store, folder))


async def test_a_store_that_sends_more_than_the_part_is_unavailable() -> None:
    response = http_response("200 OK", b"the whole content", "image/png")
    async with Server(ScriptedHttp(response)) as server, store_at(server.address) as store:
        with pytest.raises(Unavailable):
            async with store.open(Bucket.RAW, "key", range(3, 5)):
                pytest.fail("opened")


@pytest.mark.parametrize(
    ("operation", "answer"),
    [
        (put, DONE),
        (fetch, http_response("200 OK", b"content", "image/png")),
        (stream, http_response("200 OK", b"content", "image/png")),
        (delete, http_response("204 No Content")),
    ],
    ids=["put", "fetch", "stream", "delete"],
)
async def test_an_operation_is_one_call(operation: Operation, answer: bytes, folder: Path) -> None:
    script = ScriptedHttp(answer)
    async with Server(script) as server, store_at(server.address) as store:
        await operation(store, folder)

    assert len(script.requests) == 1


async def test_a_large_object_is_one_call_too(folder: Path) -> None:
    (folder / "source").write_bytes(bytes(11 * 1024 * 1024))
    script = ScriptedHttp(DONE)
    async with Server(script) as server, store_at(server.address) as store:
        await put(store, folder)

    assert asked(script) == ["PUT /raw-images/key"]


@pytest.mark.parametrize(
    "made", [DONE, s3_error("409 Conflict", "BucketAlreadyOwnedByYou")], ids=["by us", "by somebody meanwhile"]
)
async def test_a_put_makes_the_bucket_that_it_misses(made: bytes, folder: Path) -> None:
    script = ScriptedHttp(s3_error("404 Not Found", "NoSuchBucket"), made, DONE)
    async with Server(script) as server, store_at(server.address) as store:
        await put(store, folder)

    assert asked(script) == ["PUT /raw-images/key", "PUT /raw-images", "PUT /raw-images/key"]


async def test_a_put_says_so_where_the_bucket_may_not_be_made(folder: Path) -> None:
    script = ScriptedHttp(s3_error("404 Not Found", "NoSuchBucket"), s3_error("403 Forbidden", "AccessDenied"))
    async with Server(script) as server, store_at(server.address) as store:
        with pytest.raises(Unavailable) as raised:
            await put(store, folder)

    assert "there is no bucket raw-images" in raised.value.reason


async def test_the_check_makes_only_buckets_that_are_missing(folder: Path) -> None:
    script = ScriptedHttp(DONE, b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", DONE)
    async with Server(script) as server, store_at(server.address) as store:
        await store.check()

    assert script.requests == ["HEAD /raw-images", "HEAD /processed-images", "PUT /processed-images"]


async def test_a_refused_check_says_why_although_the_response_has_no_body():
    async with Server(ScriptedHttp(http_response("403 Forbidden"))) as server, store_at(server.address) as store:
        assert "AccessDenied" in await unavailable(store.check())


def listing(*keys: str, goes_on: bool = False) -> bytes:
    contents = "".join(f"<Contents><Key>{key}</Key><Size>1</Size></Contents>" for key in keys)
    state = (
        f"<IsTruncated>{str(goes_on).lower()}</IsTruncated>"
        + "<NextContinuationToken>next</NextContinuationToken>" * goes_on
    )
    return http_response(
        "200 OK", f"<ListBucketResult><Name>raw-images</Name>{state}{contents}</ListBucketResult>".encode()
    )


async def test_keys_are_asked_for_as_they_are_used() -> None:
    script = ScriptedHttp(listing("a", "b", goes_on=True), listing("c"))
    async with Server(script) as server, store_at(server.address) as store:
        found = [key async for key in store.keys(Bucket.RAW)]

    assert found == ["a", "b", "c"]
    assert len(script.requests) == 2
    assert "continuation-token=next" in script.requests[1]
    # and none by folder, of which an object's key may have any number
    assert all("delimiter=&" in request for request in script.requests)


@pytest.mark.parametrize(
    "second",
    [
        b"",
        s3_error("503 Slow Down", "SlowDown"),
        s3_error("404 Not Found", "NoSuchBucket"),
        http_response("200 OK", b"<html/>"),
    ],
    ids=["hang-up", "slow-down", "bucket-gone", "html"],
)
async def test_keys_that_break_off_are_never_taken_for_all(second: bytes) -> None:
    script = ScriptedHttp(listing("a", goes_on=True), second)
    async with Server(script) as server, store_at(server.address) as store:
        with pytest.raises(Unavailable):
            _ = [key async for key in store.keys(Bucket.RAW)]


@pytest.mark.parametrize("read", [fetch, stream, keys])
async def test_a_read_without_the_bucket_does_not_take_the_object_for_lost(read: Operation, folder: Path) -> None:
    async with (
        Server(ScriptedHttp(s3_error("404 Not Found", "NoSuchBucket"))) as server,
        store_at(server.address) as store,
    ):
        await unavailable(read(store, folder))


@pytest.mark.parametrize("code", ["NoSuchBucket", "NoSuchKey"])
async def test_deleting_what_cannot_be_there_is_no_error(code: str, folder: Path) -> None:
    async with Server(ScriptedHttp(s3_error("404 Not Found", code))) as server, store_at(server.address) as store:
        await delete(store, folder)


async def test_a_missing_object_is_not_an_outage(folder: Path) -> None:
    async with (
        Server(ScriptedHttp(s3_error("404 Not Found", "NoSuchKey"))) as server,
        store_at(server.address) as store,
    ):
        with pytest.raises(BlobNotFound):
            await fetch(store, folder)


async def eventually(condition: Callable[[], bool], what: str) -> None:
    await asyncio.to_thread(wait_until, condition, what, 10)


async def test_abandoned_reads_give_their_connections_back(
    minio_endpoint: str, settings: Settings, tmp_path: Path
) -> None:
    (tmp_path / "source").write_bytes(bytes(10 * 1024 * 1024))
    key = f"contract-{uuid4()}"
    parts = urlsplit(minio_endpoint if "://" in minio_endpoint else f"//{minio_endpoint}")
    async with Server(proxy_to(parts.hostname or "localhost", parts.port or 9000)) as server:
        store = MinioBlobStore(
            server.address,
            settings.minio_access_key.get_secret_value(),
            settings.minio_secret_key.get_secret_value(),
            settings.minio_region,
            10,
            2,
        )
        try:
            await store.put(Bucket.RAW, key, tmp_path / "source", "image/png")

            async def read_a_little() -> None:
                async with store.open(Bucket.RAW, key) as blob:
                    await anext(blob.chunks)
                    raise ConnectionAbortedError

            abandoned = []
            for _ in range(5):
                # Kept, and with them all they refer to, so that no garbage collector does the store's work.
                abandoned += await asyncio.gather(*(read_a_little() for _ in range(6)), return_exceptions=True)

            assert {type(error) for error in abandoned} == {ConnectionAbortedError}
            await eventually(lambda: server.connections <= 2, "the abandoned connections to be closed")
            await store.fetch(Bucket.RAW, key, tmp_path / "target")
            await store.fetch(Bucket.RAW, key, tmp_path / "target")
            assert server.connections <= 2
        finally:
            await store.delete(Bucket.RAW, key)
            await store.close()


async def test_a_connection_is_used_again(folder: Path) -> None:
    script = ScriptedHttp(DONE, http_response("200 OK", b"content", "image/png"), http_response("204 No Content"))
    served: list[Handler] = []

    async def counted(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        served.append(script)
        await script(reader, writer)

    async with Server(counted) as server, store_at(server.address) as store:
        await put(store, folder)
        await stream(store, folder)
        await delete(store, folder)

    assert len(served) == 1


async def test_a_caller_that_leaves_while_it_is_opened_leaves_no_connection(folder: Path) -> None:
    asked = asyncio.Event()
    response = asyncio.Event()

    async def slow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await request_line(reader)
        asked.set()
        await response.wait()
        writer.write(http_response("200 OK", bytes(100), "image/png", length=10_000_000))
        await reader.read()

    async with Server(slow) as server, store_at(server.address) as store:
        reading = asyncio.create_task(stream(store, folder))
        await asked.wait()
        reading.cancel()
        response.set()
        with pytest.raises(asyncio.CancelledError):
            await reading
        await eventually(lambda: server.connections == 0, "the connection to be closed")


@pytest.mark.parametrize("scheme", ["", "http://"])
async def test_the_endpoint_may_name_its_scheme(scheme: str, folder: Path) -> None:
    async with Server(ScriptedHttp(DONE)) as server, store_at(scheme + server.address) as store:
        await put(store, folder)


async def test_https_is_spoken_where_it_is_asked_for(folder: Path) -> None:
    first: list[bytes] = []

    async def listen(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        first.append(await reader.readexactly(1))

    async with Server(listen) as server, store_at(f"https://{server.address}") as store:
        await unavailable(put(store, folder))

    tls_handshake = b"\x16"
    assert set(first) == {tls_handshake}


@pytest.mark.parametrize("endpoint", ["host:9000/path", "user@host"])
def test_an_endpoint_that_is_none_is_named(endpoint: str) -> None:
    with pytest.raises(WrongConfiguration, match="MINIO_ENDPOINT"):
        MinioBlobStore(endpoint, "access", "secret-key", "us-east-1", LIMIT_SECONDS)


async def test_a_put_holds_little_of_the_object_in_memory(minio_endpoint: str, folder: Path) -> None:
    source = folder / "source"
    key = f"test-{uuid4()}"
    source.write_bytes(bytes(64 << 20))
    store = MinioBlobStore(minio_endpoint, "minioadmin", "minioadmin", "us-east-1", 20)
    tracemalloc.start()
    try:
        await store.put(Bucket.RAW, key, source, "image/png")
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
        await store.delete(Bucket.RAW, key)
        await store.close()

    assert peak < 4 << 20


async def test_a_put_frees_its_bytes_without_the_garbage_collector(minio_endpoint):
    """The collector counts objects, not bytes, so it lets more than a hundred uploads pile up."""
    content = bytes(1 << 20)
    key = f"test-{uuid4()}"
    store = MinioBlobStore(minio_endpoint, "minioadmin", "minioadmin", "us-east-1", 20)
    await store.check()
    before = sys.getrefcount(content)
    gc.disable()
    try:
        await store.put(Bucket.RAW, key, content, "image/png")
        await store.delete(Bucket.RAW, key)
        after = sys.getrefcount(content)
    finally:
        gc.enable()
        await store.close()

    assert after == before


@asynccontextmanager
async def _linking(endpoint: str, public: str | None) -> AsyncIterator[MinioBlobStore]:
    store = MinioBlobStore(endpoint, "minioadmin", "minioadmin", "us-east-1", 10, public_endpoint=public)
    try:
        yield store
    finally:
        await store.close()


async def test_a_link_works_for_whoever_has_it_and_for_nothing_else(minio_endpoint: str, folder: Path) -> None:
    # given
    key = f"test-{uuid4()}"
    # MinIO may close a connection after a refusal, just when the next request reuses it.
    client = httpx.AsyncClient(trust_env=False, timeout=60, limits=httpx.Limits(max_keepalive_connections=0))
    async with _linking(minio_endpoint, f"http://{minio_endpoint}") as store, client as anybody:
        await store.put(Bucket.PROCESSED, key, folder / "source", "image/png")
        try:
            # when
            link = store.link(Bucket.PROCESSED, key, "image/png", 'inline; filename="cat.png"')
            assert link is not None
            response = await anybody.get(link)

            # then
            assert (response.status_code, response.content) == (200, b"content")
            assert response.headers["Content-Type"] == "image/png"
            assert response.headers["Content-Disposition"] == 'inline; filename="cat.png"'
            assert "X-Amz-Expires=900&" in link
            assert (await anybody.get(link.replace("cat.png", "dog.png"))).status_code == 403
            assert (await anybody.get(link.replace(key, "another"))).status_code == 403
            assert (await anybody.get(link.partition("?")[0])).status_code == 403
            assert (await anybody.delete(link)).status_code == 403
        finally:
            await store.delete(Bucket.PROCESSED, key)


async def test_signing_asks_nobody() -> None:
    async with _linking("127.0.0.1:1", "https://images.example.com:8443") as store:
        link = store.link(Bucket.PROCESSED, "key", "image/png", "inline")

    assert link is not None
    assert link.startswith("https://images.example.com:8443/processed-images/key?")


async def test_without_a_public_address_there_are_no_links() -> None:
    async with _linking("127.0.0.1:1", None) as store:
        assert store.link(Bucket.PROCESSED, "key", "image/png", "inline") is None


async def test_a_wrong_public_address_is_named() -> None:
    with pytest.raises(WrongConfiguration, match="MINIO_PUBLIC_ENDPOINT"):
        MinioBlobStore("127.0.0.1:1", "a", "secret-key", "us-east-1", 1, public_endpoint="http://host/with/path")


async def test_the_check_finds_the_cause_of_a_400_that_names_our_own_region() -> None:
    """A MinIO that has a region names it in every response."""
    refusal = b"HTTP/1.1 400 Bad Request\r\nX-Amz-Bucket-Region: us-east-1\r\nContent-Length: 0\r\n\r\n"
    script = ScriptedHttp(refusal, s3_error("400 Bad Request", "InvalidBucketName"))
    async with Server(script) as server, store_at(server.address) as store:
        assert "InvalidBucketName" in await unavailable(store.check())


@pytest.mark.parametrize(("name", "says"), [("My_Bucket", "InvalidBucketName"), ("ab", "invalid bucket name ab")])
async def test_the_check_says_that_a_bucket_name_is_invalid(
    name: str, says: str, minio_endpoint: str, settings: Settings
) -> None:
    store = MinioBlobStore(
        minio_endpoint,
        settings.minio_access_key.get_secret_value(),
        settings.minio_secret_key.get_secret_value(),
        settings.minio_region,
        10,
        locations={bucket.value: (name, "") for bucket in Bucket},
    )
    try:
        assert says in await unavailable(store.check())
    finally:
        await store.close()

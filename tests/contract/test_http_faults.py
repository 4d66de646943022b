"""One bad connection to the store, an origin or the issuer fails no request, and retries don't prolong an outage."""

import asyncio
import random
from contextlib import asynccontextmanager, suppress
from uuid import uuid4

import pytest

from common.adapters.keycloak import RemoteJwks
from common.adapters.minio import MinioBlobStore
from common.errors import BlobNotFound, Unavailable
from common.ports.blob_store import Bucket
from tests.contract.scripted_s3 import s3_error, store_at
from tests.support.access.minting import RSA_KEY, jwks, rsa_jwk
from tests.support.by_path.origin_places import at_server, origin_at
from tests.support.chaos.proxy import Proxy
from tests.support.servers.sockets import ScriptedHttp, Server, http_response

FILE = http_response("200 OK", b"content")
BUSY = http_response("503 Slow Down")
every_origin = pytest.mark.parametrize("kind", ["web", "s3"])


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch):
    monkeypatch.setattr("common.adapters.http_retries.pause_seconds", lambda _: 0)
    monkeypatch.setattr("common.adapters.hedging.MAX_DELAY_SECONDS", 0.05)


@pytest.fixture
def proxy(minio_endpoint):
    with Proxy(int(minio_endpoint.rpartition(":")[2])) as proxy:
        yield proxy


@pytest.fixture
def key():
    return f"test-{uuid4()}"


@pytest.fixture
async def store(proxy, key):
    async with closing(MinioBlobStore(f"127.0.0.1:{proxy.port}", "minioadmin", "minioadmin", "us-east-1", 4)) as store:
        yield store
        await store.delete(Bucket.RAW, key)


@asynccontextmanager
async def closing(adapter):
    try:
        yield adapter
    finally:
        await adapter.close()


class Forgetful:
    """Serves requests without a body.

    A connection in `forgotten` is silent, or is closed at its next request.
    """

    def __init__(self, response=FILE, *, is_silent=False):
        self.response = response
        self.is_silent = is_silent
        self.requests = []
        self.forgotten = set()

    async def __call__(self, reader, writer):
        with suppress(asyncio.IncompleteReadError):
            while await reader.readuntil(b"\r\n\r\n"):
                self.requests.append(writer)
                if self.response and writer not in self.forgotten:
                    writer.write(self.response)
                elif not self.is_silent:
                    return


async def read(origin):
    async with origin.open("a.jpg") as file:
        return b"".join([chunk async for chunk in file.chunks])


async def test_silent_old_connections_fail_no_call_to_the_store(store, proxy, key):
    await store.check()
    await asyncio.gather(*(store.delete(Bucket.RAW, f"{key}-{number}") for number in range(6)))
    proxy.silence_old()

    await store.put(Bucket.RAW, key, b"content", "image/png")
    await store.check()
    assert await store.read(Bucket.RAW, key, 99) == b"content"


async def test_the_check_does_not_wait_for_a_silent_old_connection():
    site = Forgetful(http_response("200 OK"), is_silent=True)
    async with Server(site) as server, store_at(server.address, seconds=600) as store:
        await asyncio.gather(store.check(), store.check())
        site.forgotten = set(site.requests)
        await asyncio.wait_for(store.check(), 20)


async def test_one_reset_drops_all_old_connections():
    async with Server(site := Forgetful()) as server, store_at(server.address, 8) as store:
        await asyncio.gather(*(store.delete(Bucket.RAW, "key") for _ in range(8)))
        site.forgotten = set(site.requests)
        site.requests = []
        await store.put(Bucket.RAW, "key", b"", "image/png")

    assert (len(site.forgotten), len(site.requests)) == (8, 2)


@pytest.mark.parametrize(("fault", "part"), [(Proxy.reset, None), (Proxy.silence_old, range(7, 900_000))])
async def test_a_broken_read_goes_on_from_its_offset(store, proxy, key, fault, part):
    content = random.Random(0).randbytes(1_000_000)
    await store.put(Bucket.RAW, key, content, "image/png")
    proxy.throttle(300_000)
    async with store.open(Bucket.RAW, key, part, 1000) as blob:
        first = await anext(blob.chunks)
        fault(proxy)
        proxy.heal()
        assert first + b"".join([chunk async for chunk in blob.chunks]) == (
            content[part.start : part.stop] if part else content
        )


@pytest.mark.parametrize(("etag", "part", "expected"), [("a", "0-3", b"rest"), ("b", "0-3", None), ("a", "1-4", None)])
async def test_a_read_goes_on_only_with_the_right_part_of_the_same_object(etag, part, expected):
    rest = http_response(f'206 Partial\r\nETag: "{etag}"\r\nContent-Range: bytes {part}/4', b"rest")
    responses = [http_response('200 OK\r\nETag: "a"', length=4), rest]
    content = None

    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(responses.pop(0))

    async with Server(respond) as server, store_at(server.address) as store:
        with suppress(Unavailable):
            content = await store.read(Bucket.RAW, "key", 99)

    assert (content, responses) == (expected, [])


@pytest.mark.parametrize("part", [range(3, 20), range(10, 20)])
async def test_a_truncated_object_is_lost_and_no_outage(store, key, part):
    await store.put(Bucket.RAW, key, b"content", "image/png")
    with pytest.raises(BlobNotFound):
        await store.open(Bucket.RAW, key, part).__aenter__()


@pytest.mark.parametrize("response", [BUSY, b""], ids=["503", "hang-up"])
async def test_a_refusing_store_gets_few_retries(response):
    async with Server(site := Forgetful(response)) as server, store_at(server.address) as store:
        for calls in range(1, 121):
            with pytest.raises(Unavailable):
                await store.delete(Bucket.RAW, "key")
            assert len(site.requests) <= min(2 * calls + 4, calls + 100)
        site.requests.clear()
        for _ in range(3):
            with pytest.raises(Unavailable):
                await store.check()
        assert len(site.requests) <= 6


@pytest.mark.parametrize(
    ("status", "code"), [("400 Bad", "RequestTimeout"), ("408 Timeout", ""), ("200 OK", "InternalError")]
)
async def test_a_transient_refusal_is_repeated(status, code):
    script = ScriptedHttp(s3_error(status, code), http_response("200 OK", b"<CopyObjectResult/>"))
    async with Server(script) as server, store_at(server.address) as store:
        await store.copy(Bucket.RAW, "source", "key", "image/png")

    assert [request.split()[0] for request in script.requests] == ["PUT", "PUT"]


@every_origin
async def test_a_busy_origin_is_asked_again(kind):
    async with (
        Server(ScriptedHttp(BUSY, http_response("408 Timeout"), FILE)) as server,
        origin_at(at_server(kind, server.address)) as origin,
    ):
        assert await read(origin) == b"content"


@every_origin
async def test_silent_old_connections_fail_no_read_of_an_origin(kind):
    async with (
        Server(site := Forgetful(is_silent=True)) as server,
        origin_at(at_server(kind, server.address), import_seconds=5) as origin,
    ):
        await asyncio.gather(*(read(origin) for _ in range(24)))
        site.forgotten = set(site.requests)
        assert await asyncio.gather(*(read(origin) for _ in range(12))) == [b"content"] * 12


@every_origin
async def test_a_slow_origins_first_response_still_counts(kind):
    async with (
        Server(site := Forgetful(is_silent=True)) as server,
        origin_at(at_server(kind, server.address), import_seconds=5) as origin,
    ):
        await read(origin)
        site.response, reading = b"", asyncio.create_task(read(origin))
        while len(site.requests) < 3 and not reading.done():
            await asyncio.wait([reading], timeout=0.01)
        site.requests[0].write(FILE)
        assert await reading == b"content"


async def test_a_new_key_is_found_although_the_issuers_connection_is_silent():
    site = Forgetful(http_response("200 OK", jwks(rsa_jwk(RSA_KEY, kid="old"))), is_silent=True)
    async with Server(site) as server, closing(RemoteJwks(f"http://{server.address}/", 300, 0, 5)) as keys:
        await keys.check()
        site.forgotten, site.response = set(site.requests), http_response("200 OK", jwks(rsa_jwk(RSA_KEY, kid="new")))
        assert await keys.find("new")

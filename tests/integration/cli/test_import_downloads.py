"""How `import` fetches the URLs of a list."""

import gzip
import random
import time
import tracemalloc
import zlib

import pytest

from cli.moving.importing.entry import BadFile, Entry
from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.sources.inputs import open_source
from tests.support.servers.sockets import Server, http_response

LIMIT = 300_000
FILE = random.Random(1).randbytes(LIMIT)


def encoded(body, encoding):
    return f"HTTP/1.1 200 OK\r\nContent-Encoding: {encoding}\r\nConnection: close\r\n\r\n".encode() + body


def redirect(length=0):
    return f"HTTP/1.1 302 Found\r\nLocation: /next\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n".encode()


@pytest.fixture
def fetch(settings, tmp_path):
    async def fetched(*responses):
        left = list(responses)

        async def serve(reader, writer):
            fetched.requests.append(await reader.readuntil(b"\r\n\r\n"))
            writer.write(left.pop(0))
            await writer.drain()

        (tmp_path / "list").write_text("url")
        limited = settings.model_copy(update={"max_upload_bytes": 1, "max_file_bytes": LIMIT})
        async with Server(serve) as server, open_source(limited, str(tmp_path / "list"), [], ListOptions()) as source:
            tracemalloc.start()
            try:
                return (
                    await source.fetch(Entry("a", f"http://me:secret@{server.address}/a"), tmp_path / "file")
                ).read_bytes()
            finally:
                fetched.peak_bytes = tracemalloc.get_traced_memory()[1]
                tracemalloc.stop()

    fetched.requests = []
    return fetched


@pytest.mark.slow
async def test_a_compressed_file_of_the_largest_size_arrives_whole(fetch):
    for encoding, body in {
        "gzip": gzip.compress(FILE) + b"\n",
        "identity, X-GZIP": gzip.compress(FILE),
        "deflate": zlib.compress(FILE),
        "UTF-8": FILE,
    }.items():
        assert await fetch(encoded(body, encoding)) == FILE, encoding


async def test_every_member_of_a_gzip_response_is_read(fetch):
    assert await fetch(encoded(gzip.compress(FILE[:9]) + gzip.compress(FILE[9:]), "gzip")) == FILE


async def test_retry_after_may_be_a_date(fetch, monkeypatch):
    monkeypatch.setattr("cli.moving.importing.sources.url_source.PAUSES_SECONDS", (0,))
    monkeypatch.setattr("cli.moving.importing.sources.url_source.LONGEST_PAUSE_SECONDS", 1)
    busy = http_response("503 Busy\r\nConnection: close\r\nRetry-After: Fri, 01 Jan 2100 00:00:00 GMT", b"")
    began = time.monotonic()

    assert await fetch(busy, http_response("200 OK", b"file")) == b"file"
    assert time.monotonic() - began >= 1


async def test_a_compressed_response_is_not_unpacked_beyond_the_limit(fetch):
    body = gzip.compress(bytes(40_000_000))

    with pytest.raises(BadFile, match="MAX_FILE_BYTES"):
        await fetch(encoded(body, "gzip"))

    assert fetch.peak_bytes < 10_000_000


async def test_the_body_of_a_redirect_is_not_read(fetch):
    assert await fetch(redirect(600_000_000), http_response("200 OK", FILE)) == FILE
    assert [request.split()[1] for request in fetch.requests] == [b"/a", b"/next"]
    assert [b"Authorization: Basic" in request for request in fetch.requests] == [True, True]


async def test_a_response_that_cannot_be_read_names_the_cause(fetch):
    endless = gzip.compress(b"")[:10] + b"\0\0\0\xff\xff" * LIMIT
    for cause, responses in {
        "damaged": [encoded(FILE, "gzip")],
        "breaks off": [encoded(gzip.compress(FILE)[:1000], "gzip")],
        "unpacks to almost nothing": [encoded(endless, "gzip")],
        "only gzip is read": [encoded(FILE, "br")],
        "only gzip": [encoded(FILE, "gzip, " * 1000)],
        "redirects": [redirect()] * 21,
    }.items():
        with pytest.raises(BadFile, match=cause):
            await fetch(*responses)

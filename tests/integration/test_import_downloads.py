"""How `import` fetches the URLs of a list."""

import gzip
import random
import tracemalloc
import zlib

import pytest

from cli.importing.columns import ListOptions
from cli.importing.entry import BadFile, Entry
from cli.importing.inputs import open_source
from tests.support.sockets import Server, http_response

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
        "GZIP, x-gzip": gzip.compress(gzip.compress(FILE)),
        "deflate": zlib.compress(FILE, wbits=-15),
        "deflate, identity, gzip": gzip.compress(zlib.compress(FILE)),
        "UTF-8": FILE,
    }.items():
        assert await fetch(encoded(body, encoding)) == FILE, encoding


@pytest.mark.parametrize("layers", [1, 2])
async def test_a_compressed_response_is_not_unpacked_beyond_the_limit(fetch, layers):
    body = bytes(40_000_000)
    for _ in range(layers):
        body = gzip.compress(body)

    with pytest.raises(BadFile, match="MAX_FILE_BYTES"):
        await fetch(encoded(body, ", ".join(["gzip"] * layers)))

    assert fetch.peak_bytes < 10_000_000


async def test_the_body_of_a_redirect_is_not_read(fetch):
    assert await fetch(redirect(600_000_000), http_response("200 OK", FILE)) == FILE
    assert [request.split()[1] for request in fetch.requests] == [b"/a", b"/next"]
    assert [b"Authorization: Basic" in request for request in fetch.requests] == [True, True]


async def test_a_response_that_cannot_be_read_names_the_cause(fetch):
    endless = gzip.compress(b"")[:10] + b"\0\0\0\xff\xff" * LIMIT
    for cause, responses in {
        "damaged": [encoded(FILE, "gzip")],
        "incomplete": [encoded(gzip.compress(FILE)[:1000], "gzip")],
        "MAX_FILE_BYTES": [encoded(gzip.compress(endless), "gzip, gzip")],
        "Content-Encoding: br": [encoded(FILE, "br")],
        "Content-Encoding: gzip, gzip": [encoded(FILE, "gzip, " * 1000)],
        "redirects": [redirect()] * 21,
    }.items():
        with pytest.raises(BadFile, match=cause):
            await fetch(*responses)

"""The promises of `Origin.open_part` over every adapter, and what web servers get wrong about ranges."""

import asyncio
import gzip
import os
import socket
import struct
import time
from contextlib import AsyncExitStack

import pytest

from common.domain.delivery.byte_range import ByteRange
from common.errors import ImageNotFound, OriginFailed, OriginRefused
from common.ports.origin import PartRequest
from tests.support.by_path.origin_places import LARGE, at_server, origin_at, write
from tests.support.by_path.origin_places import bucket as bucket
from tests.support.by_path.origin_places import place as place
from tests.support.by_path.origin_places import site as site
from tests.support.servers.sockets import ScriptedHttp, Server, http_response, request_line

FILE = b"0123456789"
PACKED = gzip.compress(FILE)
WHOLE = http_response("200 OK", FILE)


def asking(path="a.zip", part=None):
    return PartRequest(path, "", part and ByteRange(*part), 100_000, lambda each: each.endswith(".zip"))


async def read(origin, *arguments, **options):
    async with origin.open_part(asking(*arguments, **options)) as file:
        return file, b"".join([chunk async for chunk in file.chunks])


def response(status, body, **headers):
    lines = "".join(
        f"{name.replace('_', '-')}: {value}\r\n" for name, value in {"Content_Length": len(body), **headers}.items()
    )
    return f"HTTP/1.1 {status} -\r\n{lines}\r\n".encode() + body


async def test_ranges_give_their_bytes_or_else_the_whole_file(place):
    place.put("a b+é.zip", LARGE)
    place.put("empty.zip", b"")
    size = len(LARGE)

    for asked, part in {
        (300_000, 600_000): range(300_000, 600_001),
        (0, 0): range(1),
        (size - 5, 10**30): range(size - 5, size),
        (7, None): range(7, size),
        (None, 3): range(size - 3, size),
        (size, None): None,
        None: None,
    }.items():
        file, content = await read(place.origin, "a b+é.zip", asked)
        assert (file.part, file.file_bytes, file.has_ranges) == (part, size, True)
        assert content == (LARGE[part.start : part.stop] if part else LARGE)
        assert file.etag or file.last_modified
    assert (await read(place.origin, "empty.zip", (0, 255)))[1] == b""
    with pytest.raises(ImageNotFound):
        await read(place.origin, "missing.zip", (0, 1))
    place.fail()
    with pytest.raises(OriginFailed):
        await read(place.origin, "missing.zip")


@pytest.mark.parametrize("kind", ["web", "s3"])
@pytest.mark.parametrize(
    "responses",
    [
        pytest.param(
            [response(206, PACKED[2:5], Content_Encoding="gzip", Content_Range="bytes 2-4/30"), WHOLE], id="packed part"
        ),
        pytest.param([WHOLE], id="ignored"),
        pytest.param([response(200, PACKED, Content_Encoding="gzip")], id="packed"),
        pytest.param([response(206, b"012", Content_Range="bytes 0-2/10"), WHOLE], id="another part"),
        pytest.param([response(206, FILE, Content_Range="bytes 2-4/10"), WHOLE], id="another length"),
        pytest.param([response(206, b"234", Content_Range="bytes 2-4/*"), WHOLE], id="no size"),
        pytest.param([response(206, b"234"), WHOLE], id="no range"),
    ],
)
async def test_a_range_that_cannot_be_trusted_gives_the_whole_file(kind, responses):
    async with Server(ScriptedHttp(*responses)) as server, origin_at(at_server(kind, server.address)) as origin:
        file, content = await read(origin, part=(2, 4))

    assert (file.part, content, file.has_ranges) == (None, FILE, False)
    assert file.file_bytes in (None, len(FILE))


@pytest.mark.parametrize(
    "sent",
    [
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\na\r\n0123456789\r\n0\r\n\r\n",
        b"HTTP/1.0 200 OK\r\n\r\n0123456789",
    ],
)
async def test_a_file_without_a_length_is_read_to_its_end(sent):
    async with Server(ScriptedHttp(sent)) as server, origin_at(f"http://{server.address}") as origin:
        file, content = await read(origin, part=(2, 4))

    assert (file.part, file.file_bytes, content) == (None, None, FILE)


@pytest.mark.parametrize(
    ("path", "sent"),
    [
        ("a.zip", http_response("200 OK", b"half", length=8)),
        ("a.zip", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"),
        ("a.zip", b"HTTP/1.0 206 -\r\nContent-Range: bytes 2-4/10\r\n\r\n23"),
        ("a.zip", b"HTTP/1.0 206 -\r\nContent-Range: bytes 2-4/10\r\n\r\n23456"),
        ("a.zip", response(200, PACKED[:-4], Content_Encoding="gzip")),
        ("a.zip", response(200, b"?", Content_Encoding="br")),
        ("a.zip", http_response("304 Not Modified")),
        ("a.tar.gz", response(200, PACKED, Content_Encoding="gzip")),
    ],
)
async def test_wrong_bytes_are_a_failure(path, sent):
    async with Server(ScriptedHttp(sent)) as server, origin_at(f"http://{server.address}") as origin:
        with pytest.raises(OriginFailed):
            async with origin.open_part(asking(path, (2, 4))._replace(allows=bool)) as file:
                [chunk async for chunk in file.chunks]


async def test_a_reset_does_not_pass_for_the_end_of_a_file_without_a_length():
    has_begun = asyncio.Event()

    async def resets(reader, writer):
        await request_line(reader)
        writer.write(b"HTTP/1.0 200 OK\r\n\r\n" + LARGE[:1000])
        await has_begun.wait()
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        writer.transport.abort()

    async with (
        Server(resets) as server,
        origin_at(f"http://{server.address}") as origin,
        origin.open_part(asking()) as file,
    ):
        has_begun.set()
        with pytest.raises(OriginFailed):
            [chunk async for chunk in file.chunks]


@pytest.mark.parametrize("kind", ["web", "s3"])
@pytest.mark.parametrize(
    "page", [response(200, b"Sorry", Content_Type="text/html"), response(200, b"\n<!DOCTYPE html><p>Sorry")]
)
async def test_a_page_is_not_the_file(kind, page):
    async with Server(ScriptedHttp(page)) as server, origin_at(at_server(kind, server.address)) as origin:
        with pytest.raises(OriginRefused):
            await read(origin)


@pytest.mark.parametrize("kind", ["web", "s3"])
async def test_the_time_limit_is_for_silence(kind):
    async def stalls(reader, writer):
        await request_line(reader)
        writer.write(http_response("200 OK", LARGE[:1000], length=2000))
        await reader.read()

    async with (
        Server(stalls) as server,
        origin_at(at_server(kind, server.address), import_seconds=1) as origin,
        origin.open_part(asking()) as file,
    ):
        await asyncio.sleep(1.1)
        assert await anext(file.chunks)
        with pytest.raises(OriginFailed):
            [chunk async for chunk in file.chunks]


async def test_a_redirect_must_lead_to_an_allowed_file_and_keeps_the_range(site):
    site.files = {"/m/b.zip": FILE, "/m/secrets.yml": FILE, "/cdn/c.zip": FILE, "/cdn/secrets.yml": FILE}
    site.redirects = {f"/m/{number}.zip": target for number, target in enumerate(site.files)}
    async with origin_at(f"{site.url}/m", import_hosts="127.0.0.1") as origin:
        assert [(await read(origin, path, (2, 4)))[1] for path in ("0.zip", "2.zip")] == [b"234", b"234"]
        for path in ("1.zip", "3.zip"):
            with pytest.raises(ImageNotFound):
                await read(origin, path)


async def test_open_downloads_leave_connections_for_pictures(site):
    site.files = {"/a.zip": LARGE[:600_000], "/a.jpg": FILE}
    async with origin_at(site.url) as origin, AsyncExitStack() as downloads:
        for _ in range(110):
            await downloads.enter_async_context(origin.open_part(asking()))
        async with origin.open("a.jpg") as file:
            assert file.size_bytes == len(FILE)


async def test_a_link_must_lead_to_an_allowed_file_within_the_folder(tmp_path):
    for path in ("media/a.zip", "media/secrets.yml", "outside.zip"):
        write(tmp_path / path, FILE)
    for name, target in {"good.zip": "a.zip", "bad.zip": "secrets.yml", "out.zip": "../outside.zip"}.items():
        (tmp_path / "media" / name).symlink_to(target)
    async with origin_at(tmp_path / "media") as origin:
        assert (await read(origin, "good.zip"))[1] == FILE
        for path in ("bad.zip", "out.zip"):
            with pytest.raises(ImageNotFound):
                await read(origin, path)


async def test_a_folders_file_has_no_date_that_a_later_version_could_get_too(tmp_path):
    write(tmp_path / "a.zip", FILE)
    async with origin_at(tmp_path) as origin:
        for seconds, date in ((time.time() + 100, ""), (86400, "Fri, 02 Jan 1970 00:00:00 GMT")):
            os.utime(tmp_path / "a.zip", (seconds, seconds))
            assert (await read(origin, "a.zip"))[0].last_modified == date


async def test_a_download_outlives_a_replacement_but_not_an_overwrite(tmp_path):
    for name in ("a.zip", "b.zip"):
        write(tmp_path / name, LARGE)
    write(tmp_path / "new", FILE)
    async with (
        origin_at(tmp_path) as origin,
        origin.open_part(asking()) as replaced,
        origin.open_part(asking("b.zip")) as changed,
    ):
        await anext(changed.chunks)
        (tmp_path / "new").rename(tmp_path / "a.zip")
        write(tmp_path / "b.zip", LARGE + b"more")

        assert b"".join([chunk async for chunk in replaced.chunks]) == LARGE
        with pytest.raises(OriginFailed):
            await anext(changed.chunks)


@pytest.mark.parametrize(
    ("parameters", "charset"), [("", ""), (';a=b; Charset="Shift_JIS"', "shift_jis"), (";charset=gbk;", "gbk")]
)
async def test_a_web_server_names_the_charset(parameters, charset):
    sent = response(200, FILE, Content_Type=f"text/csv{parameters}")
    async with Server(ScriptedHttp(sent)) as server, origin_at(f"http://{server.address}") as origin:
        assert (await read(origin))[0].charset == charset

"""Imports by URL.

The resolver is a table, and every connection ends at the test's own server, whatever the guard lets through.
"""

import asyncio
import random
from contextlib import asynccontextmanager
from dataclasses import replace

import httpcore
import pytest
import trustme

from common.adapters.web import client
from common.adapters.web.downloads import HttpDownloader
from tests.support.api.gateway import ALICE, ORIGINAL, PICTURE, running, slug
from tests.support.servers.certified_server import certified
from tests.support.servers.sockets import Server, http_response, request_line

PRIVATE = "127.0.0.1"
PUBLIC = "127.0.0.2"
NAMES = {"cdn.test": [PUBLIC], "other.test": [PUBLIC], "inner.test": [PRIVATE], "mixed.test": [PUBLIC, PRIVATE]}
FILE = http_response("200 OK", PICTURE)
OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"
FAILED = (422, "import-failed")


@pytest.fixture(autouse=True)
def one_loopback_address_counts_as_public(monkeypatch):
    is_public = client.is_public
    monkeypatch.setattr(client, "is_public", lambda address: address == PUBLIC or is_public(address))


class Internet(httpcore.AnyIOBackend):
    """Sends one of its `answers` on each connection; None is silence.

    `dialled`: the addresses that the guard has allowed.
    """

    def __init__(self, world, responses):
        self.world = world
        self.answers = list(responses)
        self.dialled = []
        self.requests = []
        self.port = None

    async def connect_tcp(self, host, port, timeout=None):
        self.dialled.append(host)
        return await super().connect_tcp("127.0.0.1", self.port, timeout)

    async def serve(self, reader, writer):
        self.requests.append(await request_line(reader))
        response = self.answers.pop(0)
        writer.write(await reader.read() if response is None else response)
        await writer.drain()

    async def imported(self, url="http://cdn.test/cat.jpg", **options):
        return await self.world.http.post("/api/v1/images", headers=ALICE, json={"url": url, **options})


@asynccontextmanager
async def internet(
    *answers, hosts=("*",), seconds=30, tls=None, ca_file=None, look_up=lambda host, _: NAMES.get(host, [])
):
    async with (
        running(max_upload_bytes=100_000, max_file_bytes=500_000) as world,
        Server((net := Internet(world, answers)).serve, tls=tls) as server,
    ):
        net.port = int(server.address.partition(":")[2])
        downloader = HttpDownloader(hosts, seconds, ca_file, look_up, net)
        world.app.state.gateway.ports = replace(world.ports, downloader=downloader if hosts else None)
        yield net
        await downloader.close()


def redirect(url):
    return f"HTTP/1.1 302 Found\r\nLocation: {url}\r\n\r\n".encode()


async def test_an_import_is_an_upload_of_what_the_address_leads_to(tmp_path):
    authority = trustme.CA()
    content = PICTURE + random.Random(1).randbytes(400_000)
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    responses = redirect("../größer?a=%20"), http_response("200 OK", content)
    async with internet(*responses, tls=certified(authority, "cdn.test"), ca_file=tmp_path / "ca.pem") as net:
        image = (await net.imported(" HTTPS://CDN.test/a/Kätzchen 1.jpg?v=2#top", processing="resize:20")).json()

        assert net.requests == ["GET /a/K%C3%A4tzchen%201.jpg?v=2", "GET /gr%C3%B6%C3%9Fer?a=%20"]
        assert (image["filename"], image["content_type"], image["processing"]) == (
            "Kätzchen 1.jpg",
            "image/jpeg",
            "resize:20",
        )
        assert (await net.world.get(ORIGINAL, image["id"])).content == content


async def test_an_import_may_replace():
    async with internet(FILE, http_response("200 OK", PICTURE + b"new")) as net:
        old = (await net.imported(key="cat")).json()
        assert (await net.imported(key="cat", replace=True)).json()["replaces"] == old["id"]


@pytest.mark.parametrize("is_redirected", [False, True])
async def test_a_forbidden_address_is_never_dialled(is_redirected):
    hosts = (
        "inner.test",
        "mixed.test",
        "unknown.test",
        "127.0.0.1",
        "2130706433",
        "[::1]",
        "[::ffff:127.0.0.1]",
        "u:p@cdn.test",
        "*",
        "[",
    )
    async with internet() as net:
        for url in (*(f"http://{host}/" for host in hosts), "file:///cat.jpg", "ftp://cdn.test/"):
            net.answers = [redirect(url)] * is_redirected + [FILE]
            net.dialled = []
            response = await (net.imported() if is_redirected else net.imported(url))
            assert (slug(response), net.dialled) == (FAILED, [PUBLIC] * is_redirected), url
            assert "not allowed" in response.text


async def test_a_name_that_turns_private_is_refused():
    addresses = [[PUBLIC], [PRIVATE]]
    async with internet(redirect("/again"), FILE, look_up=lambda *_: addresses.pop(0)) as net:
        assert (slug(await net.imported()), net.dialled) == (FAILED, [PUBLIC])


async def test_only_listed_hosts_are_called_and_they_may_be_private():
    async with internet(FILE, redirect("http://other.test/"), FILE, hosts=["inner.test"]) as net:
        assert (await net.imported("http://inner.test/", filename="own.jpg")).json()["filename"] == "own.jpg"
        assert slug(await net.imported("http://inner.test/")) == slug(await net.imported()) == FAILED
        assert net.dialled == [PRIVATE, PRIVATE]
    async with internet(FILE, hosts=[]) as net:
        assert "IMPORT_HOSTS" in (await net.imported()).json()["detail"]


async def test_a_bad_response_is_explained_and_leaves_nothing():
    async with internet() as net:
        for responses, problem, words in (
            ([http_response("404 Not Found", PICTURE)], FAILED, "status 404"),
            ([redirect("/")] * 6 + [FILE], FAILED, "more than 5"),
            ([b"SSH-2.0\r\n"], FAILED, "isn't HTTP"),
            ([CHUNKED + b"1;" + b"a" * 200_000], FAILED, "too long"),
            ([OK + b"Content-Encoding: gzip\r\n\r\n"], FAILED, "compressed"),
            ([OK + b"Content-Encoding: gzip, GZIP\r\n\r\n"], FAILED, "compressed"),
            ([OK + b"Content-Encoding: x-gzip\r\n\r\n"], FAILED, "compressed"),
            ([http_response("200 OK", b"<html>")], (415, "unsupported-media-type"), "JPEG"),
            ([http_response("200 OK", length=500_001)], (413, "too-large"), "smaller"),
            ([OK + b"\r\n" + bytes(500_001)], (413, "too-large"), "smaller"),
        ):
            net.answers = responses
            response = await net.imported()
            assert slug(response) == problem, words
            assert words in response.json()["detail"]
        assert not net.world.blobs.objects


async def test_the_body_of_a_redirect_is_not_read():
    async with internet(b"HTTP/1.1 302 Found\r\nLocation: /b\r\nContent-Length: 600000000\r\n\r\n", FILE) as net:
        assert (await net.imported()).json()["size_bytes"] == len(PICTURE)


async def test_an_import_has_a_deadline():
    async with internet(None, seconds=0.1) as net, asyncio.timeout(20):
        assert "0.1 seconds" in (await net.imported()).json()["detail"]


async def test_any_framing_gives_the_whole_file_or_none():
    dice = random.Random(1)
    async with internet() as net:
        for _ in range(12):
            content, size = PICTURE + dice.randbytes(dice.randrange(50_000)), dice.randrange(10, 20_000)
            pieces = [content[at : at + size] for at in range(0, len(content), size)] + [b""]
            chunked = CHUNKED + b"".join(b"%x\r\n%b\r\n" % (len(piece), piece) for piece in pieces)
            whole = dice.choice((b"", b"HTTP/1.1 103 Early Hints\r\n\r\n")) + dice.choice(
                (chunked, http_response("200 OK", content))
            )
            net.answers = [
                whole[: dice.randrange(len(whole))],
                dice.choice((whole, whole + FILE, OK + b"\r\n" + content)),
            ]

            assert slug(await net.imported()) == FAILED
            assert (await net.world.get(ORIGINAL, (await net.imported()).json()["id"])).content == content


async def test_the_same_file_with_other_steps_needs_replace():
    async with internet(FILE, FILE, FILE, FILE) as net:
        old = (await net.imported(key="cat.jpg", processing="flip")).json()

        assert (await net.imported(key="cat.jpg")).json()["id"] == old["id"]
        assert slug(await net.imported(key="cat.jpg", processing="mirror")) == (409, "key-taken")
        assert (await net.imported(key="cat.jpg", processing="mirror", replace=True)).json()["replaces"] == old["id"]

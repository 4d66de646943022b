"""The promises of Origin over every adapter, opened as the settings ask for it.

Then what is special to each.
"""

import asyncio
import gzip
import os
import ssl
import unicodedata
from base64 import b64encode
from contextlib import AsyncExitStack, nullcontext
from uuid import uuid4

import pytest
import trustme
from minio.versioningconfig import VersioningConfig

from common.adapters.origins.web import WebOrigin
from common.errors import ImageNotFound, OriginFailed, OriginRefused
from common.ports.blob_store import CHUNK_BYTES
from tests.support.by_path.origin_places import LARGE, at_server, origin_at, write
from tests.support.by_path.origin_places import bucket as bucket
from tests.support.by_path.origin_places import place as place
from tests.support.by_path.origin_places import site as site
from tests.support.by_path.origins import WebSite
from tests.support.released.record import object_store
from tests.support.servers.sockets import ScriptedHttp, Server, free_port, http_response, silence


async def read(origin, path, validator="", target=""):
    """Returns the content and the validator, or None if the file hasn't changed."""
    async with origin.open(path, validator, target) as file:
        if file is None:
            return None
        content = b"".join([chunk async for chunk in file.chunks])
        assert file.size_bytes in (None, len(content))
        return content, file.validator


async def failure(origin, path="a.jpg"):
    with pytest.raises(OriginFailed) as error:
        await read(origin, path)
    return error.value.reason


async def test_files_are_read_whole_whatever_their_names(place):
    files = {
        "large.jpg": LARGE,
        "empty": b"",
        "a b/é+&=;?#.jpg": b"signs",
        "%2e%2e/100%.jpg": b"percent",
        "http:/x": b"scheme",
    }
    for path, content in files.items():
        place.put(path, content)

    assert {path: (await read(place.origin, path))[0] for path in files} == files


async def test_a_file_is_read_again_only_after_it_has_changed(place):
    place.put("a.jpg", b"old")
    _, validator = await read(place.origin, "a.jpg")

    assert await read(place.origin, "a.jpg", validator) is None
    place.put("a.jpg", b"newer")
    assert (await read(place.origin, "a.jpg", validator))[0] == b"newer"


async def test_a_file_is_missing_only_while_the_origin_is_there(place):
    place.put("folder/a.jpg", b"content")

    await place.origin.check()
    for path in ("b.jpg", "folder", "folder/a.jpg/b.jpg", "é" * 500, " "):
        with pytest.raises(ImageNotFound):
            await read(place.origin, path)
    place.fail()
    assert await failure(place.origin, "b.jpg")
    with pytest.raises(OriginFailed):
        await place.origin.check()


@pytest.mark.parametrize("error", [OSError, TimeoutError])
async def test_an_error_of_the_reader_stays_what_it_is(place, error):
    place.put("a.jpg", LARGE)

    with pytest.raises(error):
        async with place.origin.open("a.jpg"):
            raise error


@pytest.mark.parametrize("kind", ["web", "s3"])
@pytest.mark.parametrize(
    "answer",
    [
        http_response("200 OK", b"half", length=8),
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n",
        http_response("206 Partial Content", b"half"),
        http_response("304 Not Modified"),
        http_response("403 Forbidden"),
        b"SSH-2.0\r\n\r\n",
    ],
)
async def test_a_response_that_is_no_whole_file_is_a_failure(kind, answer):
    async with Server(ScriptedHttp(answer)) as server, origin_at(at_server(kind, server.address)) as origin:
        assert await failure(origin)


@pytest.mark.parametrize("kind", ["web", "s3"])
async def test_a_silent_or_absent_server_is_a_failure(kind):
    async with Server(silence) as server, origin_at(at_server(kind, server.address), import_seconds=0.05) as origin:
        assert "0.05 s" in await failure(origin)
    async with origin_at(at_server(kind, address := f"127.0.0.1:{free_port()}")) as origin:
        assert address in await failure(origin)


async def test_the_time_limit_covers_the_reader(tmp_path):
    write(tmp_path / "a.jpg", b"content")

    async with origin_at(tmp_path, import_seconds=0.05) as origin:
        with pytest.raises(OriginFailed):
            async with origin.open("a.jpg"):
                await asyncio.Event().wait()


@pytest.mark.parametrize("validator", ["etag", "last-modified"])
async def test_a_web_origins_unchanged_file_is_recognized_also_after_a_redirect(site, validator):
    site.files, site.redirects, site.validator = (
        {"/m/b.jpg": b"b", "/m/c.jpg": b"c"},
        {"/m/a.jpg": "b.jpg?v=1#top"},
        validator,
    )
    async with origin_at(f"{site.url}/m") as origin:
        _, known = await read(origin, "a.jpg")

        assert await read(origin, "a.jpg", known) is None
        assert ("if-none-match" in site.requests[-1].headers) == (validator == "etag")
        site.redirects["/m/a.jpg"] = f"{site.url}/m/c.jpg"
        assert (await read(origin, "a.jpg", known))[0] == b"c"
        assert "if-none-match" not in site.requests[-1].headers


async def test_a_web_origin_without_validators_is_always_read_and_410_is_missing(site):
    site.files = {"/a.jpg": b"a"}
    site.validator = None
    async with origin_at(site.url) as origin:
        assert await read(origin, "a.jpg") == (b"a", "")
        site.status = 410
        with pytest.raises(ImageNotFound):
            await read(origin, "a.jpg")


@pytest.mark.parametrize(
    "target",
    [
        "/secret.jpg",
        "/m",
        "/m-old/a",
        "../secret.jpg",
        "%2e%2e/secret.jpg",
        "..%2Fsecret.jpg",
        "..;/secret.jpg",
        "..\\secret.jpg",
        "{url}/m/../secret.jpg",
        "//localhost:{port}/m/b.jpg",
        "https://127.0.0.1:{port}/m/b.jpg",
        "//a:b@127.0.0.1:{port}/m/b.jpg",
    ],
)
async def test_a_redirect_out_of_the_prefix_is_not_followed(site, target):
    site.redirects = {"/m/a.jpg": target.format(url=site.url, port=site.url.rpartition(":")[2])}
    async with origin_at(f"{site.url}/m") as origin:
        assert "IMPORT_HOSTS" in await failure(origin)

    assert len(site.requests) == 1


async def test_a_redirect_goes_where_imports_may_go_but_without_the_password(site):
    site.files, site.redirects = (
        {"/other.jpg": b"other"},
        {"/m/a.jpg": "/other.jpg", "/m/b.jpg": "/gone.jpg", "/m/c.jpg": "c.jpg"},
    )
    address = site.url.replace("//", "//me:hunter2%2F@") + "/m"
    async with origin_at(address, import_hosts="127.0.0.1") as origin:
        content, validator = await read(origin, "a.jpg")
        sent = [request.headers.get("authorization") for request in site.requests]

        assert (content, sent) == (b"other", [f"Basic {b64encode(b'me:hunter2/').decode()}", None])
        assert await read(origin, "a.jpg", validator) is None
        assert "if-none-match" in site.requests[-1].headers
        with pytest.raises(ImageNotFound):
            await read(origin, "b.jpg")
        assert "more than 5 times" in await failure(origin, "c.jpg")
    async with origin_at(address, import_hosts="*") as origin:
        assert "no public address" in await failure(origin)


async def test_a_failure_shows_no_password():
    async with (
        Server(ScriptedHttp(b"nonsense\r\n\r\n")) as server,
        origin_at(f"http://me:hunter2@{server.address}") as origin,
    ):
        reason = await failure(origin)

    assert "hunter2" not in reason
    assert b64encode(b"me:hunter2").decode() not in reason


async def test_a_web_origins_certificate_is_verified(tmp_path):
    ca = trustme.CA()
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    ca.issue_cert("127.0.0.1").configure_cert(tls)
    ca.cert_pem.write_to_path(tmp_path / "ca.pem")
    async with Server(WebSite({"/a.jpg": b"a"}), tls=tls) as server:
        async with origin_at(f"https://{server.address}") as origin:
            assert "CERTIFICATE_VERIFY_FAILED" in await failure(origin)
        async with origin_at(f"https://{server.address}", tls_ca_file=tmp_path / "ca.pem") as origin:
            assert (await read(origin, "a.jpg"))[0] == b"a"


async def test_a_bucket_that_refuses_is_a_failure(bucket):
    async with origin_at({"origin": f"s3://{bucket.name}", "access_key": "nobody", "secret_key": "hunter2"}) as origin:
        assert "InvalidAccessKeyId" in await failure(origin)


async def test_a_bucket_never_shows_the_services_own_objects(bucket):
    for key in ("a.jpg", "raw-images/a.jpg", "processed-images/a.jpg"):
        bucket.put(key, b"content")
    async with origin_at(f"s3://{bucket.name}", s3_bucket_name=bucket.name) as origin:
        assert await read(origin, "a.jpg")
        for key in ("raw-images/a.jpg", "processed-images/a.jpg"):
            with pytest.raises(ImageNotFound):
                await read(origin, key)


async def test_a_file_in_place_is_the_one_that_was_checked_and_a_change_is_noticed(tmp_path):
    write(tmp_path / "root/a.jpg", b"first")
    write(tmp_path / "outside.jpg", b"secret")
    async with origin_at({"origin": str(tmp_path / "root")}) as origin:
        async with origin.in_place("a.jpg") as file:
            assert (file.path.read_bytes(), file.validator) == await read(origin, "a.jpg")
            (tmp_path / "root/a.jpg").rename(tmp_path / "root/b.jpg")
            (tmp_path / "root/a.jpg").symlink_to(tmp_path / "outside.jpg")
            assert file.path.read_bytes() == b"first"
        for path in ("a.jpg", "missing.jpg"):
            with pytest.raises(ImageNotFound):
                await origin.in_place(path).__aenter__()
        with pytest.raises(OriginFailed):
            async with origin.in_place("b.jpg"):
                (tmp_path / "root/b.jpg").write_bytes(b"longer than the first")


async def test_a_folder_never_shows_a_backup_within_it(tmp_path):
    for path in ("a.jpg", "old/backup.id", "old/blobs/raw-images/a.jpg"):
        write(tmp_path / "photos" / path, b"content")
    async with origin_at(str(tmp_path / "photos")) as origin:
        assert await read(origin, "a.jpg")
        with pytest.raises(ImageNotFound):
            await read(origin, "old/blobs/raw-images/a.jpg")


async def test_a_folder_shows_only_regular_files_within_it_that_are_not_the_services(tmp_path):
    root = tmp_path / "photos"
    for path in ("photos/in/a.jpg", "photos-old/a.jpg", "photos/data/issuer.pem", "photos/data/blobs/a.jpg"):
        write(tmp_path / path, b"content")
    links = {
        "near": "in",
        "far": root / "in/a.jpg",
        "out": "../photos-old",
        "out.jpg": "out/a.jpg",
        "loop": "loop",
        "own": "data",
    }
    for name, target in links.items():
        (root / name).symlink_to(target)
    (tmp_path / "current").symlink_to(root)
    os.mkfifo(root / "pipe")

    async with origin_at(tmp_path / "current", mode="embedded", data_dir=root / "data") as origin:
        assert await read(origin, "near/a.jpg") == await read(origin, "far") == await read(origin, "in/a.jpg")
        for path in ("out/a.jpg", "out.jpg", "loop", "pipe", "data/issuer.pem", "data/blobs/a.jpg", "own/blobs/a.jpg"):
            with pytest.raises(ImageNotFound):
                await read(origin, path)


async def test_an_empty_folder_is_a_failure_because_it_may_not_be_mounted(tmp_path):
    async with origin_at(tmp_path) as origin:
        assert "is empty" in await failure(origin)


@pytest.mark.parametrize(("written", "asked"), [("NFD", "NFC"), ("NFC", "NFD")])
async def test_a_name_is_found_in_either_unicode_form(tmp_path, written, asked):
    write(tmp_path / unicodedata.normalize(written, "été/café.jpg"), b"content")

    async with origin_at(tmp_path) as origin:
        assert await read(origin, unicodedata.normalize(asked, "été/café.jpg"))


@pytest.mark.parametrize("forms", [("NFC", "NFC", "NFD"), ("NFD", "NFC", "NFD"), ("NFD", "NFD", "NFC")])
async def test_each_part_of_a_path_may_have_either_unicode_form(tmp_path, forms):
    names = ("Küche", "Geräte", "Kühlschrank.jpg")
    write(tmp_path.joinpath(*map(unicodedata.normalize, forms, names, strict=False)), b"content")
    for form in ("NFC", "NFD"):  # A folder may exist in both forms, and only one of them has the file.
        write(tmp_path / unicodedata.normalize(form, "Küche/Geräte/Herd.jpg"), b"other")

    async with origin_at(tmp_path) as origin:
        for form in ("NFC", "NFD"):
            path = unicodedata.normalize(form, "/".join(names))
            assert (await read(origin, path))[0] == b"content"
            assert await origin.resolve(path) == unicodedata.normalize("NFC", path)


async def test_links_in_both_unicode_forms_do_not_multiply_the_search(tmp_path):
    for form in ("NFC", "NFD"):
        (tmp_path / unicodedata.normalize(form, "é")).symlink_to(".")

    async with origin_at(tmp_path) as origin:
        with pytest.raises(ImageNotFound):
            await read(origin, "é/" * 35 + "a.jpg")


@pytest.mark.parametrize("change", [lambda file: file.write_bytes(LARGE + b"more"), lambda file: file.unlink()])
async def test_a_file_that_changes_while_it_is_read_is_a_failure(tmp_path, change):
    write(tmp_path / "a.jpg", LARGE)
    write(tmp_path / "b.jpg", b"")

    async with origin_at(tmp_path) as origin, origin.open("a.jpg") as file:
        await anext(file.chunks)
        change(tmp_path / "a.jpg")
        with pytest.raises(OriginFailed):
            await anext(file.chunks)


def answer(status, body=b"", header="Server: test"):
    return (
        f"HTTP/1.1 {status} -\r\n{header}\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n".encode() + body
    )


@pytest.mark.parametrize(
    ("server_kind", "kind", "response"),
    [
        ("web", "403", answer(403)),
        ("s3", "403", answer(403, b"<Error><Code>AccessDenied</Code></Error>")),
        ("web", "html", answer(200, b"\n<!DOCTYPE html><title>Home</title>")),
        ("web", "html", answer(200, b"Not found", "Content-Type: text/html")),
        ("web", "redirect", answer(302, header="Location: http://localhost:9/")),
    ],
)
async def test_a_refusal_means_a_missing_file_only_if_the_source_says_so(server_kind, kind, response):
    async with Server(ScriptedHttp(response, response)) as server:
        source = {"origin": f"http://{server.address}/"} if server_kind == "web" else at_server("s3", server.address)
        async with origin_at(source | {"missing": sorted({"403", "html", "redirect"} - {kind})}) as origin:
            with pytest.raises(OriginRefused) as error:
                await read(origin, "a.jpg")
        assert error.value.kind == kind
        async with origin_at(source | {"missing": kind}) as origin:
            with pytest.raises(ImageNotFound):
                await read(origin, "a.jpg")


@pytest.mark.parametrize("is_redirected", [False, True], ids=["at the origin", "after a redirect out of it"])
@pytest.mark.parametrize(
    ("lengths", "is_accepted"),
    [
        ("5\r\nServer: test\r\ncontent-length:5", True),
        ("5, 5", True),
        ("5,5\r\nContent-Length: 5", True),
        ("5\r\nContent-Length: 4", False),
        ("5, 4", False),
        ("5, 5\r\nContent-Length: 4, 4", False),
        ("5, 5\r\nTransfer-Encoding: chunked", False),
    ],
)
async def test_content_length_may_be_repeated_only_with_the_same_value(lengths, is_accepted, is_redirected):
    response = f"HTTP/1.1 200 OK\r\nContent-Length: {lengths}\r\nConnection: close\r\n\r\n0\r\n\r\n".encode()
    async with Server(ScriptedHttp(response)) as server:
        redirect = answer(302, header=f"Location: http://{server.address}/a.jpg")
        async with (
            Server(ScriptedHttp(redirect)) as first,
            AsyncExitStack() as exits,
        ):
            origin = WebOrigin(f"http://{(first if is_redirected else server).address}/", 30, None, ["127.0.0.1"])
            exits.push_async_callback(origin.close)
            with nullcontext() if is_accepted else pytest.raises(OriginFailed):
                async with origin.open("a.jpg") as file:
                    assert (b"".join([chunk async for chunk in file.chunks]), file.size_bytes) == (b"0\r\n\r\n", 5)


async def test_a_picture_that_is_called_html_is_read():
    png = b"\x89PNG\r\n\x1a\n" + bytes(300)
    async with (
        Server(ScriptedHttp(answer(200, png, "Content-Type: text/html"))) as server,
        origin_at(at_server("web", server.address)) as origin,
    ):
        assert (await read(origin, "a.jpg"))[0] == png


@pytest.mark.parametrize("kind", ["web", "s3"])
async def test_gzip_is_decompressed_in_bounded_pieces_and_must_be_whole(kind):
    packed = gzip.compress(LARGE) + gzip.compress(b"end")
    bodies = packed + b"\r\n", packed[:-4], b"not gzip", gzip.compress(b"") * 10_000
    responses = [answer(200, body, "Content-Encoding: gzip") for body in bodies]
    async with Server(ScriptedHttp(*responses)) as server, origin_at(at_server(kind, server.address)) as origin:
        async with origin.open("a.jpg") as file:
            pieces = [piece async for piece in file.chunks]

        assert (b"".join(pieces), file.size_bytes) == (LARGE + b"end", None)
        assert max(map(len, pieces)) <= CHUNK_BYTES + 256
        assert "breaks off" in await failure(origin)
        assert "damaged" in await failure(origin)
        assert "unpacks to almost nothing" in await failure(origin)


async def test_a_target_reaches_a_web_origin_as_it_is(site):
    site.files = {"/m/a+b//c/d.png": b"picture"}
    async with origin_at(f"{site.url}/m") as origin:
        await read(origin, "a+b/c/d.png", target="a+b//c%2Fd.png?token=a%2Bb")

    assert site.requests[0].target == "/m/a+b//c%2Fd.png?token=a%2Bb"


async def test_a_bucket_gives_the_version_that_is_asked_for(bucket, settings):
    object_store(settings).set_bucket_versioning(bucket.name, VersioningConfig("Enabled"))
    first = bucket.put("a.jpg", b"old")
    _ = bucket.put("a.jpg", b"new")
    async with origin_at(f"s3://{bucket.name}") as origin:
        assert (await read(origin, "a.jpg", target=f"a.jpg?versionId={first.version_id}"))[0] == b"old"
        for version in (uuid4(), "nonsense"):
            with pytest.raises(ImageNotFound):
                await read(origin, "a.jpg", target=f"a.jpg?versionId={version}")


async def test_no_redirect_or_link_leads_into_a_private_source(site, tmp_path):
    site.files, site.redirects = {"/m/secret/a.jpg": b"secret"}, {"/m/a.jpg": "secret/a.jpg"}
    write(tmp_path / "secret/a.jpg", b"secret")
    (tmp_path / "a.jpg").symlink_to("secret/a.jpg")
    for root in (f"{site.url}/m", tmp_path):
        async with origin_at({"origin": root, "public": True}, beside={"inner": f"{root}/secret"}) as origin:
            with pytest.raises(ImageNotFound):
                await read(origin, "a.jpg")


async def test_a_folders_file_has_one_path(tmp_path):
    composed, decomposed = (unicodedata.normalize(form, "été/café.jpg") for form in ("NFC", "NFD"))
    write(tmp_path / decomposed, b"content")
    (tmp_path / "again").symlink_to(".")
    spellings = composed, decomposed, composed[:4] + decomposed[6:], f"again/again/{composed}"

    async with origin_at(tmp_path) as origin:
        assert {await origin.resolve(path) for path in spellings} == {composed}
        assert await origin.resolve("missing.jpg") == "missing.jpg"


@pytest.mark.parametrize("kind", ["web", "s3"])
async def test_an_origin_is_reached_by_the_proxy_unless_it_is_on_loopback(kind, site, monkeypatch):
    proxy = WebSite()
    path = "/a.jpg" if kind == "web" else "/bucket/a.jpg"
    site.files[path] = b"direct"
    proxy.files[f"http://origin.test{path}"] = b"by proxy"
    async with Server(proxy) as server:
        monkeypatch.setenv("http_proxy", f"http://{server.address}")
        monkeypatch.setenv("no_proxy", "other.test")
        for address, content in (("origin.test", b"by proxy"), (site.url.removeprefix("http://"), b"direct")):
            async with origin_at(at_server(kind, address)) as origin:
                assert (await read(origin, "a.jpg"))[0] == content


async def test_a_tunnel_shows_the_proxy_no_password_of_the_origin(monkeypatch):
    proxy = WebSite(status=403)
    async with Server(proxy) as server:
        monkeypatch.setenv("https_proxy", f"http://me:hunter2@{server.address}")
        monkeypatch.setenv("no_proxy", "other.test")
        async with origin_at({"origin": "https://me:secret@origin.test/", "missing": 403}) as origin:
            assert "hunter2" not in await failure(origin)

    assert (proxy.requests[0].target, "authorization" in proxy.requests[0].headers) == ("origin.test:443", False)


async def test_a_server_with_a_folder_reaches_buckets_by_the_proxy(monkeypatch, tmp_path):
    proxy = WebSite()
    proxy.files["http://origin.test/bucket/a.jpg"] = b"by proxy"
    async with Server(proxy) as server:
        monkeypatch.setenv("http_proxy", f"http://{server.address}")
        monkeypatch.setenv("no_proxy", "other.test")
        async with origin_at(
            "s3://bucket", storage_type="local", storage_path=tmp_path, minio_endpoint="origin.test"
        ) as origin:
            assert (await read(origin, "a.jpg"))[0] == b"by proxy"


class BucketInRegion:
    """Sends the object only for a request that is signed for its region.

    Redirects others, as S3 does.
    """

    def __init__(self, region, status="301 Moved Permanently"):
        self.region = region
        self.status = status
        self.heads = []

    async def __call__(self, reader, writer):
        self.heads.append(head := (await reader.readuntil(b"\r\n\r\n")).decode())
        elsewhere = f"{self.status}\r\nx-amz-bucket-region: {self.region}\r\nLocation: http://127.0.0.1:9/"
        status = "200 OK" if f"/{self.region}/s3/" in head else elsewhere
        writer.write(http_response(f"{status}\r\nConnection: close", b"content"))
        await writer.drain()


@pytest.mark.parametrize("status", ["301 Moved Permanently", "307 Temporary Redirect", "400 Bad Request"])
async def test_a_bucket_is_followed_to_its_region_once(status):
    store = BucketInRegion("eu-west-3", status)
    async with Server(store) as server, origin_at(at_server("s3", server.address)) as origin:
        assert [(await read(origin, "a.jpg"))[0] for _ in range(2)] == [b"content"] * 2

    assert len(store.heads) == 3


async def test_a_region_that_could_change_the_host_isnt_followed():
    store = BucketInRegion("origin.test/x")
    async with Server(store) as server, origin_at(at_server("s3", server.address)) as origin:
        await failure(origin)

    assert len(store.heads) == 1


async def test_a_folder_and_a_bucket_tell_a_folder_from_a_file(place, request):
    place.put("a b/c/d.jpg", b"content")
    can_tell = request.node.callspec.params["place"] not in ("etag", "last-modified")

    assert [await place.origin.has_folder(each) for each in ("a b", "a b/c", "a", "a b/c/d.jpg")] == [can_tell] * 2 + [
        False
    ] * 2


@pytest.mark.parametrize("kind", ["web", "s3"])
@pytest.mark.parametrize(("status", "is_refusal"), [(401, True), (451, True), (400, True), (429, False), (501, False)])
async def test_only_an_outage_is_no_refusal(kind, status, is_refusal):
    async with Server(WebSite(status=status)) as server, origin_at(at_server(kind, server.address)) as origin:
        with pytest.raises(OriginFailed) as error:
            await read(origin, "a.jpg")
    assert isinstance(error.value, OriginRefused) == is_refusal


async def test_an_older_page_in_place_of_a_file_is_not_unmodified():
    async def site(reader, writer):
        head = await reader.readuntil(b"\r\n\r\n")
        is_conditional = b"if-modified-since" in head.lower()
        status, body = (304, "") if is_conditional else (200, bodies.pop(0))
        date = "Last-Modified: Tue, 01 Dec 2026 10:00:00 GMT"
        kind = "text/html" if "html" in body else "image/jpeg"
        headers = f"{date}\r\nContent-Type: {kind}\r\nContent-Length: {len(body)}\r\nConnection: close"
        writer.write(f"HTTP/1.1 {status} -\r\n{headers}\r\n\r\n{body}".encode())
        await writer.drain()

    bodies = ["picture", "<html>"]
    async with Server(site) as server, origin_at(f"http://{server.address}/") as origin:
        _, validator = await read(origin, "a.jpg")
        with pytest.raises(OriginRefused):
            async with origin.open("a.jpg", validator):
                pass


@pytest.mark.parametrize(
    "path",
    [".Trash-1000/a.jpg", "in/#Recycle/a.jpg", ".snapshot/a.jpg", ".a.jpg", "My.photoslibrary/originals/a.jpg"],
)
async def test_a_folder_never_shows_hidden_or_recycled_files(tmp_path, path):
    write(tmp_path / "photos" / path, b"content")
    (tmp_path / "photos/link.jpg").symlink_to(path)
    async with origin_at(str(tmp_path / "photos")) as origin:
        for asked in (path, "link.jpg"):
            with pytest.raises(ImageNotFound):
                await read(origin, asked)


async def test_a_folder_shows_the_files_of_a_kubernetes_volume(tmp_path):
    write(tmp_path / "photos/..2026_12_01_10_00_00.123/a.jpg", b"content")
    (tmp_path / "photos/..data").symlink_to("..2026_12_01_10_00_00.123")
    (tmp_path / "photos/a.jpg").symlink_to("..data/a.jpg")
    async with origin_at(str(tmp_path / "photos")) as origin:
        assert (await read(origin, await origin.resolve("a.jpg")))[0] == b"content"

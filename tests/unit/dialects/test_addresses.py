import random

import pytest

from common.adapters.origins.proxy import proxy_for
from common.config.settings import load
from common.domain.sources.source import Source
from common.domain.sources.source_addresses import locate
from common.errors import ImageNotFound, InvalidLink
from gateway.url_settings import build_url_parser

ORIGINS = {
    "web": "https://example.com/media/",
    "inner": "https://example.com/media/my%20shop/",
    "bucket": "s3://pictures/old/",
    "folder": "/srv/photos/",
    "keys": None,
}
SOURCES = [Source(name=name, owner=name, key_prefix="", origin=origin) for name, origin in ORIGINS.items()]


@pytest.mark.parametrize(
    ("address", "name", "path"),
    [
        ("HTTPS://Example.com:443/media/a/K%C3%B6ln.jpg?v=2", "web", "a/Köln.jpg"),
        ("example.com/media/a.jpg", "web", "a.jpg"),
        ("https://example.com/media/my shop/a.jpg", "inner", "a.jpg"),
        ("s3://pictures/old/a.jpg", "bucket", "a.jpg"),
        ("pictures/old/a.jpg", "bucket", "a.jpg"),
        ("local:///srv/photos/a.jpg", "folder", "a.jpg"),
        ("local:///b/a.jpg", "folder", "b/a.jpg"),
        ("b/a.jpg", "folder", "b/a.jpg"),
    ],
)
def test_address_under_an_origin(address, name, path):
    source, found, *_ = locate(SOURCES, address)
    assert (source.name, found) == (name, path)


@pytest.mark.parametrize(
    "address",
    [
        "http://example.com/media/a.jpg",
        "https://example.com/media2/a.jpg",
        "https://example.com.test/media/a.jpg",
        "https://example.com@other.test/media/a.jpg",
        "https://example.com/media/../a.jpg",
        "https://example.com/media/%2e%2e%2fa.jpg",
        "https://example.com/media/",
        "https://example.com/media/get.php?id=1",
        "local:///../a.jpg",
        "",
    ],
)
def test_address_outside_the_origins(address):
    with pytest.raises(ImageNotFound):
        locate(SOURCES, address)


@pytest.mark.slow
def test_no_address_gives_a_path_that_leaves_its_source():
    pieces = ["/", "..", ".", "%2e", "%2f", "%5c", "\\", "a", "%", "?", "\0", "%c3", ":", "local://"]
    chance = random.Random(1)
    found = 0
    for _ in range(3000):
        address = chance.choice(["", ORIGINS["web"], "local://"]) + "".join(
            chance.choices(pieces, k=chance.randrange(6))
        )
        try:
            path = locate(SOURCES, address).path
        except ImageNotFound:
            continue
        found += 1
        assert not {"", ".", ".."} & set(path.split("/"))
        assert not {"\\", "\0"} & set(path)
    assert found > 100


@pytest.fixture(scope="module")
def parser():
    sources = {
        "web": {"origin": ORIGINS["web"], "public": True, "owner": "alice", "aliases": ["https://cdn.example.com"]},
        "secret": {"origin": "http://example.com/media/top%20secret/"},
        "drafts": {"owner": "alice", "key_prefix": "web/drafts/"},
        "bucket": {"origin": ORIGINS["bucket"], "public": True, "aliases": ["", "gs://photos/", "abs://photos"]},
        "paid": {"origin": "s3://pictures/old/paid/"},
    }
    return build_url_parser(load(sources=sources))


@pytest.mark.parametrize(
    ("address", "name", "target"),
    [
        ("/2026/a.jpg", "bucket", ""),
        ("gs://photos/2026/a.jpg?v=2", "bucket", ""),
        ("abs://photos/2026//a.jpg", "bucket", "2026//a.jpg"),
        ("gs://photos/paid/2026/a.jpg", "paid", ""),
        ("s3://pictures/old/2026/a.jpg?3sL4+k", "bucket", "2026/a.jpg?versionId=3sL4%2Bk"),
        ("cdn.example.com/2026%2fa.jpg?token=a%20b#top", "web", "2026%2Fa.jpg?token=a%20b"),
    ],
)
def test_signed_address_by_origin_or_alias(parser, address, name, target):
    found = locate(parser.sources.values(), address, is_signed=True)
    assert (found.source.name, found.path, found.target) == (name, "2026/a.jpg", target)


def test_unsigned_query_is_only_a_version(parser):
    request = parser.parse("/imgproxy/insecure/cb:7/plain/https://example.com/media/a.jpg%3Fv=2", "")
    assert (request.source_path.target, request.version) == ("", "7&v=2")
    with pytest.raises(InvalidLink):
        parser.parse("/imgproxy/insecure/plain/s3://pictures/old/a.jpg%3F3sL4k", "")


@pytest.mark.parametrize(
    "root", ["/s/web/", f"/imgproxy/insecure/plain/{ORIGINS['web']}", "/thumbor/unsafe/cdn.example.com/"]
)
@pytest.mark.parametrize(
    "folder", ["top%20secret/", "top+secret/", "/Top%20Secret%2F", "top%20secret./", "drafts/", "%64rafts//"]
)
def test_public_source_never_shows_a_private_one(parser, root, folder):
    assert parser.parse(f"{root}drafts-2/a.jpg", "").path == "drafts-2/a.jpg"
    with pytest.raises((ImageNotFound, InvalidLink)):
        parser.parse(f"{root}{folder}a.jpg", "")


@pytest.mark.parametrize(
    ("host", "proxy"),
    [("example.com", "http://127.0.0.1:9")]
    + [
        (host, None)
        for host in ("a.example.org", "localhost:80", "127.1", "[::1]", "10.0.0.7", "minio", "web.shop.svc")
    ],
)
def test_proxy_is_only_for_outside_hosts(host, proxy, monkeypatch):
    monkeypatch.setenv("http_proxy", "127.0.0.1:9")
    monkeypatch.setenv("no_proxy", "example.org")
    assert proxy_for(f"http://{host}/") == proxy


@pytest.mark.parametrize(
    ("no_proxy", "direct", "by_proxy"),
    [
        ("a.test, *.Example.org", "a.b.example.org", "badexample.org"),
        ("*.example.org:81", "a.example.org:81", "a.example.org"),
        ("example.org:80", "example.org", "example.org:81"),
        ("a.test b.test", "b.test.", "c.test"),
        ("nonsense/8,8.8.8.1/24", "8.8.8.8:81", "8.8.9.8"),
        ("2600::/16", "[2600::1]", "8.8.8.8"),
        ("2600:0::1", "[2600::1]:81", "[2600::2]"),
        ("a.test,*", "example.org", None),
    ],
)
def test_no_proxy_takes_domains_and_networks(no_proxy, direct, by_proxy, monkeypatch):
    monkeypatch.setenv("http_proxy", "127.0.0.1:9")
    monkeypatch.setenv("no_proxy", no_proxy)
    assert proxy_for(f"http://{direct}/") is None
    assert by_proxy is None or proxy_for(f"http://{by_proxy}/") == "http://127.0.0.1:9"

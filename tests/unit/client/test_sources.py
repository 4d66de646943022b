"""The client's URLs of a source, held against the service's own reading and signature."""

import time
from urllib.parse import parse_qs, urlsplit

import httpx
import pytest

from common.config.settings import Settings
from common.domain.delivery.link import signature_of
from common.domain.sources.source import decoded_path
from common.formats import Format
from gateway.dialects import Original
from gateway.url_settings import build_url_parser
from image_processor_client import SourceUrls

ADDRESS = "http://localhost:3000/s/photos"
KEY = "646576656c6f706d656e74206b657921"


@pytest.mark.parametrize("path", ["a b/#1?.jpg", "100%+%20.jpg", "Zoë/猫,it's(1)*!.jpg"])
@pytest.mark.parametrize("parameters", [{}, {"w": 400, "dl": "it's #1 & é+.jpg"}])
def test_the_signature_covers_what_is_sent(path, parameters):
    url = SourceUrls(ADDRESS, KEY).url(path, **parameters)

    signed, _, signature = httpx.URL(url).raw_path.decode().rpartition("&s=" if parameters else "?s=")
    assert signature == signature_of(bytes.fromhex(KEY), signed)
    assert decoded_path(urlsplit(url).path.removeprefix("/s/photos/")) == path
    assert parse_qs(urlsplit(signed).query) == {name: [str(value)] for name, value in parameters.items()}


@pytest.mark.parametrize(
    ("parameters", "steps"),
    [
        ({"lossless": True, "cs": "origin"}, {"quality:lossless", "gamut:p3"}),
        ({"invert": True, "sepia": 80, "hue": 90}, {"recolor:invert", "recolor:sepia:80", "recolor:hue:90"}),
        ({"duotone": "400060,ffd0a0", "duotone_alpha": 80}, {"recolor:duotone:400060:ffd0a0:80"}),
        (
            {"steps": "recolor:gamma:2.2|gamut:p3|quality:lossless"},
            {"recolor:gamma:2.2", "gamut:p3", "quality:lossless"},
        ),
    ],
)
def test_the_service_reads_colours_and_lossless_in_a_srcset(parameters, steps):
    parser = build_url_parser(Settings(_env_file=None, link_keys=KEY, sources={"photos": {"owner": "user"}}))

    url = urlsplit(SourceUrls(ADDRESS, KEY).srcset("a.png", [400], **parameters).removesuffix(" 400w"))

    processing = parser.parse(url.path, url.query).processing(Original(Format.PNG, (800, 600)))
    assert steps <= set(processing.canonical.split("|"))


def test_an_own_host_has_the_same_signature():
    on_host = SourceUrls("https://img.example.com/", KEY, source="photos").url("/a.jpg", w=1)

    assert on_host == SourceUrls(ADDRESS, KEY).url("a.jpg", w=1).replace(ADDRESS, "https://img.example.com")


def test_unsigned_urls_and_srcsets(monkeypatch):
    monkeypatch.setattr(time, "time", lambda: 1000.5)
    urls = SourceUrls(ADDRESS)

    assert urls.url("a.jpg") == f"{ADDRESS}/a.jpg"
    assert urls.url("a.jpg", fp_x=0.3, q=None, expires_in=60) == f"{ADDRESS}/a.jpg?fp-x=0.3&expires=1060"
    assert urls.srcset("a", [1], auto=None, expires_at=1200) == f"{ADDRESS}/a?fit=max&w=1&expires=1200 1w"
    assert urls.srcset("a", [1, 2], auto=None) == f"{ADDRESS}/a?fit=max&w=1 1w, {ADDRESS}/a?fit=max&w=2 2w"
    assert urls.srcset("a", [1], ar="4:3") == f"{ADDRESS}/a?auto=format&fit=min&ar=4%3A3&w=1 1w"


@pytest.mark.parametrize(
    ("address", "key", "path", "message"),
    [
        ("localhost:3000/s/photos", None, "a.jpg", "must be like"),
        ("https://img.example.com", KEY, "a.jpg", "give its name"),
        (ADDRESS, "", "a.jpg", "LINK_KEYS"),
        *((ADDRESS, KEY, path, "isn't the path") for path in ("", "a/../b.jpg", "a//b.jpg")),
    ],
)
def test_mistakes_get_clear_errors(address, key, path, message):
    with pytest.raises(ValueError, match=message):
        SourceUrls(address, key).url(path)


def test_a_sources_url_is_not_passed_off_as_private():
    with pytest.raises(ValueError, match="can't be private"):
        SourceUrls("http://localhost:3000/s/photos").url("a.jpg", expires_in=60, private=True)

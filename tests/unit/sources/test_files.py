"""The files that a source sends unchanged."""

import re
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from common.adapters.rate_limiter import WindowRateLimiter
from common.config.settings import load
from common.domain.sources.file_types import FILE_TYPES
from common.errors import OriginRefused, Unavailable, WrongConfiguration
from common.observability.timings import Timings
from gateway.limits import FILES_OF_A_CLIENT, MAX_FILES
from gateway.url_settings import served_sources
from tests.support.api.gateway import slug
from tests.support.by_path.sources import counted, images, shop, shown, signed, status
from tests.support.files.pdf_files import page, pdf

VIDEO = b"\0\0\0\x18ftypmp42" + bytes(range(256)) * 4
FILM = "/s/shop/film.mp4"


@asynccontextmanager
async def media(settings=None, beside=None, **fields):
    async with shop(settings, beside, **{"files": ["mp4", "pdf"], **fields}) as world:
        world.origin.files |= {"film.mp4": VIDEO, "a.pdf": pdf(page())}
        yield world


async def test_a_listed_file_is_sent_unchanged_and_leaves_no_image():
    async with media(max_age=100, fallback="cat.jpg") as world:
        before = counted("sent_bytes")
        response = await world.http.get(f"{FILM}?w=nonsense&t=10&mark=x")

        assert (response.status_code, response.content) == (200, VIDEO)
        assert {
            "content-type": "video/mp4",
            "content-length": str(len(VIDEO)),
            "accept-ranges": "bytes",
            "cache-control": "public, max-age=100",
            "access-control-allow-origin": "*",
            "x-content-type-options": "nosniff",
            "ignored-parameters": "w, mark",
            "cache-status": "image-processor; fwd=bypass",
        }.items() <= response.headers.items()
        assert counted("sent_bytes") - before == len(VIDEO)
        assert await images(world) == []
        assert slug(await world.http.get("/s/shop/missing.mp4")) == (404, "not-found")


async def test_ranges_and_conditions():
    async with media() as world:
        head = await world.http.head(FILM)
        tag = head.headers["ETag"]
        date = head.headers["Last-Modified"]
        assert (head.status_code, head.headers["Content-Length"], "Content-Range" in head.headers) == (
            200,
            str(len(VIDEO)),
            False,
        )

        for headers, expected in [
            ({"Range": "bytes=0-1"}, (206, VIDEO[:2], f"bytes 0-1/{len(VIDEO)}")),
            (
                {"Range": "bytes=-2", "If-Range": tag},
                (206, VIDEO[-2:], f"bytes {len(VIDEO) - 2}-{len(VIDEO) - 1}/{len(VIDEO)}"),
            ),
            ({"Range": "bytes=0-1", "If-Range": date}, (206, VIDEO[:2], f"bytes 0-1/{len(VIDEO)}")),
            ({"Range": "bytes=0-1", "If-Range": '"older"'}, (200, VIDEO, None)),
            ({"Range": "bytes=9999-", "If-Range": '"older"'}, (200, VIDEO, None)),
            ({"Range": "bytes=0-1,5-6"}, (200, VIDEO, None)),
            ({"If-None-Match": tag}, (304, b"", None)),
            ({"If-Modified-Since": date}, (304, b"", None)),
            ({"If-None-Match": '"older"', "If-Modified-Since": date}, (200, VIDEO, None)),
        ]:
            response = await world.http.get(FILM, headers=headers)
            assert (response.status_code, response.content, response.headers.get("Content-Range")) == expected, headers
        older = {"If-Match": '"older"'}, {"If-Unmodified-Since": "Mon, 01 Jan 2001 00:00:00 GMT"}
        for headers, expected in [
            *((each, 412) for each in older),
            ({"If-Match": tag}, 206),
            ({"If-Unmodified-Since": date}, 206),
        ]:
            assert (await world.http.get(FILM, headers={"Range": "bytes=2-", **headers})).status_code == expected, (
                headers
            )
        beyond = await world.http.get(FILM, headers={"Range": "bytes=9999-"})
        assert (beyond.status_code, beyond.headers["Content-Range"]) == (416, f"bytes */{len(VIDEO)}")
        assert world.app.state.gateway.limits.files.running == 0


async def test_only_a_parameter_of_pictures_asks_for_a_documents_picture():
    async with media(pdf=True, defaults="auto=format&w=100") as world:
        parse = world.app.state.gateway.url_parser.parse
        for query in ("", "t=5", "v=2&utm_source=x&dl", "w="):
            assert parse("/s/shop/a.PDF", query).options.is_file, query
        for query in ("w=400", "page=2", "v=2&FM=png", "width=5", "v=1&amp;w=5"):
            assert not parse("/s/shop/a.PDF", query).options.is_file, query


async def test_a_download_keeps_its_extension():
    async with media() as world:
        names = [
            (await world.http.get(f"{FILM}?{query}")).headers["Content-Disposition"] for query in ("dl", "dl=setup.exe")
        ]

    assert [name.split("; ")[:2] for name in names] == [
        ["attachment", f'filename="{each}.mp4"'] for each in ("film", "setup.exe")
    ]


async def test_signatures_and_expiry_hold():
    async with media(public=False) as world:
        urls = [signed(FILM), FILM, signed(FILM) + "x", signed(f"{FILM}?expires=1000")]

        assert [await status(world, url) for url in urls] == [200, 403, 403, 410]


async def test_hidden_and_private_paths_are_never_asked_for():
    async with media(beside={"inner": {"origin": "http://127.0.0.1:9/media/inner/"}}) as world:
        for path in (
            ".film.mp4",
            ".git/film.mp4",
            "%2Egit/film.mp4",
            "inner/film.mp4",
            "secrets.yml;.mp4",
            "a%2F..%2F..%2Fb.mp4",
        ):
            assert await status(world, f"/s/shop/{path}") == 404, path
        assert world.origin.opened == []


async def test_imgproxys_raw_gets_only_listed_files():
    async with media() as world:
        url = "/imgproxy/insecure/raw:1/rs:fit:9/plain/http://127.0.0.1:9/media/"

        assert (await world.http.get(f"{url}film.mp4")).content == VIDEO
        assert await status(world, f"{url}cat.jpg") == 422
        assert "raw:1" in (await world.http.get(url.replace("raw:1/", "") + "film.mp4")).json()["detail"]


@pytest.mark.parametrize(("path", "expected"), [("film.mp4", 415), ("a.pdf", 415), ("big.mp4", 413)])
async def test_the_refusal_of_an_unlisted_file_names_the_field(path, expected):
    async with media({"max_file_bytes": 100_000}, files=[]) as world:
        world.origin.files["big.mp4"] = VIDEO * 200
        response = await world.http.get(f"/s/shop/{path}")

    assert response.status_code == expected
    assert f"add {path[-3:]} to the source's `files`" in response.text
    assert "still picture" not in response.text


async def test_missing_files_spend_the_budget_but_lock_out_no_known_file():
    async with media() as world:
        world.ports.budgets["shop"] = WindowRateLimiter(2, 60)

        assert [await status(world, FILM) for _ in range(3)] == [200] * 3
        assert [await status(world, f"/s/shop/{name}.mp4") for name in "aaabc"] == [404, 404, 404, 404, 429]
        assert await status(world, FILM) == 200


async def test_downloads_have_their_own_limit_for_each_source_and_client():
    async with media() as world, AsyncExitStack() as downloads:
        gateway = world.app.state.gateway
        request = gateway.url_parser.parse(FILM, "")

        async def opened(address):
            client = SimpleNamespace(address=address, timings=Timings())
            admitted = await gateway.files.admit(client, request)
            for count in range(MAX_FILES):
                try:
                    await downloads.enter_async_context(gateway.files.open(client, admitted, None, 1000))
                except Unavailable:
                    return count
            return MAX_FILES

        assert [await opened(address) for address in ("192.0.2.1", "192.0.2.2")] == [FILES_OF_A_CLIENT] * 2
        assert await opened("") > 200
        refused = await world.http.get(FILM)
        assert (refused.status_code, "Retry-After" in refused.headers) == (503, True)
        assert await shown(world)


@pytest.mark.parametrize("files", ["MP4, .pdf", ["*.mp4", "PDF", "pdf"]])
def test_extensions_may_be_spelt_in_many_ways(files):
    assert served_sources(load(sources={"m": {"origin": "/media", "files": files}}))["m"].files == {"mp4", "pdf"}


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"files": ["html"]}, "scripts"),
        ({"files": ["svg"]}, "scripts"),
        ({"files": ["JPG"]}, "pictures"),
        ({"files": ["exe"]}, "woff2"),
        ({"files": ["zip"], "origin": None}, "origin"),
    ],
)
def test_a_wrong_list_stops_the_start(fields, reason):
    with pytest.raises(WrongConfiguration, match=f"m: files: .*{reason}"):
        load(sources={"m": {"origin": "/media"} | fields})


def test_nginx_and_the_manual_know_every_extension():
    root = Path(__file__).parents[3]

    assert f"({'|'.join(FILE_TYPES)})" in (root / "nginx/gateway.conf").read_text()
    assert set(FILE_TYPES) <= set(re.findall(r"`(\w+)`", (root / "docs/reference/parameters.md").read_text()))


async def test_if_match_compares_strongly_and_overrules_the_date():
    async with media() as world:
        tag = (await world.http.head(FILM)).headers["ETag"]
        for given, expected in [(f"W/{tag}", 412), ("*", 200), (f'W/"older", {tag}', 200)]:
            headers = {"If-Match": given, "If-Unmodified-Since": "Mon, 01 Jan 2001 00:00:00 GMT"}
            assert (await world.http.get(FILM, headers=headers)).status_code == expected, given


async def test_a_page_of_any_origin_may_resume_a_download():
    asked = {
        "Origin": "http://127.0.0.1:9",
        "Access-Control-Request-Method": "GET",
        "Access-Control-Request-Headers": "if-range",
    }
    async with media() as world:
        preflight = await world.http.options(FILM, headers=asked)

        assert (preflight.status_code, preflight.headers.get("Access-Control-Allow-Origin")) == (204, "*")
        assert {"Range", "If-Range"} <= set(preflight.headers["Access-Control-Allow-Headers"].split(", "))
        assert "ETag" in (await world.http.get(FILM)).headers["Access-Control-Expose-Headers"]
        assert (await world.http.options(FILM)).status_code == 405


async def test_only_a_text_gets_its_origins_charset_and_only_a_known_one(monkeypatch):
    async with media(files=["csv", "mp4"]) as world:
        open_part = world.origin.open_part

        @asynccontextmanager
        async def with_charset(request):
            async with open_part(request) as file:
                yield file._replace(charset=Path(request.path).stem)

        monkeypatch.setattr(world.origin, "open_part", with_charset)
        for name, expected in [
            ("windows-1252.csv", "text/csv; charset=windows-1252"),
            ("utf-7.csv", "text/csv; charset=utf-8"),
            ("windows-1252.mp4", "video/mp4"),
        ]:
            world.origin.files[name] = b"caf\xe9"
            assert (await world.http.get(f"/s/shop/{name}")).headers["Content-Type"] == expected


@pytest.mark.parametrize("kind", ["403", "denied", "html", "redirect"])
async def test_a_refused_file_gets_a_404_that_no_cache_keeps(kind):
    async with media() as world:
        with patch.object(world.origin, "open_part", side_effect=OriginRefused(kind, "it refuses")):
            response = await world.http.get(FILM)
        assert (response.status_code, response.headers["Cache-Control"]) == (404, "no-store")

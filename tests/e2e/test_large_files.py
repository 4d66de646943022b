"""A source's file of 2 GB, through the shipped nginx with its cache on."""

import json
from contextlib import closing

import httpx
import pytest

from tests.support.deployment.nginx import nginx_before
from tests.support.running.forked import ForkedServer

pytestmark = pytest.mark.slow
SIZE = 2_000_000_000


def test_nginx_passes_ranges_and_conditions_on_and_keeps_nothing(tmp_path):
    (tmp_path / "media").mkdir()
    with (tmp_path / "media/film.mp4").open("wb") as file:
        file.seek(SIZE - 3)
        file.write(b"end")
    sources = json.dumps({"media": {"origin": str(tmp_path / "media"), "public": True, "files": ["mp4"]}})
    with closing(ForkedServer(tmp_path, {"SOURCES": sources})) as stack:
        stack.start()
        with (
            nginx_before(stack.port, tmp_path, LINK_CACHE_SECONDS="60") as nginx,
            httpx.Client(base_url=nginx.url) as http,
        ):
            for path in ("film.mp4", "film.mp4?w=9", "film.m%704"):
                end = http.get(f"/s/media/{path}", headers={"Range": "bytes=-3"}, timeout=60)
                assert (end.status_code, end.content) == (206, b"end")
                with http.stream("GET", f"/s/media/{path}", timeout=60) as whole:
                    assert len(next(whole.iter_bytes(10_000_000))) == 10_000_000
            assert http.get("/s/media/film.mp4?v=2", headers={"If-None-Match": end.headers["ETag"]}).status_code == 304
            assert http.head("/s/media/film.mp4").headers["Content-Length"] == str(SIZE)
            asked = {"Origin": "http://127.0.0.1:9", "Access-Control-Request-Method": "GET"}
            preflight = http.options(
                "/s/media/film.mp4", headers=asked | {"Access-Control-Request-Headers": "if-range,range"}
            )
            assert (preflight.status_code, preflight.headers["Access-Control-Allow-Origin"]) == (204, "*")
            assert "Range, If-Range" in preflight.headers["Access-Control-Allow-Headers"]

            assert [each for each in tmp_path.glob("nginx-*/*/**/*") if each.is_file()] == []
        sent = stack.http.get("/metrics").text.partition('source_sent_bytes_total{source="media"} ')[2].split()[0]
        assert float(sent) < SIZE / 10

"""The site of the guide on sources, whose photos, video, document and font come from one source on another origin."""

import json
import re
import shutil
from contextlib import closing
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from importlib.resources import files
from pathlib import Path

import pytest
import yaml

from tests.browser.services import migrated_services
from tests.support.deployment.nginx import nginx_before
from tests.support.deployment.nginx_requests import serving
from tests.support.files.pdf_files import page as pdf_page
from tests.support.files.pdf_files import pdf
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedStack

GUIDE = (Path(__file__).parents[2] / "docs/guides/sources.md").read_text().partition("## A whole media folder")[2]
DOCUMENT = pdf(pdf_page())
SEEK = """async video => {
    if (!video.readyState) await new Promise((resolve, reject) => { video.onloadedmetadata = resolve; \
video.onerror = reject })
    video.currentTime = 15
    await new Promise(resolve => video.onseeked = resolve)
    return [video.seekable.end(0), video.currentTime, video.videoWidth]
}"""


def example(language):
    return re.search(rf"```{language}\n(.*?)```", GUIDE, re.DOTALL)[1]


@pytest.fixture
def service_url(tmp_path, settings):
    media = tmp_path / "media"
    media.mkdir()
    (media / "beach.jpg").write_bytes(photo_jpeg(1200, 800))
    (media / "brochure.pdf").write_bytes(DOCUMENT)
    shutil.copy(Path(__file__).parent / "media/red-then-blue.webm", media / "tour.webm")
    shutil.copy(files("font_source_sans_pro") / "files/SourceSansPro-Regular.ttf", media / "brand.ttf")
    sources = {
        "SOURCES": json.dumps({"media": yaml.safe_load(example("yaml"))["sources"]["media"] | {"origin": str(media)}})
    }
    with (
        migrated_services(settings) as environment,
        closing(ForkedStack(tmp_path, environment | sources, settings.issuer)) as stack,
    ):
        stack.start()
        # A browser asks for a picture only once, so the worker has to be ready.
        wait_until(lambda: stack.http.get("/s/media/beach.jpg?w=8").is_success, "the worker", 90)
        with nginx_before(stack.port, tmp_path, LINK_CACHE_SECONDS="60") as nginx:
            yield nginx.url


def test_the_guides_site_shows_all_its_files(page, service_url, tmp_path):
    (tmp_path / "site").mkdir()
    (tmp_path / "site/index.html").write_text(example("html").replace("http://localhost:3000", service_url))
    with serving(
        ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path / "site"))
    ) as site:
        page.goto(f"http://127.0.0.1:{site.server_port}/")

        assert page.locator("img").evaluate_all("all => all.map(each => each.naturalWidth)") == [800, 200]
        assert page.locator("video").evaluate(SEEK) == [20, 15, 32]
        assert page.evaluate("async () => (await document.fonts.load('1em Brand')).map(each => each.status)") == [
            "loaded"
        ]
        # The headless browser has no viewer for documents, so it saves them.
        opened = page.locator("a").evaluate(
            """async link => {
                const response = await fetch(link.href, {headers: {Range: 'bytes=0-4'}})
                return [response.headers.get('Content-Type'), response.headers.get('Content-Range'), \
await response.text()]
            }"""
        )
        assert opened == ["application/pdf", f"bytes 0-4/{len(DOCUMENT)}", "%PDF-"]

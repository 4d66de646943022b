"""A page of another origin uploads with a ticket.

The service has no CORS_ORIGINS.
"""

from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import urlsplit

import pytest

from tests.browser.actions import PHOTO, file
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.deployment.nginx import nginx_before

FETCH = """async ([url, headers]) => {
    const answer = await fetch(url, { method: "POST", headers, body: new FormData(document.forms[0]) })
    return [answer.status, await answer.json()]
}"""
PUT = """async (url) => {
    const answer = await fetch(url, { method: "PUT", body: document.querySelector("input").files[0] })
    return [answer.status, answer.headers.get("ETag")]
}"""


@pytest.fixture
def visitor(page, tmp_path):
    """Has chosen a photo, on a site that serves `tmp_path`."""
    (tmp_path / "index.html").write_text('<!doctype html><form><input type="file" name="image"></form><img>')
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as site:
        Thread(target=site.serve_forever, daemon=True).start()
        page.goto(f"http://127.0.0.1:{site.server_port}")
        page.set_input_files("input", file("visitor.jpg", PHOTO))
        yield page
        site.shutdown()


@pytest.fixture
def ticket(stack):
    options = {"processing": "resize:60", "tags": ["visitors"]}
    return stack.http.post("/api/v1/tickets", headers=stack.as_user(), json=options).raise_for_status().json()["url"]


def test_one_fetch_gives_a_picture_to_show_and_a_second_a_readable_refusal(visitor, ticket):
    status, image = visitor.evaluate(FETCH, [ticket, {"Prefer": "wait=30", "Idempotency-Key": "one"}])

    assert (status, image["status"]) == (202, "completed")
    show = "async (img, url) => { img.src = url; await img.decode(); return img.naturalWidth }"
    assert visitor.locator("img").evaluate(show, image["result"]["url"]) == 60
    status, problem = visitor.evaluate(FETCH, [ticket, {}])
    assert (status, problem["type"]) == (410, "urn:image-processor:problem:ticket-expired")


@pytest.mark.slow
def test_a_page_reads_the_etag_of_a_put_to_the_gateway_also_through_nginx(visitor, stack, tmp_path):
    requested = announcement(PHOTO)
    url = urlsplit(stack.http.post(UPLOADS, headers=stack.as_user(), json=requested).json()["upload"]["url"])

    with nginx_before(url.port, tmp_path) as nginx:
        responses = [visitor.evaluate(PUT, each) for each in (url.geturl(), nginx.url + url.path)]

    assert responses == [[200, f'"{requested["sha256"]}"']] * 2

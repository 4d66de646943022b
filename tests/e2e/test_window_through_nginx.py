"""A window that was set beforehand holds to the second through the cache of our nginx."""

from contextlib import closing
from datetime import UTC, datetime, timedelta
from typing import NamedTuple
from urllib.parse import urlsplit

import httpx
import pytest

from tests.support.deployment.nginx import nginx_before
from tests.support.files.pictures import photo_jpeg
from tests.support.leaks.service import source_settings
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedServer

pytestmark = pytest.mark.slow


class Visit(NamedTuple):
    began: datetime
    ended: datetime
    status: int


@pytest.fixture
def server(tmp_path):
    with closing(ForkedServer(tmp_path, {})) as server:
        server.environment |= source_settings(server)
        server.start()
        yield server


@pytest.fixture
def stranger(server, tmp_path):
    with (
        nginx_before(server.port, tmp_path, one_process=True, LINK_CACHE_SECONDS="600") as nginx,
        httpx.Client(base_url=nginx.url, trust_env=False, timeout=30) as client,
    ):
        yield client


def upload(server, key, **window):
    """Returns the image's id, and its link and its path."""
    response = server.http.post(
        "/api/v1/images",
        data={"key": key, "processing": "resize:20", **window},
        files={"image": ("cat.jpg", photo_jpeg(40, 30))},
        headers=server.as_user() | {"Prefer": "wait=30"},
    )
    image = response.raise_for_status().json()
    return image["id"], [urlsplit(image["result"]["url"]).path, f"/s/{key}?w=20"]


def visit(client, url):
    began = datetime.now(UTC)
    status = client.get(url).status_code
    return Visit(began, datetime.now(UTC), status)


def visits_around_a_window(server, stranger, key, seconds):
    """Returns the statuses before, within and after a new image's window, for its link and for its path."""
    start = datetime.now(UTC) + timedelta(seconds=seconds)
    stop = start + timedelta(seconds=seconds)
    _, urls = upload(server, key, public_from=start.isoformat(), public_until=stop.isoformat())
    visits = {url: [] for url in urls}

    def is_over():
        for url in urls:
            visits[url].append(visit(stranger, url))
        return all(each[-1].began >= stop for each in visits.values())

    wait_until(is_over, "the window to close", 2 * seconds + 30)
    # A request that spans an edge may get either response.
    return [
        (
            {each.status for each in of_url if each.ended < start},
            {each.status for each in of_url if start <= each.began and each.ended < stop},
            {each.status for each in of_url if stop <= each.began},
        )
        for of_url in visits.values()
    ]


def test_a_link_and_a_path_open_and_close_at_the_edges(server, stranger):
    cached_id, cached_urls = upload(server, "shop/always.jpg")
    assert [stranger.get(url).status_code for url in cached_urls] == [200, 200]
    server.http.delete(f"/api/v1/images/{cached_id}", headers=server.as_user()).raise_for_status()

    # On a busy machine, a short window may pass without a visit.
    for seconds in (2, 8, 30):
        statuses = visits_around_a_window(server, stranger, f"shop/{seconds}.jpg", seconds)
        if all(map(all, statuses)):
            break

    assert statuses == [({404}, {200}, {404})] * 2
    assert [stranger.get(url).status_code for url in cached_urls] == [200, 200], "nginx's cache is off"

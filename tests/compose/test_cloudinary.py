"""examples/cloudinary on the production stack: through nginx and its cache, with two gateways."""

import json
from types import SimpleNamespace

import pytest

from tests.e2e.cloudinary.conftest import node_folder, only_loopback  # noqa: F401 - fixtures
from tests.support.cloudinary.example import app as app
from tests.support.cloudinary.example import (
    urls_on,
)
from tests.support.cloudinary.servers import BLUE, RED, SOURCES, get, plain, shown

pytestmark = pytest.mark.timeout(900)


@pytest.fixture
def service(stack, monkeypatch):
    port = stack.ports["GATEWAY_PORT"]
    monkeypatch.setitem(stack.environment, "SOURCES", json.dumps(SOURCES))
    monkeypatch.setitem(stack.environment, "LINK_CACHE_SECONDS", "60")
    try:
        stack.up("--no-deps", "--scale=gateway=2", "gateway", "nginx")
        yield SimpleNamespace(port=port, url=f"http://localhost:{port}", http=stack.http)
    finally:
        monkeypatch.undo()
        stack.up("--no-deps", "gateway", "nginx")


def test_the_application_uploads_shows_replaces_and_deletes(app, service):
    for colour in (RED, BLUE, RED, BLUE):
        urls = urls_on(app.post("/upload", files={"picture": plain(colour, (400, 300))}))
        assert [shown(service, url) for url in urls] == [("PNG", (400, 300), colour), ("PNG", (200, 200), colour)]

    assert urls_on(app.post("/delete")) == []
    # nginx still has the URLs that were shown.
    assert get(service, f"{service.url}/cloudinary/demo/image/upload/profiles/me.png").status_code == 404

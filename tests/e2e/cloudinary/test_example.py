"""examples/cloudinary, with only its CLOUDINARY_URL set."""

import pytest

from tests.e2e.conftest import own_services
from tests.support.cloudinary.example import app as app
from tests.support.cloudinary.example import urls_on
from tests.support.cloudinary.servers import BLUE, RED, get, plain, shown, started
from tests.support.running.stack import Stack

# The first test that needs Node also waits for `npm install`.
pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("cloudinary")]


@pytest.fixture(params=["server", "full_stack"])
def service(request, server):
    return server if request.param == "server" else request.getfixturevalue("full_stack")


@pytest.fixture
def full_stack(settings, tmp_path):
    with own_services(settings) as environment, started(Stack(tmp_path, environment, settings.issuer)) as stack:
        yield stack


def test_the_application_uploads_shows_replaces_and_deletes(app, service):
    def upload(content):
        return app.post("/upload", files={"picture": content})

    first = urls_on(upload(plain(RED, (400, 300))))
    assert [shown(service, url) for url in first] == [("PNG", (400, 300), RED), ("PNG", (200, 200), RED)]

    second = urls_on(upload(plain(BLUE, (300, 500))))
    # A browser keeps the earlier picture unless the URL changes. URLs that were stored show the new one too.
    assert not set(first) & set(second)
    for urls in (second, first):
        assert [shown(service, url) for url in urls] == [("PNG", (300, 500), BLUE), ("PNG", (200, 200), BLUE)]

    assert upload(b"This is no picture.").status_code == 400
    assert shown(service, second[0]) == ("PNG", (300, 500), BLUE)

    assert urls_on(app.post("/delete")) == []
    assert [get(service, url).status_code for url in first + second] == [404] * 4

    again = urls_on(upload(plain(RED, (400, 300))))
    assert shown(service, again[1]) == ("PNG", (200, 200), RED)

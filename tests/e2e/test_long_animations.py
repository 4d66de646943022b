"""An animation beyond the limits plays for its whole duration, at a smaller size unless an exact one is named."""

import httpx
import pytest

from image_processor_client import Client, Password, Refused
from tests.e2e.conftest import standalone_with
from tests.support.files.long_animations import recording, size_and_duration
from tests.support.polling import wait_until

pytestmark = pytest.mark.slow

# 400 frames of this size are the 200 megapixels that a result may have.
LARGEST = ((1000, 500), 16_000)


@pytest.fixture(scope="module")
def origin(tmp_path_factory):
    folder = tmp_path_factory.mktemp("origin")
    (folder / "recording.gif").write_bytes(recording((1200, 600), 400))
    return folder


@pytest.fixture(scope="module")
def url(tmp_path_factory, origin):
    with standalone_with(tmp_path_factory.mktemp("service"), f"--source=origin={origin}") as url:
        yield url


@pytest.fixture
def client(url):
    with Client(url, Password("user", "password")) as client:
        yield client


def get(url, accept="*/*"):
    """Returns the response once the picture is made. A busy machine may take longer than one request waits."""

    def final_response():
        response = httpx.get(url, headers={"Accept": accept}, timeout=60, trust_env=False)
        return None if response.status_code == 503 else [response]

    return wait_until(final_response, "the picture", 120)[0]


def shown(url, accept="*/*", content_type="image/gif"):
    response = get(url, accept)
    assert response.status_code == 200, response.text
    assert response.headers["Content-Type"] == content_type
    return size_and_duration(response.content)


@pytest.mark.parametrize("query", ["", "?w=1080", "?auto=format"])
def test_by_path(url, query):
    assert shown(f"{url}/s/origin/recording.gif{query}") == LARGEST


def test_by_path_in_the_format_that_the_client_prefers(url):
    assert shown(f"{url}/s/origin/recording.gif?auto=format&w=1080", "image/webp,*/*", "image/webp") == LARGEST


def test_an_exact_size_by_path_is_refused_with_the_largest(url):
    response = get(f"{url}/s/origin/recording.gif?w=1100&h=550&fit=crop")

    assert response.status_code == 422
    assert "The largest that can be made is 1000 × 500." in response.json()["detail"]


def test_links_and_renditions(client, origin):
    image_id = client.upload(origin / "recording.gif", processing="none")["id"]

    assert shown(client.link(image_id, "resize:1600:down|format:auto")) == LARGEST  # the link that `import` reports
    assert shown(client.link(image_id, "resize:1080:down")) == LARGEST
    assert client.add_rendition(image_id, "web", "resize:1200:down", 60)["processing"] == "resize:1000x500:down"
    with pytest.raises(Refused, match=r"422: .*The largest that can be made is 1000 × 500\."):
        client.link(image_id, "resize:1080")


def test_the_default_processing(client, tmp_path):
    (tmp_path / "long.gif").write_bytes(recording((640, 360), 1000))

    image = client.wait(client.upload(tmp_path / "long.gif")["id"], 120)

    assert shown(image["result"]["url"]) == ((596, 335), 40_000)

"""With the default settings, large JPEGs and long animations are taken wherever the work fits."""

from io import BytesIO

import httpx
import pytest
from PIL import Image

from image_processor_client import Client, Password, Refused
from tests.e2e.conftest import standalone_with
from tests.support.imaging.rendering import corners, is_near

pytestmark = pytest.mark.slow

# What the web page asks for.
THUMBNAILS = ("resize:400x400:fill:down|format:webp", "resize:640x640:down|format:webp")


@pytest.fixture(scope="module")
def origin(tmp_path_factory):
    folder = tmp_path_factory.mktemp("origin")
    quarters = Image.frombytes("L", (2, 2), bytes([40, 100, 160, 220]))
    quarters.resize((12_000, 9000), Image.Resampling.NEAREST).save(folder / "photo.jpg")
    first, *others = (Image.new("L", (16, 9), number % 2 * 255) for number in range(1000))
    first.save(folder / "long.gif", save_all=True, append_images=others, duration=40)
    return folder


@pytest.fixture(scope="module")
def url(tmp_path_factory, origin):
    with standalone_with(tmp_path_factory.mktemp("service"), f"--source=origin={origin}") as url:
        yield url


@pytest.fixture
def client(url):
    with Client(url, Password("user", "password")) as client:
        yield client


def shown(url):
    response = httpx.get(url, timeout=60, trust_env=False)
    assert response.status_code == 200, response.text
    return Image.open(BytesIO(response.content))


def test_a_photo_of_108_megapixels_is_stored_and_shown_smaller(url, client, origin):
    image = client.wait(client.upload(origin / "photo.jpg", processing="none")["id"])

    assert [shown(client.link(image["id"], steps)).size for steps in THUMBNAILS] == [(400, 400), (640, 480)]
    assert shown(f"{url}/s/origin/photo.jpg?w=400&h=400&fit=crop").size == (400, 400)
    assert Image.open(BytesIO(client.preview(image["id"], "blur:2|resize:400"))).size == (400, 300)
    with pytest.raises(Refused, match=r"422: .* at most 6000 × 4500"):
        client.preview(image["id"], "resize:8000")
    # `hide` puts such a preview in the original's place, and must learn that it would be smaller.
    with pytest.raises(Refused, match=r"422: .* at most 6000 × 4500"):
        client.preview(image["id"], "redact:90x90+0+0|format:jpeg")


@pytest.mark.parametrize("query", ["", "?w=8000", "?w=8000&auto=format"])
def test_by_path_it_is_as_large_as_it_can_be_decoded(url, query):
    assert shown(f"{url}/s/origin/photo.jpg{query}").size == (6000, 4500)


@pytest.mark.parametrize(
    ("query", "size", "levels"),
    [
        ("rect=0,4500,12000,4500&w=400", (400, 150), [160, 220, 160, 220]),
        ("orient=6&w=300", (300, 400), [160, 40, 220, 100]),
        ("w=400&h=300&fit=crop&crop=focalpoint&fp-x=0.9&fp-y=0.1&fp-z=3", (400, 300), [100] * 4),
    ],
)
def test_a_crop_or_turn_works_as_on_a_smaller_photo(url, query, size, levels):
    picture = shown(f"{url}/s/origin/photo.jpg?{query}").convert("L")

    assert picture.size == size
    assert is_near(corners(picture), levels)


def test_an_animation_of_1000_frames_keeps_them(url, client, origin):
    image = client.wait(client.upload(origin / "long.gif", processing="resize:8")["id"])

    assert shown(image["result"]["url"]).n_frames == 1000
    assert shown(f"{url}/s/origin/long.gif?frame=1").n_frames == 1

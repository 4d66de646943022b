"""A video and a camera's raw file become pictures in the sandbox, by upload and by path."""

import io
import json
from contextlib import ExitStack, closing

import pytest
from PIL import Image

from tests.e2e.conftest import own_services
from tests.support.files.raw_files import dng
from tests.support.files.video_files import number_in, numbered_frame, video
from tests.support.repeats import repeats
from tests.support.running.forked import ForkedServer, ForkedStack

pytest.importorskip("av", reason="videos are an extra")
pytest.importorskip("rawpy", reason="raw files are an extra")
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module", params=["services", *repeats("serve")])
def site(request, settings, tmp_path_factory):
    """Yields the service, and the folder of its source `m`."""
    media = tmp_path_factory.mktemp("media")
    folder = tmp_path_factory.mktemp("stack")
    source = {"origin": str(media), "public": True, "files": ["mp4"], "video": True, "raw": True}
    sources = {"SOURCES": json.dumps({"m": source})}
    with ExitStack() as running:
        if request.param == "serve":
            stack = ForkedServer(folder, sources)
        else:
            environment = running.enter_context(own_services(settings))
            stack = ForkedStack(folder, environment | sources, settings.issuer)
        running.enter_context(closing(stack)).start()
        yield stack, media


def picture_at(stack, url, headers=None):
    response = stack.http.get(url, headers=headers)
    assert (response.status_code, response.headers["Content-Type"]) == (200, "image/jpeg"), response.text
    return Image.open(io.BytesIO(response.content))


def test_a_video_gets_a_poster(site):
    (stack, media), content = site, video(frames=[numbered_frame(number) for number in range(20)])
    (media / "a.mp4").write_bytes(content)
    user = stack.as_user()

    image = stack.final(user, stack.upload(user, content, processing="second:0.5").json()["id"])

    assert (image["status"], image["content_type"], image["duration"]) == ("completed", "video/mp4", 2)
    assert number_in(picture_at(stack, f"/api/v1/images/{image['id']}/content", user)) == 5
    assert stack.http.get("/s/m/a.mp4").content == content
    assert number_in(picture_at(stack, "/s/m/a.mp4?w=96")) == 10
    assert number_in(picture_at(stack, "/s/m/a.mp4?video-thumbnail=1.52")) == 15


def test_a_raw_file_gets_pictures(site):
    (stack, media), content = site, dng((1280, 960))  # large enough for renditions to share one decode
    (media / "a.dng").write_bytes(content)
    user = stack.as_user()
    renditions = {"rendition": ["small=resize:40", "large=resize:80"]}

    sent = stack.http.post("/api/v1/images", headers=user, files={"image": ("a.dng", content)}, data=renditions)

    image = stack.final(user, sent.json()["id"])
    assert (image["status"], image["width"], image["duration"]) == ("completed", 1280, None)
    assert [each["result"]["height"] for each in image["renditions"].values()] == [30, 60]
    assert picture_at(stack, "/s/m/a.dng?w=40").size == (40, 30)

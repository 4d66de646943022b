"""examples/next shows pictures from a bucket through the production stack."""

import json
import shutil

import pytest

from tests.browser.conftest import started_browser
from tests.support.running.next_app import ROOT, running_next_app, see_the_pictures

pytestmark = pytest.mark.timeout(900)


@pytest.fixture
def source_url(stack, tmp_path):
    """A public source whose origin is a bucket in the stack's MinIO."""
    pictures = tmp_path / "pictures"
    pictures.mkdir()
    pictures.chmod(0o755)
    shutil.copy(ROOT / "samples/sample.jpg", pictures)
    (pictures / "sample.jpg").chmod(0o644)
    fill = (
        ". /run/secrets/client.env; mc mb --ignore-existing minio/next-site; "
        "mc cp /pictures/sample.jpg minio/next-site/photos/"
    )
    stack.compose(
        "run",
        "--rm",
        "-T",
        "--no-deps",
        "-v",
        f"{pictures}:/pictures:ro",
        "--entrypoint=sh",
        "minio-setup",
        "-ec",
        fill,
    )
    stack.environment["SOURCES"] = json.dumps({"next": {"origin": "s3://next-site/photos/", "public": True}})
    try:
        stack.up()
        yield str(stack.http.base_url.join("/s/next"))
    finally:
        del stack.environment["SOURCES"]
        stack.up()


def test_next_image_shows_pictures_from_a_bucket(source_url, tmp_path):
    with running_next_app(tmp_path, source_url) as app, started_browser() as browser:
        see_the_pictures(browser, app, source_url)

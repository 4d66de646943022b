"""URLs that imgproxy's own client builds and signs, sent to the running service."""

import io
import json
import shutil
from pathlib import Path

import pytest
from PIL import Image

from tests.support.imaging.rendering import corners, is_near
from tests.support.running.forked import ForkedStack
from tests.support.running.node import npm_install, run_in

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("imgproxy")]

DATA = Path(__file__).parents[1] / "data/dialects"
SIGN = """
import { generateImageUrl } from "@imgproxy/imgproxy-node";
console.log(generateImageUrl({ endpoint: "http://localhost/", key: "6b6579", salt: "73616c74", \
...JSON.parse(process.argv[2]) }));
"""


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    folder = tmp_path_factory.mktemp("imgproxy")
    pictures = tmp_path_factory.mktemp("pictures")
    for name in ("wide.png", "Köln 1.png"):
        shutil.copy(DATA / "wide.png", pictures / name)
    with Image.open(DATA / "wide.png") as wide:
        wide.save(pictures / "photo.webp")
    environment = {
        "SOURCES": json.dumps({"photos": {"origin": str(pictures)}}),
        "IMGPROXY_KEY": "6f6c64,6b6579",
        "IMGPROXY_SALT": "6f6c64,73616c74",
        "IMGPROXY_PRESETS": "thumb=rs:fill:40:40",
        "IMGPROXY_AUTO_WEBP": "true",
    }
    stack = ForkedStack(folder, environment, None)
    try:
        stack.start()
        yield stack
    finally:
        stack.close()


@pytest.fixture(scope="module")
def signed(tmp_path_factory):
    folder = tmp_path_factory.mktemp("client")
    npm_install(folder, "@imgproxy/imgproxy-node@1.1.0")
    (folder / "sign.js").write_text(SIGN)

    def path(name="wide.png", display="base64", **options):
        request = {"url": {"value": f"local:///{name}", "displayAs": display}, "options": options}
        return run_in(folder, "node", "sign.js", json.dumps(request)).strip().replace("http://localhost/", "/imgproxy/")

    return path


def shown(response):
    assert response.status_code == 200, response.text
    return Image.open(io.BytesIO(response.content))


@pytest.mark.parametrize("display", ["base64", "plain"])
def test_a_signed_url_shows_what_imgproxy_shows(service, signed, display):
    options = {
        "resize": {"resizing_type": "fill", "width": 250, "height": 60},
        "gravity": {"type": "so"},
        "rotate": 270,
    }

    picture = shown(service.http.get(signed("wide.png", display, **options)))

    assert (picture.format, picture.size) == ("PNG", (200, 60))
    assert is_near(corners(picture.convert("RGB")), [(38, 64, 128), (38, 192, 128), (12, 64, 128), (12, 192, 128)])


def test_a_preset_with_a_canvas_is_saved_under_its_name(service, signed):
    options = {"preset": ["thumb"], "padding": 5, "background": "0000ff", "format": "jpg", "return_attachment": True}

    response = service.http.get(signed("Köln 1.png", filename={"name": "cat"}, expires=4102444800, **options))

    assert (shown(response).format, shown(response).size) == ("JPEG", (50, 50))
    assert response.headers["Content-Disposition"].startswith('attachment; filename="cat.jpg"')


@pytest.mark.parametrize(("accept", "kind"), [("image/avif,image/webp,*/*", "WEBP"), ("*/*", "JPEG")])
def test_the_format_follows_the_client(service, signed, accept, kind):
    assert shown(service.http.get(signed("photo.webp", width=50), headers={"Accept": accept})).format == kind


def test_refusals(service, signed):
    assert service.http.get(signed(width=50).replace("w:50", "w:51")).status_code == 403
    assert service.http.get("/imgproxy/insecure/w:50/plain/local:///wide.png").status_code == 403
    assert service.http.get(signed(expires=1)).status_code == 410
    assert service.http.get(signed("missing.png")).status_code == 404
    assert service.http.get(signed(watermark={"opacity": 0.5})).status_code == 422

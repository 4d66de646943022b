"""A page of another origin uploads straight to the API.

The service has no CORS_ORIGINS.
"""

import time

import cloudinary.utils
import pytest

from tests.browser.conftest import started_browser
from tests.support.cloudinary.servers import ACCOUNT, RED

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("cloudinary")]

# The file comes first. The header is one that Cloudinary's examples send, and it makes the browser ask for permission.
POST = """async ([url, fields]) => {
    const body = new FormData(document.forms[0])
    for (const [name, value] of Object.entries(fields)) body.append(name, value)
    const headers = fields.signature ? {} : { "X-Requested-With": "XMLHttpRequest" }
    const response = await fetch(url, { method: "POST", body, headers })
    return [response.status, await response.json()]
}"""
SHOW = """async (url) => {
    const picture = document.images[0]
    picture.src = url
    await picture.decode()
    const canvas = new OffscreenCanvas(1, 1).getContext("2d")
    canvas.drawImage(picture, 0, 0)
    return [picture.naturalWidth, ...canvas.getImageData(0, 0, 1, 1).data.slice(0, 3)]
}"""


@pytest.fixture
def visitor(server, site, red, tmp_path):
    """Has chosen a picture on the site's page."""
    (tmp_path / "index.html").write_text('<!doctype html><form><input type="file" name="file"></form><img crossorigin>')
    with started_browser() as browser:
        page = browser.new_page()
        # Only other hosts are intercepted.
        page.route(lambda url: not url.startswith((f"{site}/", f"{server.url}/")), lambda route: route.abort())
        page.goto(site)
        page.set_input_files("input", red)
        yield page


def test_unsigned_and_signed_uploads(visitor, server, folder):
    url = f"{server.url}/cloudinary/v1_1/demo/image/upload"
    signed = {"timestamp": int(time.time()), "public_id": folder}
    signed |= {
        "signature": cloudinary.utils.api_sign_request(signed, ACCOUNT["api_secret"]),
        "api_key": ACCOUNT["api_key"],
    }

    for fields, prefix in (({"upload_preset": "visitors"}, "visitors/"), (signed, folder)):
        status, result = visitor.evaluate(POST, [url, fields])

        assert status == 200, result
        assert result["public_id"].startswith(prefix)
        assert visitor.evaluate(SHOW, result["secure_url"]) == [120, *RED]

    status, result = visitor.evaluate(POST, [url, signed | {"public_id": "another"}])
    assert (status, result["error"]["message"][:17]) == (401, "Invalid Signature")

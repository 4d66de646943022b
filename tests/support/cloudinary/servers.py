"""The service with sources that speak Cloudinary's API, and what their URLs show."""

import io
import json
from contextlib import closing, contextmanager

from PIL import Image

from tests.support.files.pictures import png

ACCOUNT = {"cloud_name": "demo", "api_key": "123456789012345", "api_secret": "Kq3-vN8xw_Lr5TzB0mYc7HdJ2sA"}
# Of a source that isn't public.
VAULT = {"cloud_name": "vault", "api_key": "543210987654321", "api_secret": "Zp6_eW1uG9-oXk4RbC8nVt3MfQy"}
MAX_BYTES = 6 * 2**20
RED = (220, 30, 30)
BLUE = (30, 30, 220)


def _account_url(account):
    return "cloudinary://{api_key}:{api_secret}@{cloud_name}".format(**account)


SOURCES = {
    "shop": {
        "owner": "shop",
        "public": True,
        "cloudinary_url": _account_url(ACCOUNT),
        "upload_presets": {"visitors": {"folder": "visitors"}},
    },
    "vault": {"owner": "vault", "cloudinary_url": _account_url(VAULT)},
}
SETTINGS = {
    "SOURCES": json.dumps(SOURCES),
    "IMPORT_HOSTS": "127.0.0.1",
    "MAX_UPLOAD_BYTES": str(MAX_BYTES),
    "MAX_FILE_BYTES": str(MAX_BYTES),
}


@contextmanager
def started(stack):
    with closing(stack):
        stack.environment |= SETTINGS | {"PUBLIC_URL": stack.url}
        stack.start()
        yield stack


def variable(stack):
    """The application's CLOUDINARY_URL."""
    host = f"localhost:{stack.port}/cloudinary"
    return f"{_account_url(ACCOUNT)}?upload_prefix=http://{host}&secure=true&secure_distribution={host}&secure_cname={host}&cname={host}"


def get(stack, url):
    """Requests one of the service's URLs.

    Those that an SDK builds are https, so this stands in for the proxy that ends TLS.
    """
    url = url.replace("https://", "http://", 1)
    assert url.startswith(f"{stack.url}/cloudinary/")
    return stack.http.get(url)


def plain(colour, size=(120, 80)):
    return png(Image.new("RGB", size, colour))


def shown(stack, url):
    """The format, the size and the colour of the picture at the URL.

    A lossy format's RED and BLUE count as exact.
    """
    response = get(stack, url)
    assert response.status_code == 200, response.text
    picture = Image.open(io.BytesIO(response.content))
    pixel = picture.convert("RGB").getpixel((picture.width // 2, picture.height // 2))
    near = [
        colour for colour in (RED, BLUE) if all(abs(one - other) < 8 for one, other in zip(pixel, colour, strict=True))
    ]
    return picture.format, picture.size, near[0] if near else pixel

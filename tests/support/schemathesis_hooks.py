"""Gives schemathesis real pictures, and keeps the addresses that it makes up from the service.

The service would call them.
"""

import io
from pathlib import Path

import schemathesis
from hypothesis import strategies as st
from PIL import Image

from tests.support.files.pictures import photo, stored


def _saved(picture: Image.Image, kind: str) -> bytes:
    buffer = io.BytesIO()
    picture.save(buffer, kind)
    return buffer.getvalue()


for _kind in ("JPEG", "PNG", "WEBP", "GIF", "TIFF", "BMP", "AVIF"):
    schemathesis.openapi.media_type(
        f"image/{_kind.lower()}", st.sampled_from([_saved(photo(*size), _kind) for size in ((1, 1), (17, 9), (64, 48))])
    )
schemathesis.openapi.media_type("image/heic", st.just(stored("quarters.heic")))
schemathesis.openapi.media_type("image/jxl", st.just((Path(__file__).parents[1] / "data/cjxl-turned.jxl").read_bytes()))
schemathesis.openapi.media_type("image/x-icon", st.just(_saved(photo(16, 16), "ICO")))
schemathesis.openapi.media_type("image/svg+xml", st.just(b'<svg viewBox="0 0 17 9"><circle r="9"/></svg>'))


@schemathesis.hook
def before_call(context, case, kwargs):
    """An address in a body leads back to the service under test.

    Text without a scheme is no address, and stays.
    """
    url = case.body.get("url") if isinstance(case.body, dict) else None
    if isinstance(url, str) and "://" in url:
        case.body["url"] = f"{case.operation.schema.get_base_url().rstrip('/')}/hook"

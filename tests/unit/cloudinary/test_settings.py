"""How a source names its cloud and its upload presets."""

import pytest

from common.domain.sources.cloudinary import UploadPreset
from tests.support.settings import (
    empty_folder,  # noqa: F401 - a fixture
    refusal,
    source,
    warned,  # noqa: F401 - a fixture
)

URL = "cloudinary://123:hunter2@demo"


@pytest.mark.parametrize(
    "url",
    [
        *(URL, f" '{URL}' ", f"CLOUDINARY_URL={URL}", f"{URL}?upload_prefix=http://localhost/a@b", f"{URL}/"),
        *(f"CLOUDINARY_URL='{URL}?secure=true&cname=a/b'", f'export CLOUDINARY_URL="{URL}"', f'"CLOUDINARY_URL={URL}"'),
    ],
)
def test_url_may_be_pasted_as_the_application_has_it(url):
    found = source(cloudinary_url=url)
    assert (found.cloud.name, found.cloud.api_key, found.cloud.api_secret) == ("demo", "123", "hunter2")
    assert "hunter2" not in repr(found)


def test_presets():
    presets = {
        "a": None,
        "b": {"Folder": "/x/y/", "max-bytes": "2MB", "uploads_per_minute": "5"},
        "c": {"unsigned": False},
    }
    assert list(source(cloudinary_url=URL, upload_presets=presets).cloud.presets.values()) == [
        UploadPreset(name="a", folder="a", max_bytes=1 << 30, uploads_per_minute=60),
        UploadPreset(name="b", folder="x/y", max_bytes=2 << 20, uploads_per_minute=5),
        UploadPreset(name="c", folder="", unsigned=False),
    ]
    assert list(source(cloudinary_url=URL, upload_presets="a, b").cloud.presets) == ["a", "b"]


@pytest.mark.parametrize(
    ("fields", "says"),
    [
        ({"cloudinary_url": "cloudinary://hunter2@demo"}, "cloudinary_url: must be cloudinary://API_KEY"),
        ({"cloudinary_url": "cloudinary://<your_api_key>:<your_api_secret>@demo"}, "with the values"),
        *(
            ({"cloudinary_url": f"cloudinary://1:{mask}@demo"}, "is masked")
            for mask in ("*" * 27, "ab****yz", "•" * 10, "%2A" * 9)
        ),
        ({"cloudinary_url": "cloudinary://1:hunter2@v1_1"}, "can't be v1_1"),
        ({"cloudinary_url": URL, "origin": "http://127.0.0.1:9/"}, "image-processor import"),
        ({"upload_presets": ["a"]}, "only for a source with cloudinary_url"),
        ({"cloudinary_url": URL, "upload_presets": ["a/b"]}, "a name may have"),
        (
            {"cloudinary_url": URL, "upload_presets": {"a": {"folder": "/"}}},
            "a: folder: unsigned uploads need a folder",
        ),
        (
            {"cloudinary_url": URL, "upload_presets": {"a": {"folder": "../x"}}},
            "a: folder: must be the name of a folder",
        ),
        (
            {"cloudinary_url": URL, "upload_presets": {"a": {"moderation": "manual"}}},
            "the fields of a preset are folder",
        ),
    ],
)
def test_wrong_fields(fields, says):
    assert says in refusal(sources={"shop": fields})


def test_cloud_and_host_have_one_use():
    assert "the same cloud" in refusal(sources={name: {"cloudinary_url": URL} for name in "ab"})
    assert "already serves" in refusal(cloudinary_host="img.example.com", thumbor_host="img.example.com")


def test_short_secret_gets_a_warning(warned):  # noqa: F811 - the fixture
    source(cloudinary_url="cloudinary://KEY:SECRET@acme")
    assert "shop: cloudinary_url: its secret is so short" in str(warned)

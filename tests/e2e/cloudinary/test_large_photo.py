"""The URL of an uploaded photo shows it, also if its full size can't be decoded."""

import io

import pytest
from PIL import Image

from tests.support.cloudinary.servers import get
from tests.support.files.long_animations import recording
from tests.support.polling import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("cloudinary")]


@pytest.fixture(scope="module")
def photo():
    file = io.BytesIO()
    Image.new("L", (12_000, 9000), "white").save(file, "JPEG")
    return file.getvalue()


def test_its_secure_url_shows_it_as_large_as_it_can_be_decoded(python_sdk, server, folder, photo):
    result = python_sdk("uploader.upload", io.BytesIO(photo), public_id=folder)

    wait_until(lambda: get(server, result["secure_url"]).status_code != 503, "the picture", 120)

    response = get(server, result["secure_url"])
    assert response.status_code == 200, response.text
    assert Image.open(io.BytesIO(response.content)).size == (6000, 4500)


@pytest.mark.parametrize("options", [{"angle": 90}, {"crop": "crop", "width": 400, "height": 300}])
def test_a_transformation_does_not_store_it_with_less_detail_than_it_asks_for(python_sdk, folder, photo, options):
    with pytest.raises(Exception, match="read at a reduced size"):
        python_sdk("uploader.upload", io.BytesIO(photo), public_id=folder, **options)


def test_a_picture_whose_own_url_cannot_work_is_refused(python_sdk, folder):
    with pytest.raises(Exception, match="The result would have 1000 frames"):
        python_sdk("uploader.upload", io.BytesIO(recording((7680, 4320), 1000)), public_id=folder)

"""The URL of an uploaded animation shows it, also if its full size is beyond the limits."""

import io

import pytest

from tests.support.cloudinary.servers import get
from tests.support.files.long_animations import recording, size_and_duration
from tests.support.polling import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("cloudinary")]


def test_its_secure_url_plays_for_the_whole_duration(python_sdk, server, folder):
    result = python_sdk("uploader.upload", io.BytesIO(recording((1200, 600), 400)), public_id=folder)

    wait_until(lambda: get(server, result["secure_url"]).status_code != 503, "the picture", 120)

    response = get(server, result["secure_url"])
    assert response.status_code == 200, response.text
    assert size_and_duration(response.content) == ((1000, 500), 16_000)

"""Tickets and direct uploads on the production stack: through nginx, and with the programs' own rights in MinIO."""

import pytest

from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until

pytestmark = pytest.mark.timeout(900)


def test_a_direct_upload_goes_through_nginx_to_minio(stack):
    user = stack.as_user()
    picture = photo_jpeg(1600, 1200)
    upload = stack.http.post(UPLOADS, headers=user, json=announcement(picture)).raise_for_status().json()

    refused = stack.http.request(**upload["upload"], content=picture[::-1])
    assert (refused.status_code, "<Error>" in refused.text) == (400, True), refused.text
    stack.http.request(**upload["upload"], content=picture).raise_for_status()
    image = stack.http.post(upload["links"]["complete"], headers=user).raise_for_status().json()

    assert [each["status"] for each in stack.wait_for(user, [image["id"]])] == ["completed"]
    assert stack.http.get(image["links"]["original"], headers=user).content == picture


def test_an_upload_by_ticket_gives_a_picture_and_the_ticket_is_in_no_log(stack):
    url = stack.http.post("/api/v1/tickets", headers=stack.as_user(), json={}).raise_for_status().json()["url"]

    response = stack.http.post(
        url, files={"file": photo_jpeg(64, 48)}, headers={"Prefer": "wait=30"}
    ).raise_for_status()

    assert stack.http.get(response.json()["result"]["url"]).headers["Content-Type"] == "image/jpeg"
    wait_until(lambda: response.headers["X-Request-ID"] in stack.compose("logs", "nginx"), "nginx to log the upload")
    assert url.rpartition("/")[2] not in stack.compose("logs")

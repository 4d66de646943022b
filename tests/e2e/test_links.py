"""Links on the running service: a page shows an upload in a size that nobody has asked for before."""

import io
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import httpx
from PIL import Image

from tests.e2e.conftest import also_through_nginx
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.stack import Stack


@also_through_nginx
def test_a_crowd_sees_a_picture_in_a_new_size_until_it_is_deleted(stack: Stack) -> None:
    # given an upload, and a link to a size of it that isn't there yet
    user = stack.as_user()
    image = stack.final(user, stack.upload(user, photo_jpeg(640, 480)).json()["id"])
    assert stack.http.get(urlsplit(image["result"]["url"]).path).headers["ETag"] == f'"{image["result"]["sha256"]}"'
    requested = {"processing": "resize:320|format:auto"}
    path = urlsplit(
        stack.http.post(f"/api/v1/images/{image['id']}/links", headers=user, json=requested).json()["url"]
    ).path

    # when many browsers ask at once
    def ask(_: int) -> httpx.Response:
        return stack.http.get(path, headers={"Accept": "image/webp,*/*"})

    with ThreadPoolExecutor(30) as browsers:
        responses = list(browsers.map(ask, range(30)))

    # then all see the same picture
    assert {(response.status_code, response.content) for response in responses} == {(200, responses[0].content)}
    with Image.open(io.BytesIO(responses[0].content)) as picture:
        assert (picture.format, picture.size) == ("WEBP", (320, 240))

    # and nobody sees it any more when it is gone
    stack.http.delete(f"/api/v1/images/{image['id']}", headers=user).raise_for_status()
    wait_until(lambda: ask(0).status_code == 404, "the link to end", 2)

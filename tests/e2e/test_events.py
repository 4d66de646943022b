"""The running service tells an application what becomes of its images, on a stream."""

import json

from tests.e2e.conftest import also_through_nginx
from tests.support.files.pictures import photo_jpeg
from tests.support.running.stack import Stack


@also_through_nginx
def test_a_stream_tells_what_becomes_of_an_image(stack: Stack) -> None:
    user = stack.as_user()
    with stack.http.stream("GET", "/api/v1/events", headers=user, timeout=30) as stream:
        # The stream also tells of the user's other images, such as those that earlier tests have left waiting.
        stack.final(user, stack.upload(user, photo_jpeg(64, 48)).json()["id"])
        image = stack.final(user, stack.upload(user, photo_jpeg(64, 48)).json()["id"])
        stack.http.delete(f"/api/v1/images/{image['id']}", headers=user).raise_for_status()
        told = (json.loads(line.removeprefix("data: ")) for line in stream.iter_lines() if line.startswith("data: "))
        own = (event for event in told if event["data"].get("id") == image["id"])
        completed = next(own)
        deleted = next(own)

    assert (completed["type"], deleted["type"]) == ("image.completed", "image.deleted")

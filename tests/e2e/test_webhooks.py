"""The running service tells a receiver that an upload is done."""

from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.stack import Stack
from tests.support.servers.receivers import receiving


def test_a_receiver_is_told_what_becomes_of_an_image(stack: Stack) -> None:
    user = stack.as_user()
    with receiving() as (url, received):
        hook = stack.http.post("/api/v1/webhooks", headers=user, json={"url": url}).raise_for_status().json()
        path = f"/api/v1/webhooks/{hook['id']}"
        stack.http.post(f"{path}/test", headers=user).raise_for_status()
        # The webhook is also told of the user's other images, such as those that earlier tests have left waiting.
        stack.final(user, stack.upload(user, photo_jpeg(64, 48)).json()["id"])
        image = stack.final(user, stack.upload(user, photo_jpeg(64, 48)).json()["id"])
        stack.http.delete(f"/api/v1/images/{image['id']}", headers=user).raise_for_status()

        def told() -> list[str]:
            events = [message.verified(hook["secret"]) for message in received]
            return sorted(
                event["type"] for event in events if event["type"] == "test" or event["data"].get("id") == image["id"]
            )

        wait_until(lambda: len(told()) >= 3, "all events", 20)
        stack.http.delete(path, headers=user).raise_for_status()

    assert told() == ["image.completed", "image.deleted", "test"]

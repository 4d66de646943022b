"""One caller's slow pictures leave a render process to the others."""

import pytest

from common.domain.processings.cost import step_milliseconds
from common.domain.steps import Blur
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.stack import Stack

pytestmark = pytest.mark.slow

SMALL = photo_jpeg(64, 48)
# Takes 10 to 20 seconds, with either Pillow.
SLOW = "resize:6000x6000:stretch" + "|blur:100" * (270 // step_milliseconds(Blur.cost))


@pytest.fixture(autouse=True)
def _one_process(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKER_PROCESSES", "1")


def test_an_upload_and_a_new_size_do_not_wait_for_them(own_stack: Stack) -> None:
    # given
    stack = own_stack
    user = own_stack.as_user()
    other = own_stack.as_user("other")

    def slow_statuses() -> set[str]:
        return {each["status"] for each in stack.http.get("/api/v1/images", headers=user).json()["items"]}

    for _ in range(8):
        assert stack.upload(user, SMALL, processing=SLOW, priority="high").status_code == 202
    wait_until(lambda: "processing" in slow_statuses(), "a slow picture to begin", 60)
    # when
    image = stack.final(other, stack.upload(other, SMALL).json()["id"])
    link = stack.http.post(f"/api/v1/images/{image['id']}/links", headers=other, json={"processing": "resize:20"})
    # then
    assert image["status"] == "completed"
    assert stack.http.get(link.json()["url"]).status_code == 200
    assert slow_statuses() == {"processing", "queued"}

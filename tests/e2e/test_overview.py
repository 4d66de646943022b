"""The overview shows real workers and their work."""

from pathlib import Path

from tests.support.polling import wait_until

PICTURE = Path(__file__).parents[2] / "samples/logo.png"


def test_the_overview_shows_the_workers_and_counts_a_job(stack):
    user = stack.as_user()
    stack.final(user, stack.upload(user, PICTURE.read_bytes(), "logo.png").json()["id"])

    def is_shown():
        overview = stack.http.get("/api/v1/overview", headers=stack.as_user("admin-user")).raise_for_status().json()
        return overview["workers"] and any(minute["completed"] for minute in overview["minutes"])

    wait_until(is_shown, "a worker's report", 60)

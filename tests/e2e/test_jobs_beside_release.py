"""One version pauses, passes on or cancels a job, and the other takes it up.

The versions are the last release and today's.
"""

import asyncio
from contextlib import ExitStack, closing
from unittest.mock import patch
from uuid import uuid4

import pytest

from tests.e2e.conftest import migrate, own_services
from tests.support.polling import wait_until
from tests.support.released import LAST_RELEASE
from tests.support.released.beside import PHOTO, program_of, within_major_version
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Stack
from tests.support.servers.databases import execute

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900), within_major_version]

LENGTHEN_PAUSES = "UPDATE renditions SET due_at = now() + interval '1 hour', state = 'delayed', turn = NULL "
LENGTHEN_PAUSES += "WHERE state IN ('queued', 'offered', 'delayed')"
# Only one worker runs at a time, so their order is certain. The other one must still count as live.
REVIVE_WORKERS = "UPDATE worker_reports SET has_stopped = false, seen_at = now() + interval '1 hour'"
WITHOUT_FONT = "text:\U0010fffd"


def test_each_version_takes_up_the_others_jobs(settings, tmp_path):
    program = program_of(LAST_RELEASE, tmp_path / "code")
    (tmp_path / "fonts").mkdir()
    (tmp_path / "fonts" / "other.ttf").write_text("Makes a worker of another kind.")
    with ExitStack() as cleanup:
        environment = cleanup.enter_context(own_services(settings, is_migrated=False))
        environment |= {"S3_PREFIX": f"beside-{uuid4().hex}"}
        other_fonts = environment | {"FONTS_DIR": str(tmp_path / "fonts")}
        old = cleanup.enter_context(closing(Stack(tmp_path / "code", other_fonts, settings.issuer, program)))
        today = cleanup.enter_context(closing(ForkedStack(tmp_path, environment, settings.issuer)))
        migrate(environment)
        old.start_gateway()
        today.start_gateway()

        for first, second in ((old, today), (today, old)):
            sql(today, "DELETE FROM worker_reports")
            check_outage(today, first, second)
            check_passing_on_and_undo(today, first, second)


def check_outage(today, first, second):
    with patch.dict(first.environment, MINIO_SECRET_KEY="an old password"):
        paused = pause(today, first, "resize:20", "outage")
    sql(today, LENGTHEN_PAUSES)
    sql(today, "DELETE FROM chores")

    worker = second.start_worker()
    assert today.final(today.as_user(), paused, 120)["status"] == "completed"
    worker.stop()


def check_passing_on_and_undo(today, first, second):
    sql(today, REVIVE_WORKERS)
    text = pause(today, first, WITHOUT_FONT, "passed-on")
    sql(today, REVIVE_WORKERS)
    cancelled = first.upload(first.as_user(), PHOTO, tag="batch").json()["id"]
    admin = first.as_user("admin-user")
    owner = first.account()
    response = first.http.post("/api/v1/cancellations", headers=admin, json={"owner": owner, "tag": "batch"}).json()
    assert second.final(second.as_user(), cancelled)["error"]["code"] == "cancelled"
    assert (
        second.http.post("/api/v1/retries", headers=admin, json={"failed_since": response["started_at"]}).json()["jobs"]
        == 0
    )
    undo = {"owner": owner, "code": "cancelled", "failed_since": response["started_at"]}
    assert second.http.post("/api/v1/retries", headers=admin, json=undo).json()["jobs"] == 1

    worker = second.start_worker()
    assert second.final(second.as_user(), cancelled, 120)["status"] == "completed"
    # It would pass the job back unless it knew who has tried.
    assert first.final(first.as_user(), text, 120)["error"]["code"] == "missing-font"
    worker.stop()


def pause(today, version, processing, code):
    """Runs a worker of the version until today's gateway shows this delay for a new image.

    Returns the image's id.
    """
    image_id = today.upload(today.as_user(), PHOTO, processing=processing).raise_for_status().json()["id"]

    def is_paused():
        image = today.http.get(f"/api/v1/images/{image_id}", headers=today.as_user()).json()
        assert image["status"] not in ("completed", "failed"), image
        return image["delay"] and image["delay"]["code"] == code

    worker = version.start_worker()
    wait_until(is_paused, f"the delay {code}", 120)
    worker.stop()
    return image_id


def sql(stack, statement):
    asyncio.run(execute(stack.environment["POSTGRES_URL"], statement))

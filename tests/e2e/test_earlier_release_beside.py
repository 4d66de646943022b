"""A worker and a gateway of 0.12.0, which knows neither SVG, ICO nor the trash, run beside today's programs."""

from contextlib import closing
from io import BytesIO
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
from PIL import Image

from tests.e2e.conftest import migrate, own_services
from tests.e2e.test_migration_under_traffic import PHOTO, RELEASES, program_of
from tests.support.polling import wait_until
from tests.support.stack import Process, Stack

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

LOGO = b'<svg xmlns="http://www.w3.org/2000/svg" width="40" height="20"><rect width="40" height="20"/></svg>'


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return program_of(RELEASES["0.12.0"][0], tmp_path_factory.mktemp("earlier") / "release")


def upload_all(stack, user):
    """Returns the processing of each image that needs today's worker, by the image's id."""
    Image.new("RGBA", (16, 16), "red").save(icon := BytesIO(), "ICO")

    def upload(content, **form):
        return stack.upload(user, content, **form).raise_for_status().json()["id"]

    marks = [upload(content, processing="none") for content in (LOGO, icon.getvalue())]
    upload(PHOTO, processing="none", key="logo")
    asked = [(LOGO, "format:svg"), (LOGO, "resize:32"), (icon.getvalue(), "resize:32")]
    asked += [(PHOTO, f"watermark:{mark}") for mark in marks]
    images = {upload(content, processing=processing): processing for content, processing in asked}
    return images | {upload(LOGO, processing="none", key="logo", replace="true"): "none"}


def test_no_job_is_lost_and_no_svg_is_shown_without_the_policy(program, settings, tmp_path):
    (tmp_path / "release").mkdir()
    with (
        own_services(settings) as services,
        closing(Stack(tmp_path, services, settings.issuer)) as today,
        closing(Stack(tmp_path / "release", services, settings.issuer, program)) as earlier,
    ):
        migrate(services)
        worker = earlier.start_worker()
        today.start_gateway()
        user = today.as_user()
        images = upload_all(today, user)

        def have_been_tried():
            lines = worker.log.read_text().splitlines()
            ends = [line for line in lines if "error in the program" in line or "corrupt-image" in line]
            return all(any(image_id in line for line in ends) for image_id in images)

        wait_until(have_been_tried, "the earlier worker to try each job", 90)
        for image_id, processing in images.items():
            image = today.http.get(f"/api/v1/images/{image_id}", headers=user).json()
            assert (image["error"], image["processing"]) == (None, processing)
        worker.stop()
        today.start_worker()
        earlier.start_gateway()

        done = [today.final(user, image_id, 120) for image_id in images]
        assert [(each["status"], each["processing"]) for each in done] == [("completed", each) for each in images.values()]
        assert done[-1]["key"] == "logo"
        assert today.http.get(urlsplit(done[0]["result"]["url"]).path).headers["Content-Type"] == "image/svg+xml"
        for name in ("original", "content"):
            path = done[0]["links"][name]
            assert today.http.get(path, headers=user).headers["Content-Type"] == "image/svg+xml"
            assert earlier.http.get(path, headers=user).headers["Content-Type"].startswith("application/octet-stream")


def test_a_trashed_image_outlasts_the_earlier_release(program, settings, tmp_path):
    (tmp_path / "release").mkdir()
    # The sweep must not see the objects of other tests.
    folder = {"S3_PREFIX": f"trash-{uuid4().hex}"}
    with (
        own_services(settings) as services,
        closing(Stack(tmp_path, services | folder, settings.issuer)) as today,
        closing(Stack(tmp_path / "release", services | folder, settings.issuer, program)) as earlier,
    ):
        migrate(services)
        today.start_gateway()
        user = today.as_user()
        image = today.upload(user, PHOTO, processing="resize:32", key="a.jpg", tag="red").raise_for_status().json()
        address = image["links"]["self"]
        today.http.patch(address, headers=user, json={"trashed": True}).raise_for_status()

        # The earlier programs start, finish the image, and write its entry in the cache.
        earlier.start_gateway()
        worker = earlier.start_worker()
        link = urlsplit(earlier.final(user, image["id"], 120)["result"]["url"]).path
        earlier.http.patch(address, headers=user, json={"tags": ["blue"]}).raise_for_status()
        assert today.http.get(address, headers=user).json()["trashed_key"] == "a.jpg"
        assert earlier.http.get(address, headers=user).json()["key"] is None
        assert today.http.get(link).status_code == 404
        worker.stop()
        sweep = Process(["sweep", "--grace", "0"], services | folder, tmp_path / "sweep.log", program)
        assert sweep.wait(120) == 0

        restored = today.http.patch(address, headers=user, json={"trashed": False}).json()
        assert (restored["key"], restored["tags"], restored["status"]) == ("a.jpg", ["blue"], "completed")
        assert today.http.get(link).status_code == 200
        assert today.http.get(image["links"]["original"], headers=user).content == PHOTO
        today.http.delete(address, headers=user).raise_for_status()

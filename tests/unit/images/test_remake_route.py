"""PUT of a rendition with `remake`, and waiting for its end."""

import pytest

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused
from tests.support.api.gateway import slug
from tests.support.api.remaking_gateway import served_library, with_worker

WAIT = {"Prefer": "wait=20", "Accept": "application/json"}


@pytest.fixture
async def shelf(tmp_path):
    async with served_library(tmp_path) as shelf:
        yield shelf


def put(shelf, name="default", headers=None, **body):
    return shelf.http.put(f"{shelf.path}/renditions/{name}", json=body, headers=headers)


async def test_old_picture_is_sent_until_the_remake_ends(shelf):
    path = f"{shelf.path}/renditions/default"
    (old,) = shelf.results().values()
    shelf.renderer.edition = b" mended"

    asked = await put(shelf, remake=True)

    assert (asked.status_code, asked.json()["status"], asked.json()["remaking"]) == (202, "completed", True)
    assert (await with_worker(shelf, shelf.http.get(path, headers=WAIT | {"Accept": "image/*"}))).content == old
    assert (await with_worker(shelf, shelf.http.get(path, headers=WAIT))).json()["remaking"] is False
    assert b"mended" in (await shelf.http.get(path)).content


async def test_wait_follows_the_name_to_another_rendition(shelf):
    await put(shelf, "a", processing="flip")
    await put(shelf, "b", processing="mirror")
    await shelf.work()

    response = await with_worker(shelf, put(shelf, "a", WAIT, processing="mirror", remake=True))

    assert (response.status_code, response.json()["processing"], response.json()["remaking"]) == (202, "mirror", False)


@pytest.mark.slow
async def test_failure_is_reported_and_the_picture_stays(shelf):
    shelf.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged.")

    assert slug(await with_worker(shelf, put(shelf, headers=WAIT, remake=True))) == (409, "processing-failed")

    state = (await shelf.http.get(f"{shelf.path}/renditions/default", headers=WAIT)).json()
    assert (state["status"], state["error"], state["remake_error"]["code"]) == ("completed", None, "corrupt-image")


async def test_only_a_remake_of_a_known_name_needs_no_steps(shelf):
    assert slug(await put(shelf)) == (422, "validation")
    assert slug(await put(shelf, "new", remake=True)) == (404, "not-found")

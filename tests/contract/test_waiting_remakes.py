"""A remake that waits for another rendition with the same steps goes on as soon as that one ends."""

from unittest.mock import patch

import pytest

from common.domain.accounts.principal import COMMAND
from common.domain.images.rendition import DelayCode, FailureCode
from common.domain.jobs.job import RetryPolicy
from common.domain.jobs.job_selection import JobSelection
from common.domain.jobs.report import Tally
from common.errors import PictureRefused
from gateway.images.delete_image import delete_rendition
from gateway.jobs.cancel_jobs import cancel_page
from tests.support.rows.image_stores import HOUR
from tests.support.worlds.shelf import A, C, Shelf
from tests.support.worlds.world import DISPATCH, RENDITIONS
from worker.jobs.dispatch_due import dispatch_due

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
LONG_PAUSES = RetryPolicy(first_delay=HOUR, longest_delay=HOUR)


@pytest.fixture
def shelf(images, tmp_path, monkeypatch):
    monkeypatch.setattr("random.random", lambda: 1)
    return Shelf(tmp_path, images)


async def waiting_remake(shelf, name="twin"):
    """Returns an image whose first rendition is to get the steps of a delayed one, and that one."""
    image = await shelf.stored()
    await shelf.add(image, name, C)
    [twin] = [job for job in await shelf.images.all_jobs([image.id]) if job.task.processing == C]
    await shelf.images.release([await shelf.images.claim(twin.id, HOUR)], HOUR)
    await shelf.remake(image, A, C)
    return image, twin


async def pause_of(shelf, image):
    rendition = (await shelf.images.job(image.id)).rendition
    assert rendition.delay.code is DelayCode.OTHER_RENDITION
    return rendition.delay.until - rendition.updated_at


async def steps_after_due_work(shelf, image):
    await dispatch_due(shelf.ports, Tally(), DISPATCH)
    await shelf.work(LONG_PAUSES)
    return (await shelf.steps(image))[A]


async def complete(shelf, twin):
    await shelf.images.end_pauses(twin.id)
    await shelf.process(twin)


async def fail(shelf, twin):
    shelf.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "Cut.")
    await complete(shelf, twin)
    shelf.renderer.error = None


async def cancel(shelf, twin):
    await cancel_page(shelf.ports, JobSelection(state="cancellable"), None, actor=COMMAND)


async def delete(shelf, twin):
    await delete_rendition(shelf.ports, twin.image_id, "twin", RENDITIONS)


async def give_other_steps(shelf, twin):
    await shelf.remake(await shelf.images.get(twin.image_id), "twin", "flip")


@pytest.mark.parametrize(
    ("name", "end"), [*(("twin", end) for end in (complete, fail, cancel, delete, give_other_steps)), (None, complete)]
)
async def test_remake_ends_when_the_other_rendition_does(shelf, name, end):
    image, twin = await waiting_remake(shelf, name)
    await shelf.work(LONG_PAUSES)
    assert await steps_after_due_work(shelf, image) == A

    await end(shelf, twin)

    assert await steps_after_due_work(shelf, image) == C


async def test_remake_notices_an_end_just_before_its_pause(shelf):
    image, twin = await waiting_remake(shelf)
    release = shelf.ports.jobs.release

    async def release_late(*arguments):
        await complete(shelf, twin)
        return await release(*arguments)

    with patch.object(shelf.ports.jobs, "release", release_late):
        await shelf.process(image, retry=LONG_PAUSES)

    assert await steps_after_due_work(shelf, image) == C


async def test_earlier_remakes_do_not_lengthen_the_pause(shelf):
    image, _ = await waiting_remake(shelf)
    for number in range(4):
        await shelf.remake(image, A, f"resize:{40 + number}")
        await shelf.work()
    await shelf.remake(image, A, C)

    await shelf.work(RetryPolicy(first_delay=HOUR, longest_delay=100 * HOUR))

    assert round(await pause_of(shelf, image) / HOUR) == 1

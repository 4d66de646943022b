"""Jobs that wait for the end of an outage, or for a file that a degraded cluster denies."""

from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest

from cli.pictures.renditions.plans import Update
from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy, DelayCode, FailureCode
from common.domain.jobs.report import Tally
from common.domain.processings.processing import parse
from common.ports.blob_store import Bucket
from gateway.images.add_rendition import add_rendition, further_rendition
from tests.support.rows.builders import cause
from tests.support.worlds.operated import Operated
from tests.support.worlds.world import DISPATCH, RENDITIONS, RETRY, STALE
from worker.jobs.dispatch_due import dispatch_due

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
OUTAGE = "The object store was unavailable."
MINUTE = timedelta(minutes=1)


@pytest.fixture
def world(images, tmp_path, monkeypatch):
    monkeypatch.setattr("cli.pictures.renditions.run_tasks.POLL_SECONDS", 0.01)
    world = Operated(tmp_path, images)
    world.work = partial(world.work, replace(RETRY, waits_for_files=True))
    return world


async def test_only_long_pauses_of_an_outage_are_ended(world, images):
    async def paused(pause, error=OUTAGE, code=DelayCode.OUTAGE, image=None):
        job = await images.claim((image or await world.submit()).id, STALE)
        return (await images.requeue(job.id, job.fence, pause, cause(error, code), outage=True)).id

    await world.remake(remade := await world.stored(None), "default")
    wanted = {await paused(STALE), await paused(STALE, "Any other words."), await paused(STALE, image=remade)}
    await paused(MINUTE)
    await paused(STALE, code=DelayCode.PROGRAM_ERROR)
    await images.mark_deleted(await paused(STALE), None, STALE)
    assert await images.claim(await paused(-MINUTE), STALE)
    await paused(-MINUTE)
    assert await images.take_due(10, STALE)

    assert [await images.end_outage_pauses(MINUTE, 2) for _ in range(3)] == [2, 1, 0]
    assert {job.id: (job.rendition.attempts, job.outages) for job in await images.take_due(10, STALE)} == dict.fromkeys(
        wanted, (0, 0)
    )


@pytest.mark.parametrize("thumb", ["resize:10", None])
@pytest.mark.parametrize("denied", ["original", "watermark"])
async def test_new_steps_wait_for_a_denied_file_but_the_command_does_not(world, thumb, denied):
    image = await world.stored(thumb)
    mark = await world.stored(thumb)
    update = Update("thumb", parse(f"watermark:{mark.id}"), RENDITIONS)
    key = Bucket.RAW, (image if denied == "original" else mark).raw_key
    content = world.blobs.objects.pop(key)
    failures = 1 if denied == "original" else 2

    assert [(await world.apply(update))[3] for _ in range(2)] == [failures] * 2
    world.blobs.objects[key] = content
    await world.images.make_all_due()
    await dispatch_due(world.ports, Tally(), DISPATCH)
    await world.work()

    assert await world.apply(update) == (0, 2, 0, 0)


async def test_a_command_does_not_wait_behind_another_names_denied_remake(world):
    image = await world.stored()
    await world.remake(image, "twin", "resize:10")
    await world.remake(image, "twin", "resize:30")
    del world.blobs.objects[Bucket.RAW, image.raw_key]
    await world.work()

    assert await world.apply(Update("thumb", parse("resize:20"), RENDITIONS)) == (0, 0, 0, 1)


async def test_links_and_remakes_with_the_same_steps_fail_at_once(world):
    await world.remake(image := await world.stored(None), "default")
    link = further_rendition(image, parse("resize:20"), RENDITIONS, Priority.HIGH, AskedBy.LINK)
    await add_rendition(world.ports, link, None, RENDITIONS)
    del world.blobs.objects[Bucket.RAW, image.raw_key]
    await world.work()

    jobs = await world.images.all_jobs([image.id])
    assert [(job.rendition.failure or job.rendition.remake_failure).code for job in jobs] == [
        FailureCode.SOURCE_MISSING
    ] * 2

"""An image is listed as processing while only some of its upload's renditions have ended, though none is running."""

import random
from itertools import product

import pytest
from sqlalchemy import select

from common.adapters.sql.images.tables import PARTLY_ENDED
from common.adapters.sql.jobs.job_change import change_jobs_in
from common.adapters.sql.jobs.states import failing
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import jobs_of
from tests.support.rows.builders import several
from tests.support.rows.image_stores import FAILURE, HOUR, RESULT

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)


async def uploaded(images, *processings, owner="alice"):
    return jobs_of((await images.add(several(*processings, owner=owner), HOUR)).image)


async def walked(images, limit, owner=None, status=None):
    wanted = ListFilter(owner=owner, status=status)
    found = []
    while page := await images.page(wanted, before=found[-1].id if found else None, limit=limit):
        found += page
    return found


async def change(images, job_id, action):
    """Does to the job what its state allows of the action."""
    job = await images.job(job_id)
    match action:
        case "queue":
            await images.mark_queued(job.id, job.fence, HOUR)
        case "claim":
            await images.claim(job.id, HOUR)
        case "release":
            await images.release([job])
        case "complete":
            await images.complete(job.id, job.fence, RESULT)
        case "cancel":
            await images.cancel(job.id)
        case "retry":
            await images.retry_failed(job.id)


async def test_pages_follow_random_changes(images):
    chance = random.Random(1)
    jobs = [job for owner in "aaabbb" for job in await uploaded(images, "flip", "mirror", "grayscale", owner=owner)]
    actions = ["complete", *2 * ["queue", "claim", "release", "cancel", "retry", "retry"]]
    seen = set()

    for _ in range(12):
        for job in chance.choices(jobs, k=12):
            await change(images, job.id, chance.choice(actions))
        everything = await walked(images, 10)
        for owner, status in product((None, "a"), (ImageStatus.QUEUED, ImageStatus.PROCESSING)):
            expected = [image for image in everything if image.status is status and owner in (None, image.owner)]
            assert await walked(images, 2, owner, status) == expected
        ends = {image.id: {each.status.is_final for each in image.renditions} for image in everything}
        partly_ended = set((await images.execute(select(PARTLY_ENDED.c.image_id))).scalars())
        assert partly_ended == {image_id for image_id, kinds in ends.items() if len(kinds) == 2}
        seen |= {image.status for image in everything}

    assert seen >= {ImageStatus.QUEUED, ImageStatus.PROCESSING}
    for image in everything:
        await images.mark_deleted(image.id, None, HOUR)
    assert (await images.execute(select(PARTLY_ENDED))).all() == []


async def test_a_retry_is_listed_if_the_last_rendition_ends_meanwhile(images):
    if not images.database.is_postgres:
        pytest.skip("SQLite has one writer at a time")
    first, second = await uploaded(images, "flip", "mirror")
    await images.cancel(first.id)

    async with images.database.transaction() as connection:
        await change_jobs_in(images.database, connection, failing(images.database, second.id, 0, FAILURE, HOUR, None))
        await images.retry_failed(first.id)

    assert [image.id for image in await walked(images, 2, status=ImageStatus.PROCESSING)] == [first.id]

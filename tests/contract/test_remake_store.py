"""What an edit of an image sees, and what it leaves of a job's past."""

import asyncio
from dataclasses import replace

from common.domain.images.image import Priority
from common.domain.images.rendition import Remake
from tests.contract.keyed_images import add, on_postgres, on_sql
from tests.support.rows.builders import cause
from tests.support.rows.image_stores import HOUR, PAST, RESULT
from tests.support.servers.databases import OTHERS, poll, transaction


@on_sql
async def test_a_remake_begins_without_the_errors_of_earlier_attempts(images):
    image = await add(images, "a", "flip")
    first = await images.claim(image.id, HOUR)
    await images.requeue(image.id, first.fence, PAST, cause("It went wrong."), outage=False)
    second = await images.claim(image.id, HOUR)
    await images.complete(image.id, second.fence, RESULT)
    assert (await images.job(image.id)).last_error

    remake = Remake(processing="flip", priority=Priority.NORMAL)
    await images.edit(image.id, lambda edit: edit.queue(replace(edit.first, remake=remake)))

    job = await images.job(image.id)
    assert (job.first_error, job.last_error) == (None, None)


@on_postgres
async def test_an_edit_waits_for_another_change_of_its_image_and_sees_it(images, migrated):
    url = await migrated("postgres")
    image = await add(images, "a", "flip")
    async with transaction(url) as other:
        await other.execute("UPDATE images SET filename = 'renamed.jpg' WHERE id = $1", image.id)
        editing = asyncio.create_task(images.edit(image.id, lambda _: None))
        await poll(url, f"SELECT count(*) {OTHERS} AND wait_event_type = 'Lock'", 1)
        await other.execute("COMMIT")
        assert (await editing).image.filename == "renamed.jpg"

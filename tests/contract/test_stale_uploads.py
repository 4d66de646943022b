"""A job's statement that waits while its image is changed. Only PostgreSQL lets the two overlap.

An image's version is a sum, and its ETag and its place in the cache follow from it. So no two states may share one.
"""

import asyncio
from types import SimpleNamespace

import pytest
from sqlalchemy import select, text

from common.adapters.memory import MemoryStatusCache, MemoryStatusNotifier
from common.adapters.sql.images.tables import IMAGES
from common.domain.images.change import Change
from common.domain.images.image_edit import give_name
from common.domain.images.rendition import AskedBy
from common.usecases.announce import announce
from common.usecases.retry_jobs import update_cache
from gateway.responses.reading import entity_tag
from tests.contract.keyed_images import add, end, replacing
from tests.support.rows.builders import cause, rendition_of
from tests.support.rows.image_stores import ERROR, FAILURE, HOUR, PAST, RESULT, claimed, failed
from tests.support.rows.stored_rows import lock_job

pytestmark = pytest.mark.parametrize("images", ["postgres"], indirect=True)

WAITING = text("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'")


async def relabel(images, job):
    await images.change(job.id, None, Change(labels={"tags": ("new",)}))


async def trash(images, job):
    await images.change(job.id, None, Change(trashed=True))


async def add_rendition(images, job):
    await images.add_rendition(rendition_of(job, "resize:7", asked_by=AskedBy.NAME), "small", HOUR, 10)


async def edit_names(images, job):
    await images.edit(job.id, lambda edit: give_name(edit, "alias", edit.first, 10))


async def claim(images, job):
    return await images.claim(job.id, HOUR)


async def claim_batch(images, job):
    return await images.claim_next(HOUR, otherwise=job.id, max_seconds=60)


async def complete(images, job):
    return (await images.complete(job.id, job.fence, RESULT)).job


async def fail(images, job):
    return (await images.fail(job.id, job.fence, FAILURE, HOUR)).job


async def requeue(images, job):
    return await images.requeue(job.id, job.fence, HOUR, cause(ERROR), outage=False)


async def release(images, job):
    return (await images.release([job]))[0]


async def cancel(images, job):
    return (await images.cancel(job.id))[0]


def ports_of(images):
    notifier = MemoryStatusNotifier()
    return SimpleNamespace(images=images, catalog=images, cache=MemoryStatusCache(notifier), notifier=notifier)


async def begin_to_wait(images, call, waiting):
    """Starts the call, and returns its task once so many statements wait for a lock, or it has ended."""
    task = asyncio.create_task(call)
    async with asyncio.timeout(10):
        while not task.done() and (await images.execute(WAITING)).scalar_one() < waiting:
            await asyncio.wait([task], timeout=0.005)
    return task


@pytest.mark.parametrize("change", [relabel, trash, add_rendition, edit_names])
@pytest.mark.parametrize("work", [claim, claim_batch, complete, fail, requeue, release, cancel])
async def test_a_job_that_waited_for_a_change_announces_the_changed_image(images, change, work):
    job = await claimed(images, lease=PAST)
    ports = ports_of(images)

    # Those who wait for a row get it in the order in which they came.
    async with images.transaction() as connection:
        await lock_job(connection, job.id)
        changing = await begin_to_wait(images, change(images, job), waiting=1)
        assert not changing.done()
        working = await begin_to_wait(images, work(images, job), waiting=2)
    await changing
    await announce(ports, await working)

    stored = await images.get(job.id)
    cached = await ports.cache.get(job.id)
    assert entity_tag(cached, has_link=False) == entity_tag(stored, has_link=False)
    assert cached == stored


@pytest.mark.parametrize("work", [complete, fail])
async def test_an_earlier_versions_job_that_waited_while_its_holder_moved_announces_the_new_key(images, work):
    job = await images.claim((await add(images, "a", "flip")).id, HOUR)
    holder = await replacing(images, "b", "flip")
    await end(images, holder)
    before = await images.get(job.id)
    ports = ports_of(images)

    async with images.transaction() as connection:
        await lock_job(connection, job.id)
        moving = images.change(holder.id, None, Change(key="new.jpg", sets_key=True))
        changing = await begin_to_wait(images, moving, waiting=1)
        working = await begin_to_wait(images, work(images, job), waiting=2)
    await changing
    await announce(ports, await working)

    stored = await images.get(job.id)
    assert stored.own_version > before.own_version
    assert await ports.cache.get(job.id) == stored


async def test_a_retry_waits_for_a_change_of_its_image(images):
    job = await failed(images)
    await images.finish(job.id, job.fence)
    ports = ports_of(images)

    async with images.transaction() as connection:
        await connection.execute(select(IMAGES.c.id).where(IMAGES.c.id == job.id).with_for_update(key_share=True))
        changing = await begin_to_wait(images, relabel(images, job), waiting=1)
        retrying = await begin_to_wait(images, images.retry_failed(job.id), waiting=2)
    await changing
    await update_cache(ports, await retrying)

    assert await ports.cache.get(job.id) == await images.get(job.id)


@pytest.mark.parametrize("change", [relabel, trash, edit_names])
async def test_a_job_that_came_after_a_change_needs_no_second_read(images, change):
    job = await claimed(images)
    await change(images, job)

    assert (await complete(images, job)).image == await images.get(job.id)

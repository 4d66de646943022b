"""Claims and completions of several jobs in one statement."""

import asyncio
from collections import Counter
from dataclasses import replace
from random import Random

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.image import Priority
from common.domain.jobs.completion import MAX_BATCH, Completion
from common.domain.jobs.turn_cost import estimated_seconds
from tests.support.rows.builders import several
from tests.support.rows.image_stores import HOUR, PAST, RESULT, added, claimed, due
from tests.support.rows.stored_rows import lock_job

on_postgres = pytest.mark.parametrize("images", ["postgres"], indirect=True)


def completion(job):
    return Completion(job.id, job.fence, replace(RESULT, key=job.result_key, size_bytes=1 + job.id.int % 1000))


async def drain(images, max_seconds=60):
    batches = []
    while batch := await images.claim_batch(HOUR, max_seconds=max_seconds):
        batches.append([job.id for job in batch])
    return batches


@pytest.mark.parametrize("seed", range(3))
async def test_batches_have_the_order_of_single_claims(images, seed):
    orders = []
    for max_seconds in (0, 60):
        dice = Random(seed)
        kinds = [
            (dice.choice("abc"), dice.choices(list(Priority), [1, 12, 1])[0], dice.randint(100, 4000))
            for _ in range(30)
        ]
        ids = [
            (await added(images, owner=owner, priority=priority, width=width)).id for owner, priority, width in kinds
        ]
        batches = await drain(images, max_seconds)
        orders.append([ids.index(job_id) for batch in batches for job_id in batch])

    assert orders[0] == orders[1]
    assert (len(orders[1]), max(map(len, batches))) == (30, MAX_BATCH)


async def test_a_batch_ends_before_a_slow_job_and_at_its_seconds(images):
    jobs = [await added(images, width=side, height=side) for side in (900, 9000, 900, 900, 900)]

    assert [len(each) for each in await drain(images, 2.5 * estimated_seconds(jobs[0]))] == [1, 1, 2, 1]


async def test_a_job_that_has_seen_a_crash_is_claimed_alone(images):
    await claimed(images, lease=PAST)
    [crashed] = await due(images)
    await added(images)
    await images.mark_queued(crashed.id, crashed.fence, HOUR)
    await added(images)

    assert [len(each) for each in await drain(images)] == [1, 1, 1]


async def test_each_job_has_its_own_fence_and_result(images):
    first, taken_over, deleted, last = jobs = [await claimed(images, lease=PAST) for _ in range(4)]
    await images.claim(taken_over.id, HOUR)
    await images.mark_deleted(deleted.id, None, HOUR)
    last = await images.claim(last.id, HOUR)

    ended = await images.complete_batch([completion(job) for job in (*jobs[:3], last)])

    assert {job_id: each.job.rendition.result for job_id, each in ended.items()} == {
        job.id: completion(job).result for job in (first, last)
    }


@on_postgres
async def test_a_locked_row_holds_up_no_other(images):
    ids = [(await added(images)).id for _ in range(4)]
    async with images.transaction() as other:
        await lock_job(other, ids[1])
        jobs = await images.claim_batch(HOUR, max_seconds=60)
        assert [job.id for job in jobs] == [ids[0], *ids[2:]]

        await lock_job(other, ids[0])
        assert set(await images.complete_batch([completion(job) for job in jobs])) == set(ids[2:])


@pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
@pytest.mark.parametrize("seed", range(3))
async def test_each_job_ends_once_while_batches_race_deletions_cancellations_and_single_claims(images, seed):
    dice = Random(seed)
    ends = Counter()
    deleted = set()
    steps = ("flip", "mirror")
    ids = [
        (await images.add(several(*steps), HOUR)).image.id if n % 5 == 0 else (await added(images)).id
        for n in range(60)
    ]

    async def work(max_seconds):
        while jobs := await images.claim_batch(HOUR, max_seconds=max_seconds):
            ended = await images.complete_batch([completion(job) for job in dice.sample(jobs, len(jobs))])
            jobs += [other for job in jobs if job.has_others for other in await images.claim_others(job, HOUR)]
            ends.update([job.id for job in jobs if job.id in ended or await images.complete(*completion(job))])

    async def delete():
        for image_id in sorted(dice.sample(ids, 10)):
            await images.mark_deleted(image_id, None, HOUR)
            deleted.add(image_id)

    async def cancel():
        for _ in range(4):
            ends.update(job.id for job in await images.cancel(*dice.sample(ids, 4)))

    await asyncio.gather(work(60), work(60), work(0), delete(), cancel())
    await work(60)

    assert set(ends.values()) == {1}
    assert set(ids) <= set(ends) | deleted
    events = Counter(
        (await images.execute(select(EVENTS.c.image_id).where(EVENTS.c.type == "image.completed"))).scalars()
    )
    for image_id in set(ids) - deleted:
        assert events[image_id] == ((await images.get(image_id)).status == "completed")

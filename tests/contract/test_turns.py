"""The order in which every store hands out waiting jobs."""

import asyncio
from collections import Counter
from datetime import timedelta

import pytest
from sqlalchemy import update

from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.jobs.scheduler import NEXT_TURNS
from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy, ImageStatus
from common.domain.jobs.due_work import DueWork
from common.domain.jobs.job import CRASHES_BEFORE_QUARANTINE, Lane, jobs_of
from common.domain.jobs.turn_cost import estimated_seconds
from tests.support.polling import eventually
from tests.support.rows.builders import cause, rendition_of, several
from tests.support.rows.image_stores import ERROR, HOUR, PAST, added, age_messages, completed, due, queued
from tests.support.rows.stored_rows import lock_job

HIGH, NORMAL, LOW = Priority
LINK = {"priority": HIGH, "asked_by": AskedBy.LINK}


async def backlog(images, count, owner="alice", **changes):
    return [await added(images, owner=owner, **changes) for _ in range(count)]


async def claims(images, count, **options):
    return [await images.claim_next(HOUR, **options) for _ in range(count)]


def owners(jobs):
    return Counter(job.owner for job in jobs)


def ids(jobs):
    return [job.id for job in jobs]


async def test_one_account_is_served_in_order(images):
    waiting = await backlog(images, 5)

    *found, none = await claims(images, 6)

    assert (ids(found), none) == (ids(waiting), None)
    assert (found[0].rendition.status, found[0].fence, found[0].rendition.attempts) == (ImageStatus.PROCESSING, 1, 1)
    assert await images.job(found[0].id) == found[0]
    assert await due(images) == []


async def test_a_few_jobs_do_not_wait_for_another_accounts_backlog(images):
    for owner, count in (("alice", 30), ("bob", 3), ("carol", 12)):
        await backlog(images, count, owner)

    assert owners(await claims(images, 10)) == {"alice": 4, "bob": 3, "carol": 3}


async def test_accounts_share_by_cost(images):
    await backlog(images, 10, width=4000, height=3000)
    await backlog(images, 40, "bob", width=1000, height=1000)
    seconds = Counter()

    # The first one was next before Bob came.
    for job in (await claims(images, 36))[1:]:
        seconds[job.owner] += estimated_seconds(job)

    assert 0.4 < seconds["bob"] / seconds.total() < 0.6


async def test_an_account_saves_up_no_time_while_it_is_idle(images):
    await backlog(images, 30)
    await claims(images, 20)
    await backlog(images, 10, "bob")

    assert owners(await claims(images, 9)) == {"alice": 5, "bob": 4}


async def test_further_renditions_count_in_a_turn(images):
    for _ in range(4):
        await images.add(several("flip", "mirror", "grayscale", "resize:10", width=100, height=100), HOUR)
    await backlog(images, 8, "bob", width=100, height=100, processing="flip")

    assert owners(await claims(images, 7)) == {"alice": 2, "bob": 5}


async def test_priority_orders_an_accounts_jobs(images):
    low, normal, high = [await backlog(images, 3, priority=priority) for priority in (LOW, NORMAL, HIGH)]

    found = await claims(images, 9)

    assert ids(found[:6]) == ids(high + normal)
    assert sorted(ids(found[6:])) == ids(low)


async def test_priorities_get_an_account_no_larger_share(images):
    for priority in (LOW, NORMAL, HIGH):
        await backlog(images, 8, priority=priority)
    await backlog(images, 12, "bob", priority=LOW)

    assert owners(await claims(images, 21)) == {"alice": 11, "bob": 10}


async def test_an_owner_does_not_wait_for_a_crawler_of_links(images):
    await backlog(images, 10, **LINK)
    own = await added(images, priority=LOW)

    assert own.id in ids(await claims(images, 3))


async def test_links_keep_their_order(images):
    links = await backlog(images, 5, **LINK)

    assert ids(await claims(images, 5)) == ids(links)


async def test_a_link_that_gets_a_name_leaves_the_crawlers_backlog(images):
    upload = await completed(images)
    await backlog(images, 10, **LINK)
    linked = rendition_of(upload, "flip", **LINK)
    await images.add_rendition(linked, None, HOUR, 10)

    await images.add_rendition(rendition_of(upload, "flip"), "flipped", HOUR, 10)

    assert linked.id in ids(await claims(images, 3))


async def test_a_retry_waits_only_once_it_is_sent_and_gets_a_new_turn(images):
    retried, *others = await backlog(images, 3)
    await images.claim_next(HOUR)
    await images.requeue(retried.id, 1, PAST, cause(ERROR), outage=True)
    assert ids(await claims(images, 1)) == [others[0].id]

    await images.mark_queued(retried.id, 1, HOUR)

    assert ids(await claims(images, 2)) == [others[1].id, retried.id]


async def test_the_named_job_is_claimed_only_if_none_waits(images):
    retried, waiting = await backlog(images, 2)
    await images.claim(retried.id, HOUR)
    await images.requeue(retried.id, 1, PAST, cause(ERROR), outage=True)

    *found, none = await claims(images, 3, otherwise=retried.id)

    assert (ids(found), none) == ([waiting.id, retried.id], None)


async def test_an_ordinary_message_does_not_claim_a_quarantined_job(images):
    new = await added(images)
    for _ in range(3):
        await images.claim(new.id, PAST)

    assert await images.claim_next(HOUR, otherwise=new.id) is None
    assert (await images.claim(new.id, HOUR)).is_quarantined


async def test_a_new_job_is_claimed_while_it_is_marked_as_queued(images):
    for _ in range(30):
        new = await added(images)

        _, claimed = await asyncio.gather(
            images.mark_queued(new.id, 0, HOUR), images.claim_next(HOUR, otherwise=new.id)
        )

        assert claimed.id == new.id


async def test_a_job_keeps_its_turn_when_its_message_is_sent_again(images):
    waiting = [await added(images, due_in) for due_in in (PAST, HOUR)]

    [taken] = await images.take_due(10, HOUR)
    await images.mark_queued(taken.id, 0, HOUR)

    assert ids(await claims(images, 2)) == ids(waiting)


async def test_deleted_claimed_and_deadly_jobs_do_not_wait(images):
    deleted, held, deadly = await backlog(images, 3)
    await images.mark_deleted(deleted.id, None, HOUR)
    await images.claim(held.id, HOUR)
    for _ in range(CRASHES_BEFORE_QUARANTINE):
        await images.claim(deadly.id, PAST)
        [taken] = await images.take_due(1, PAST)
    await images.mark_queued(deadly.id, taken.fence, HOUR)

    assert (await images.claim_next(HOUR), await images.next_lanes()) == (None, [])
    assert await images.claim(deadly.id, HOUR) is not None


async def test_an_image_has_one_turn_for_all_its_renditions(images):
    for _ in range(2):
        new = (await images.add(several("resize:10", "resize:20"), HOUR)).image
        await images.mark_queued(new.id, 0, HOUR)

    first, second, third = await claims(images, 3)

    assert (first.image_id != second.image_id, third) == (True, None)
    assert [len(await images.claim_others(each, HOUR)) for each in (first, second)] == [1, 1]


async def test_concurrent_claims_get_every_job_once(images):
    waiting = [
        job for changes in ({"priority": LOW}, {"priority": HIGH}, LINK) for job in await backlog(images, 7, **changes)
    ]
    taken = []

    async with asyncio.timeout(60):
        while await images.next_lanes():
            taken += filter(None, await asyncio.gather(*(images.claim_next(HOUR) for _ in range(15))))

    assert sorted(ids(taken)) == ids(waiting)


async def test_next_lanes_are_those_of_the_lowest_turns(images):
    small = await backlog(images, NEXT_TURNS, width=10, height=10)
    await added(images, owner="bob", width=10, height=10, **LINK)
    # A JPEG of this size would be cheap, because it is decoded at a reduced size.
    large = await added(images, owner="carol", width=9000, height=9000, content_type="image/png")
    assert estimated_seconds(large) > sum(map(estimated_seconds, small))

    assert await images.next_lanes() == [Lane("alice"), Lane("bob", is_linked=True)]
    assert (await images.claim_next(HOUR, Lane("carol"))).owner == "carol"
    assert await images.claim_next(HOUR, Lane("bob")) is None


async def test_only_the_next_jobs_that_have_waited_long_are_taken(images):
    claimed, *waiting = [await queued(images) for _ in range(4)]
    await age_messages(images)
    await queued(images, owner="bob")
    assert await images.claim(claimed.id, HOUR) is not None

    minute = timedelta(minutes=1)
    assert ids(await images.take_waiting(minute, HOUR, 3)) == ids(waiting[:2])  # one of these turns is Bob's
    assert ids(await images.take_waiting(minute, HOUR, 10)) == ids(waiting[2:])
    assert ids(await claims(images, 3, lane=Lane("alice"))) == ids(waiting)


async def test_stale_jobs_are_due_only_if_they_are_stranded(images):
    stranded = several("resize:1", "resize:2", "resize:3", owner="bob")
    waiting = several("resize:1", "resize:2")
    for new in (stranded, waiting):
        await images.add(new, HOUR)
        await images.mark_queued(new.id, 0, timedelta(0))
    await age_messages(images)

    await images.make_stranded_due(10)
    assert (await due(images), await images.make_all_due()) == ([], 0)
    assert await images.due_work() == {DueWork.WAITING}
    assert (await images.backlog()).overdue_seconds == 0

    await images.claim(stranded.id, HOUR)
    await images.make_stranded_due(1)
    assert ids(await due(images)) == sorted(ids(jobs_of(stranded)[1:]))


async def test_a_published_image_is_read_as_queued_at_once(images):
    for new in await backlog(images, 3):
        await images.mark_published(new.id, HOUR)

        assert (await images.get(new.id)).status is ImageStatus.QUEUED


async def test_published_images_become_queued_unless_they_are_claimed(images):
    new = [(await images.add(several("flip", "mirror"), PAST)).image for _ in range(5)]
    held = await images.claim(new[2].id, HOUR)

    for each in new:
        await images.mark_published(each.id, HOUR)

    async def are_queued():
        found = [await images.job(job.id) for each in new for job in jobs_of(each) if job.id != held.id]
        return {(job.rendition.status, job.rendition.version) for job in found} == {(ImageStatus.QUEUED, 2)}

    await eventually(are_queued, "the images to be queued")
    assert await images.job(held.id) == held
    assert await due(images) == []


@pytest.mark.parametrize("images", ["postgres"], indirect=True)
async def test_a_job_without_a_turn_is_claimed_while_the_waiting_one_is_locked(images):
    waiting = await added(images)
    due = await added(images)
    await images.execute(update(RENDITIONS).where(RENDITIONS.c.id == due.id).values(turn=None))

    async with images.transaction() as other_worker:
        await lock_job(other_worker, waiting.id)
        assert (await images.claim_next(HOUR, otherwise=due.id)).id == due.id

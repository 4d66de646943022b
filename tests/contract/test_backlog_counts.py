"""How programs share the count of a large backlog, on both databases.

Here, four jobs are a large backlog.
"""

import asyncio

import pytest
from sqlalchemy import update

from common.adapters.sql.jobs import backlog
from common.adapters.sql.jobs.tables import BACKLOG_COUNTS
from tests.support.rows.image_stores import HOUR, PAST, RESULT, added, claimed, failed, queued

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)


@pytest.fixture(autouse=True)
def _small_limits(monkeypatch):
    for name, value in {"SMALL_BACKLOG": 3, "LIFETIME_PER_JOB": HOUR, "RECOUNT_WITHIN": 2 * HOUR}.items():
        monkeypatch.setattr(backlog, name, value)


async def five_counted_as_four(images, hours_ago, **changes):
    jobs = [await queued(images) for _ in range(4)]
    await images.backlog()
    await images.database.execute(
        update(BACKLOG_COUNTS).values(counted_at=await images.now() - hours_ago * HOUR, **changes)
    )
    return [*jobs, await queued(images)]


@pytest.mark.parametrize(
    ("hours_ago", "is_claimed", "expected"),
    [
        (3, False, (4, False)),
        (5, False, (5, True)),
        (5, True, (4, False)),
        (7, True, (5, True)),
        (-7, False, (5, True)),
    ],
    ids=["valid", "expired", "another recounts", "the other crashed", "clock set back"],
)
async def test_a_count_is_used_for_its_lifetime(images, hours_ago, is_claimed, expected):
    await five_counted_as_four(images, hours_ago, is_claimed=is_claimed)
    found = await images.backlog()
    assert (found.images["queued"], found.is_exact) == expected


async def test_one_of_many_workers_recounts_each_time(images):
    await five_counted_as_four(images, 0)
    for _ in range(2):
        await images.database.execute(update(BACKLOG_COUNTS).values(counted_at=await images.now() - 5.5 * HOUR))
        found = await asyncio.gather(*(images.backlog() for _ in range(4)))
        assert sum(each.is_exact for each in found) == 1
        assert (await images.figures()).jobs.waiting == 5


@pytest.mark.parametrize(("hours_ago", "waiting"), [(7, 4), (9, 5)])
async def test_the_overview_recounts_only_if_no_worker_does(images, hours_ago, waiting):
    await five_counted_as_four(images, hours_ago)
    await claimed(images)
    figures = await images.figures()
    assert (figures.jobs.waiting, figures.jobs.running) == (waiting, 1)


async def test_a_backlog_that_has_become_small_is_exact_at_once(images):
    for job in (await five_counted_as_four(images, 0))[:2]:
        await images.complete(job.id, (await images.claim(job.id, HOUR)).fence, RESULT)
    found = await images.backlog()
    assert (found.images["queued"], found.is_exact) == (3, True)


@pytest.mark.parametrize("page_size", [2, 3])
async def test_pages_count_each_job_once(images, monkeypatch, page_size):
    monkeypatch.setattr(backlog, "PAGE_SIZE", page_size)
    for make in (added, queued, claimed, failed, queued, added, queued, queued):
        await make(images)
    await images.mark_deleted((await queued(images)).id, None, PAST)
    found = await images.backlog()
    assert (found.images, found.is_exact) == ({"uploaded": 2, "queued": 4, "processing": 1}, False)


@pytest.mark.parametrize("account", ["alice", 'Zoë "100%"'])
async def test_an_erasure_removes_a_count_that_names_the_account(images, account):
    for _ in range(4):
        await added(images, owner=account)
    await images.backlog()

    for erased, counts in (("bob", 1), (account, 0)):
        await images.begin_erasure(erased)
        while await images.remove_records(erased, 10):
            pass
        assert len((await images.database.execute(BACKLOG_COUNTS.select())).all()) == counts

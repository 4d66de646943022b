"""What ReportStore promises, on both databases."""

from dataclasses import replace
from datetime import timedelta

import pytest
from sqlalchemy import select, update

from common.adapters.sql.jobs.tables import WORKER_REPORTS
from common.domain.images.rendition import Failure, FailureCode
from common.domain.jobs.figures import FailureCount
from common.domain.jobs.job import jobs_of
from tests.support.rows.builders import cause, several
from tests.support.rows.image_stores import ERROR, FAILURE, HOUR, PAST, added, claimed, completed, failed, queued
from tests.support.rows.reports import a_report

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
R = WORKER_REPORTS.c


async def age_reports(images, minutes):
    for row in await images.database.execute(select(WORKER_REPORTS).order_by(R.minute)):
        earlier = {"minute": row.minute - minutes, "seen_at": row.seen_at - timedelta(minutes=minutes)}
        await images.database.execute(
            update(WORKER_REPORTS).where(R.id == row.id, R.minute == row.minute).values(earlier)
        )


async def test_repeated_and_late_reports_count_once(images):
    first = a_report(started_at=await images.now(), number=1, completed=10, variants=3, waiting=50)
    last = replace(first, number=2, completed=17, failed=1, waiting=0, has_stopped=True)
    other = a_report(started_at=first.started_at, completed=100, waiting=40)
    for reports in ([first, first], [last, first], [first], [last], [other]):
        for report in reports:
            await images.save_report(report)
        await age_reports(images, 3)

    figures = await images.figures()

    assert set(figures.reports) == {last, other}
    worked = [(each.completed, each.failed, each.variants) for each in figures.minutes if each.completed]
    assert worked == [(10, 0, 3), (7, 1, 0), (100, 0, 0)]
    assert {each.waiting for each in figures.minutes} == {0, 40, 50}
    assert len(figures.minutes) == 60
    assert figures.minutes[-1].at == figures.now.replace(second=0, microsecond=0)


async def test_expired_reports_go_without_moving_their_work_to_a_later_minute(images):
    old = a_report(started_at=await images.now() - 2 * HOUR)
    for total, minutes in ((900, 70), (1000, 2), (1005, 0)):
        await images.save_report(replace(old, number=total, completed=total))
        await age_reports(images, minutes)

    await images.forget_reports()

    assert sum(each.completed for each in (await images.figures()).minutes) == 5


async def test_a_report_keeps_its_load_and_calls(images):
    report = a_report(load=1.5, renders_per_second=0.5, calls=40, calls_since=await images.now())

    await images.save_report(report)

    assert await images.live_reports(HOUR) == [report]


async def test_jobs_are_counted_by_whether_a_worker_could_take_them(images):
    await added(images, updated_at=await images.now() - HOUR / 2)
    await queued(images)
    await claimed(images, lease=PAST)
    await claimed(images)
    done = await completed(images)
    for delay in (HOUR, PAST):
        job = await claimed(images)
        await images.requeue(job.id, job.fence, delay, cause(ERROR), outage=True)

    figures = await images.figures()

    assert (figures.jobs.waiting, figures.jobs.running, figures.jobs.delayed) == (4, 1, 1)
    assert (await images.backlog()).claimable == 4
    assert 1800 <= figures.jobs.oldest_wait_seconds < 1900
    assert [figures.minutes[n].waiting for n in (0, 45, 59)] == [0, 1, 5]
    assert done.rendition.updated_at <= figures.delayed_since <= figures.now


async def test_failures_are_counted_by_their_code(images):
    await failed(images)
    image = (await images.add(several("flip", "mirror", "grayscale"), HOUR)).image
    for each, failure in zip(
        jobs_of(image), (FAILURE, FAILURE, Failure(code=FailureCode.MISSING_FONT, detail="")), strict=True
    ):
        job = await images.claim(each.id, HOUR)
        await images.fail(job.id, job.fence, failure, HOUR)

    figures = await images.figures()

    assert figures.failures == [
        FailureCount(code="corrupt-image", jobs=3, images=2),
        FailureCount(code="missing-font", jobs=1, images=1),
    ]
    assert figures.jobs.failed == len(await images.failures(owner=None, before=None, limit=10))


async def test_a_worker_is_live_by_its_last_report(images):
    peer = a_report()
    states = [
        ({}, True),
        ({"reaches_store": False}, True),
        ({"has_stopped": True}, False),
        ({"reaches_store": True}, True),
    ]
    for number, (state, is_live) in enumerate([({"fault": "is full"}, True), *states]):
        await images.save_report(report := replace(peer, number=number, **state))
        await age_reports(images, 3)
        assert await images.live_reports(HOUR) == [report] * is_live
    assert not await images.live_reports(timedelta(minutes=1))

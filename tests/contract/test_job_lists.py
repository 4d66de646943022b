"""The lists of jobs and the busiest accounts, on both databases."""

from dataclasses import replace
from datetime import datetime

import pytest
from sqlalchemy import select, update

from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.jobs import backlog
from common.adapters.sql.jobs.tables import BACKLOG_COUNTS
from common.domain.processings.processing import parse
from tests.support.api.gateway import ADMIN, ALICE, running
from tests.support.rows.builders import cause
from tests.support.rows.image_stores import FAILURE, HOUR, PAST, added, claimed, completed, failed, queued
from tests.support.rows.reports import a_report
from tests.support.worlds.remakes import Library

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
JOBS = "/api/v1/jobs"
OUTAGE = "The object store was unavailable."


@pytest.fixture
async def http(images):
    async with running() as world:
        world.app.state.gateway.ports = replace(world.ports, reports=images)
        world.http.headers.update(ADMIN)
        yield world.http


async def delayed(images, due_in=HOUR, error=OUTAGE, **changes):
    job = await claimed(images, **changes)
    return await images.requeue(job.id, job.fence, due_in, cause(error), outage=True)


async def listed(http, state, **query):
    page = (await http.get(JOBS, params={"state": state, "limit": 2} | query)).raise_for_status().json()
    assert len(page["items"]) <= 2
    return page["items"] + (
        await listed(http, state, **query | {"cursor": page["next_cursor"]}) if page["next_cursor"] else []
    )


async def test_pages_have_each_counted_job_once(images, http):
    makers = {"waiting": queued, "running": claimed, "delayed": delayed, "failed": failed}
    jobs = {state: [await make(images, owner=owner) for owner in "abaaa"] for state, make in makers.items()}
    await images.database.execute(
        update(RENDITIONS).where(RENDITIONS.c.due_at.is_not(None)).values(due_at=await images.now() + HOUR)
    )  # ties
    jobs["waiting"] += [
        await added(images, owner="a"),
        await claimed(images, PAST, owner="a"),
        await delayed(images, PAST),
    ]
    jobs["failed"].append(await failed(images, PAST, owner="a"))
    await completed(images, owner="a")
    for each in jobs.values():
        await images.mark_deleted(each.pop(2).id, None, HOUR)

    for state, expected in jobs.items():
        assert getattr((await images.figures()).jobs, state) == len(expected)
        ids = sorted((str(job.id) for job in expected), reverse=state == "failed")
        assert [each["id"] for each in await listed(http, state)] == ids
        own = sorted(str(job.id) for job in expected if job.owner == "a")
        assert sorted(each["id"] for each in await listed(http, state, owner="a")) == own


async def test_a_remake_is_listed_with_its_new_steps(images, http, tmp_path):
    library = Library(tmp_path, images)
    image = await library.submit(replace(library.upload, processing=parse("mirror")))
    await library.work()
    await library.remake(await images.get(image.id), "default", "flip")
    for query in ({}, {"owner": image.owner}):
        assert [each["processing"] for each in await listed(http, "waiting", **query)] == ["flip"]


async def test_jobs_say_what_went_wrong(images, http):
    job = await delayed(images)
    await delayed(images, 2 * HOUR, "A later error.")
    await failed(images)

    (first, _), [lost] = await listed(http, "delayed"), await listed(http, "failed")

    assert first["last_error"] == (await images.figures()).delay_reason == OUTAGE
    assert round((datetime.fromisoformat(first["next_attempt_at"]) - job.rendition.updated_at) / HOUR) == 1
    assert (lost["last_error"], lost["next_attempt_at"]) == (FAILURE.detail, None)


async def test_only_the_current_claim_names_a_worker(images, http):
    held = await claimed(images)
    lost = await claimed(images, PAST)
    await images.save_report(a_report(pid=7, claims=f"{held.claim_id} {lost.claim_id}"))
    await images.claim(lost.id, HOUR)
    workers = {each["id"]: each["worker"] for each in await listed(http, "running")}
    assert workers == {str(held.id): "worker-1:7", str(lost.id): None}


async def test_wrong_requests_are_refused(images, http):
    await queued(images)
    await queued(images)
    cursor = (await http.get(f"{JOBS}?state=waiting&limit=1")).json()["next_cursor"]
    assert (await http.get(f"{JOBS}?state=waiting", headers=ALICE)).status_code == 403
    for query in (
        "",
        "state=queued",
        "state=failed&owner=%00",
        "state=failed&limit=101",
        f"state=failed&cursor={cursor}",
    ):
        assert (await http.get(f"{JOBS}?{query}")).status_code == 422


async def test_the_busiest_accounts_are_stored_with_the_count(images, monkeypatch):
    for name, value in {"SMALL_BACKLOG": 3, "PAGE_SIZE": 4, "ACCOUNTS_SHOWN": 2, "LIFETIME_PER_JOB": HOUR}.items():
        monkeypatch.setattr(backlog, name, value)
    for owner in ("shop", 'a"b', "rare", "shop", 'a"b', "shop"):
        await queued(images, owner=owner)
        await delayed(images, owner="paused")
    for _ in range(2):
        assert list((await images.figures()).accounts.items()) == [("shop", 3), ('a"b', 2)]
        await queued(images, owner="shop")
    assert "rare" not in (await images.database.execute(select(BACKLOG_COUNTS.c.job_groups))).scalar_one()


@pytest.mark.parametrize("query", [{}, {"owner": "a"}], ids=["all", "of one account"])
async def test_waiting_jobs_are_listed_once_while_their_due_times_change(images, http, query):
    first, *others, last = [await queued(images, owner="a") for _ in range(5)]
    page = (await http.get(JOBS, params={"state": "waiting", "limit": 2} | query)).json()

    await images.mark_queued(first.id, first.fence, 100 * HOUR)
    await images.mark_queued(last.id, last.fence, PAST)

    jobs = page["items"] + await listed(http, "waiting", cursor=page["next_cursor"], **query)
    assert [each["id"] for each in jobs] == [str(job.id) for job in (first, *others, last)]

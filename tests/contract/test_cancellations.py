"""Cancelling jobs, undoing that, and ending pauses, over each database."""

import asyncio
from collections import Counter
from dataclasses import replace
from datetime import UTC, datetime
from random import Random

import pytest
from sqlalchemy import func, select, text, update

from common.adapters.sql.events.tables import EVENTS
from common.adapters.sql.images.tables import RENDITIONS
from common.domain.images.rendition import AskedBy
from tests.contract.keyed_images import COPY, TWO, add, end, holder, on_postgres, on_sql, replacing
from tests.support.api.gateway import ADMIN, ALICE, running, slug
from tests.support.polling import eventually
from tests.support.rows.builders import cause, rendition_of, several
from tests.support.rows.image_stores import ERROR, HOUR, PAST, RESULT, added, claimed, completed, due, failed, queued
from tests.support.rows.stored_rows import lock_job, set_job_columns

CANCEL = "/api/v1/cancellations"
RETRY = "/api/v1/retries"
# The trigger of events takes this lock for an image with several jobs.
EVENT_LOCK = 7_240_115
WAITING = text("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'")


@pytest.fixture
async def world(images):
    async with running() as world:
        stores = dict.fromkeys(("images", "jobs", "catalog", "renditions", "dispatch", "quotas", "upkeep"), images)
        world.app.state.gateway.ports = replace(world.ports, **stores)
        yield world


async def page(world, path, **body):
    response = await world.http.post(path, headers=ADMIN, json={"owner": "alice", **body})
    assert response.status_code == 202, response.text
    return response.json()


async def total(world, path, **body):
    first = await page(world, path, **body)
    return first["jobs"] + (
        await total(world, path, **body | {"cursor": first["next_cursor"]}) if first["next_cursor"] else 0
    )


async def delayed(images, **changes):
    held = await claimed(images, **changes)
    return await images.requeue(held.id, held.fence, HOUR, cause(ERROR), outage=True)


async def cancelled(images):
    return {
        job.id
        for job in await images.failures(owner=None, before=None, limit=100)
        if job.rendition.failure.code == "cancelled"
    }


async def test_only_the_owners_waiting_and_delayed_jobs_are_cancelled(world, images):
    done = await completed(images)
    named, linked = (
        rendition_of(done, steps, asked_by=by) for steps, by in (("flip", AskedBy.NAME), ("mirror", AskedBy.LINK))
    )
    await images.add_rendition(named, "own", HOUR, 5)
    await images.add_rendition(linked, None, HOUR, 5)
    waiting = [
        await added(images, PAST),
        await queued(images),
        await delayed(images),
        await claimed(images, PAST),
        named,
    ]
    others = [done, linked, await claimed(images), await failed(images), await add(images, "a", "flip", copy=COPY)]
    await queued(images, owner="bob")
    assert (await total(world, CANCEL, dry_run=True), await cancelled(images)) == (5, set())

    assert await total(world, CANCEL) == 5

    assert await images.cancel(*(each.id for each in others)) == []
    assert await cancelled(images) == {job.id for job in waiting}
    assert await due(images) == []  # so there is no dead letter


@on_sql
async def test_a_delayed_remake_can_be_hurried_but_not_cancelled(world, images):
    await completed(images)
    remake = {"state": "delayed", "remake_processing": "flip", "urgency": 0, "account": "images of alice"}
    await images.execute(update(RENDITIONS).values(**remake, due_at=datetime.now(UTC) + HOUR))

    assert (await total(world, CANCEL), await total(world, RETRY, state="delayed")) == (0, 1)


@on_sql
async def test_readers_and_earlier_releases_see_one_usual_failure(world, images):
    await images.add(image := several("flip", "mirror", "grayscale"), HOUR)
    path = f"/api/v1/images/{image.id}"
    await world.http.get(path, headers=ALICE)  # fills the cache

    await total(world, CANCEL)

    assert (await world.http.get(path, headers=ALICE)).json()["error"]["code"] == "cancelled"
    assert [(each.code, each.jobs) for each in (await images.figures()).failures] == [("cancelled", 3)]
    assert list((await images.execute(select(EVENTS.c.type))).scalars()) == ["image.failed"]
    assert set((await images.execute(select(RENDITIONS.c.failure_code))).scalars()) == {"cancelled"}
    assert (await world.http.post(f"{path}/retry", headers=ALICE)).json()["status"] == "queued"


async def test_filters_concern_the_upload_and_not_its_later_rendition(world, images):
    days = [datetime(2020, 1, day, tzinfo=UTC) for day in (1, 2, 3)]
    tagged = [await added(images, created_at=day, tags=("wrong",)) for day in days]
    await added(images, created_at=days[1], tags=("right",))
    await images.add_rendition(later := rendition_of(tagged[1], "flip", asked_by=AskedBy.NAME), "own", HOUR, 5)

    await total(world, CANCEL, tag="Wrong", since="2020-01-02T02:00:00+02:00", until=days[2].isoformat())

    assert await cancelled(images) == {tagged[1].id, later.id}


@pytest.mark.parametrize("limit", ["gateway.jobs.cancel_jobs.MAX_JOBS", "common.adapters.sql.jobs.selection.MAX_READ"])
@on_sql
async def test_a_pass_keeps_its_start_and_its_undo_leaves_earlier_batches(world, images, monkeypatch, limit):
    monkeypatch.setattr(limit, 2)
    monkeypatch.setattr("common.usecases.retry_jobs.MAX_JOBS", 2)
    earlier = await added(images)
    await total(world, CANCEL)
    slow_upload = several("flip")
    for owner in ("alice", "alice", "bob", "bob", "bob", "alice"):
        await added(images, owner=owner)
        await queued(images, owner=owner)

    first = await page(world, CANCEL)
    await images.add(replace(slow_upload, created_at=datetime.now(UTC)), HOUR)
    second = await page(world, CANCEL, cursor=first["next_cursor"])

    assert first["started_at"] == second["started_at"]
    assert first["jobs"] + second["jobs"] + await total(world, CANCEL, cursor=second["next_cursor"]) == 6
    assert (
        await world.http.post(CANCEL, headers=ADMIN, json={"owner": "bob", "cursor": first["next_cursor"]})
    ).status_code == 422
    assert await total(world, RETRY) == await total(world, RETRY, code="cancelled", owner="bob") == 0
    assert await total(world, RETRY, code="cancelled", failed_since=first["started_at"]) == 6
    assert await cancelled(images) == {earlier.id}


@on_sql
async def test_an_undo_of_several_pages_leaves_later_batches(world, images, monkeypatch):
    monkeypatch.setattr("gateway.jobs.cancel_jobs.MAX_JOBS", 2)
    monkeypatch.setattr("common.usecases.retry_jobs.MAX_JOBS", 2)
    for _ in range(3):
        await added(images)
    last = await page(world, CANCEL, cursor=(await page(world, CANCEL))["next_cursor"])
    later = await added(images)
    await total(world, CANCEL)

    assert (
        await total(world, RETRY, code="cancelled", failed_since=last["started_at"], failed_until=last["ended_at"]) == 3
    )
    assert await cancelled(images) == {later.id}


@pytest.mark.parametrize(("field", "value"), [("state", "delayed"), ("failed_since", "2027-01-02T00:00Z")])
async def test_a_retry_refuses_an_end_that_no_job_can_match(field, value):
    async with running() as world:
        response = await world.http.post(RETRY, headers=ADMIN, json={field: value, "failed_until": "2027-01-01T00:00Z"})

    assert (response.status_code, field in response.json()["detail"]) == (422, True)


async def test_a_retry_ends_pauses_but_no_lease(world, images, monkeypatch):
    one = await delayed(images)
    other = await delayed(images)
    _ = await delayed(images, owner="bob")
    held = await claimed(images)
    with monkeypatch.context() as throttled:
        throttled.setattr("common.domain.jobs.job.THROTTLED_FROM_FENCE", 1)
        await world.http.post(f"/api/v1/images/{one.id}/retry", headers=ALICE)
    assert await due(images) == await images.end_pauses(held.id) == []

    assert (await world.http.post(f"/api/v1/images/{one.id}/retry", headers=ALICE)).status_code == 200
    assert await total(world, RETRY, state="delayed") == 1

    assert {job.id for job in await due(images)} == {one.id, other.id}


@pytest.mark.parametrize(
    ("who", "body", "status", "words"),
    [
        (ALICE, {"owner": "alice"}, 403, "admin"),
        (ADMIN, {}, 422, "owner"),
        *(
            (ADMIN, {"owner": "a", name: ""}, 422, name)
            for name in ("owner", "tag", "since", "until", "cursor", "tags")
        ),
        *(
            (ADMIN, {"owner": "a", "since": at}, 422, "since")
            for at in ("2027", "2027-01-01T00:00", "9999-12-31T23:00-05:00")
        ),
        (ADMIN, {"owner": "a", "since": "2027-01-02T00:00Z", "until": "2027-01-01T00:00Z"}, 422, "later than since"),
    ],
)
async def test_a_refusal_names_the_mistake(who, body, status, words):
    async with running() as world:
        response = await world.http.post(CANCEL, headers=who, json=body)

    assert slug(response)[0] == status
    assert words in response.json()["detail"]


@on_postgres
async def test_a_locked_job_is_waited_for_without_holding_the_others(images):
    free = await queued(images)
    locked = await queued(images)
    async with images.transaction() as connection:
        await lock_job(connection, locked.id)
        cancelling = asyncio.create_task(images.cancel(free.id, locked.id))
        await eventually(lambda: cancelled(images), "the free job to be cancelled")

    assert [job.id for job in await cancelling] == [free.id, locked.id]


@on_postgres
async def test_batches_that_meet_two_images_in_opposite_orders_do_not_deadlock(images):
    first, middle, last = [(await images.add(several(*TWO), HOUR)).image for _ in range(3)]
    backwards = [rendition_of(each, "flip", asked_by=AskedBy.NAME) for each in (last, first)]
    for each in backwards:
        await images.add_rendition(each, "own", HOUR, 5)
        await set_job_columns(images, each.id, asked_by=AskedBy.UPLOAD)
    batches = []

    async def all_wait():
        return (await images.execute(WAITING)).scalar() == len(batches)

    async with images.transaction() as connection:
        await connection.execute(select(func.pg_advisory_xact_lock(EVENT_LOCK, func.hashtext(str(middle.id)))))
        for jobs in [first, middle, last], backwards:
            batches.append(asyncio.create_task(images.cancel(*(job.id for job in jobs))))
            await eventually(all_wait, "the batch to wait for a lock")

    assert [len(jobs) for jobs in await asyncio.gather(*batches)] == [3, 2]


@on_postgres
async def test_a_retry_locks_only_failed_jobs_so_it_cannot_deadlock_with_a_replacement(images):
    ending = await claimed(images)
    lost = await failed(images)
    async with images.transaction() as connection:
        await lock_job(connection, ending.id)

        assert [job.id for job in await images.retry_failed(lost.id, ending.id)] == [lost.id]


@on_sql
@pytest.mark.parametrize("seed", range(3))
async def test_each_job_ends_once_while_cancels_race_claims_retries_and_replacements(world, images, seed):
    dice, ends, retries = Random(seed), Counter(), Counter()
    uploads = [await add(images, "a", *TWO)]

    def job_ids():
        return [each.id for upload in uploads for each in upload.renditions]

    async def upload(dice):
        uploads.append(await replacing(images, f"{dice.getrandbits(64):x}", *TWO))

    async def cancel(dice):
        ends.update(job.id for job in await images.cancel(*dice.sample(job_ids(), len(uploads))))

    async def retry(dice):
        retries.update(job.id for job in await images.retry_failed(*dice.sample(job_ids(), len(uploads))))
        await images.end_pauses(*job_ids())

    async def work(dice):
        first = await (images.claim_next(HOUR) if dice.random() < 0.3 else images.claim(dice.choice(job_ids()), HOUR))
        for job in [first, *await images.claim_others(first, HOUR)] if first else []:
            if dice.random() < 0.5:
                assert await images.requeue(job.id, job.fence, HOUR, cause(ERROR), outage=True)
            else:
                ends[(await images.complete(job.id, job.fence, RESULT)).job.id] += 1

    async def complete(image):
        ids = [each.id for each in image.renditions]
        retries.update(job.id for job in await images.retry_failed(*ids))
        await images.end_pauses(*ids)
        ends.update([(await end(images, job))[0].id for job in await images.all_jobs([image.id]) if job.state])

    async def race(*actions):
        await asyncio.gather(*(action(Random(dice.random())) for action in dice.sample(actions, len(actions))))

    for _ in range(3):
        # A chain of three: the first gets the key after the second is accepted, and before the third is.
        await upload(dice)
        await upload(dice)
        await complete(uploads[-2])
        await race(upload, cancel, cancel, retry, work, work)
        await race(cancel, cancel, retry, work, work)
        for each in uploads[-2:]:
            await complete(each)
        assert await holder(images) == uploads[-1].id
        for _ in range(3):
            await race(upload, cancel, cancel, retry, work, work)
    ends.update(job.id for job in await images.cancel(*job_ids()))

    assert retries
    assert ends == retries + Counter(job_ids())
    jobs = await images.all_jobs([each.id for each in uploads])
    assert all(job.state is None for job in jobs)
    whole = [each.id for each in uploads if all(job.rendition.result for job in jobs if job.image_id == each.id)]
    assert await holder(images) == (whole or [uploads[0].id])[-1]
    events = await images.execute(select(EVENTS.c.image_id).where(EVENTS.c.type == "image.completed"))
    assert sorted(events.scalars()) == whole
    usage = (await world.http.get("/api/v1/usage", headers=ALICE)).json()
    files = [*uploads, *(job.rendition.result for job in jobs if job.rendition.result)]
    assert (usage["images"], usage["stored_bytes"]) == (len(uploads), sum(each.size_bytes for each in files))

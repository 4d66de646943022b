"""Both retry routes, over each database."""

from dataclasses import replace
from datetime import UTC, datetime
from unittest.mock import AsyncMock
from uuid import uuid4

import pytest

from cli.pictures.failed.find_jobs import FailedFilter, find_failed
from common.domain.images.rendition import AskedBy, Failure, FailureCode
from common.domain.jobs.job_selection import JobSelection
from common.errors import QuotaExceeded
from gateway.overview import read_overview
from tests.support.api.gateway import ADMIN, ALICE, BOB, running, slug
from tests.support.rows.builders import rendition_of, several, with_rendition
from tests.support.rows.image_stores import HOUR, RESULT

RETRIES = "/api/v1/retries"


@pytest.fixture
async def world(images):
    async with running() as world:
        stores = dict.fromkeys(("images", "jobs", "catalog", "renditions", "dispatch", "quotas"), images)
        world.app.state.gateway.ports = replace(world.ports, **stores)
        yield world


async def end(images, job_id, code):
    held = await images.claim(job_id, HOUR)
    if code:
        await images.fail(job_id, held.fence, Failure(code=FailureCode(code), detail="No."), HOUR)
    else:
        await images.complete(job_id, held.fence, RESULT)


async def ended(images, *codes, owner="alice"):
    """Returns an image with a rendition for each code.

    None stands for a completed one.
    """
    image = several(*("flip", "mirror", "grayscale")[: len(codes)], owner=owner)
    await images.add(image, HOUR)
    for rendition, code in zip(image.renditions, codes, strict=True):
        await end(images, rendition.id, code)
    return image


async def statuses(world, image):
    """Reads through the cache."""
    response = await world.http.get(f"/api/v1/images/{image.id}", headers=ADMIN)
    return [each["status"] for each in response.json()["renditions"].values()]


async def retry(world, image, who=ALICE):
    return await world.http.post(f"/api/v1/images/{image.id}/retry", headers=who)


async def test_an_owner_retries_only_the_failed_renditions(world, images):
    image = await ended(images, "time-limit", None, "attempts-exhausted")
    assert (await retry(world, image, BOB)).status_code == 404
    assert await statuses(world, image) == ["failed", "completed", "failed"]

    response = await retry(world, image)

    assert (response.status_code, response.json()["id"]) == (202, str(image.id))
    assert await statuses(world, image) == ["queued", "completed", "queued"]
    assert sum((await world.queue.depths()).values()) == 1
    assert (await retry(world, image)).status_code == 200


@pytest.mark.parametrize("images", ["sqlite"], indirect=True)
async def test_an_accounts_own_quota_limits_a_retry(world, images):
    image = await ended(images, "time-limit")
    await images.set_quota(image.owner, 1)

    assert slug(await retry(world, image))[1] == "quota-exceeded"


async def test_an_owners_retry_has_the_limits_of_a_new_rendition(world, images, monkeypatch):
    image = await ended(images, "time-limit")
    gateway = world.app.state.gateway
    gateway.renditions = replace(gateway.renditions, max_stored_bytes=image.size_bytes + 1)
    assert slug(await retry(world, image))[1] == "quota-exceeded"

    monkeypatch.setattr("common.domain.jobs.job.THROTTLED_FROM_FENCE", 1)
    assert (await retry(world, image)).status_code == 200

    await world.http.patch(f"/api/v1/images/{image.id}", headers=ALICE, json={"trashed": True})
    assert "in the trash" in (await retry(world, image)).json()["detail"]
    assert await statuses(world, image) == ["failed"]


async def test_retried_renditions_count_for_the_quota_together(images):
    image = await ended(images, "time-limit", "time-limit")
    now = datetime.now(UTC)
    expected = {image.renditions[0].id: 10, image.renditions[1].id: 20}

    with pytest.raises(QuotaExceeded):
        await images.retry_renditions(image, expected, now, image.size_bytes + 29)
    jobs = await images.retry_renditions(image, expected, now, image.size_bytes + 30)

    assert {job.id for job in jobs} == set(expected)
    assert (await images.usage("alice")).stored_bytes == image.size_bytes + 30


async def test_a_pass_tries_each_job_once_although_it_fails_again(world, images, monkeypatch):
    monkeypatch.setattr("common.usecases.retry_jobs.MAX_JOBS", 2)
    other = await ended(images, "corrupt-image")
    found = [await ended(images, "time-limit", owner=owner) for owner in "abcd"]

    first = (await world.http.post(RETRIES, headers=ADMIN, json={"code": "time-limit"})).json()
    for image in found[2:]:
        await end(images, image.id, "time-limit")
    going_on = {"cursor": first["next_cursor"]}
    assert (await world.http.post(RETRIES, headers=ADMIN, json=going_on | {"code": "corrupt-image"})).status_code == 422
    last = await world.http.post(RETRIES, headers=ADMIN, json=going_on)

    assert (first["jobs"], last.status_code, last.json()) == (2, 202, {"jobs": 2, "next_cursor": None})
    assert [(await images.job(each.id)).rendition.status for each in (other, *found)] == [
        "failed",
        "queued",
        "queued",
        "failed",
        "failed",
    ]


async def test_without_a_body_all_are_retried_in_one_write_and_readers_see_it(world, images, monkeypatch):
    found = [await ended(images, "time-limit"), await ended(images, None, "corrupt-image", owner="bob")]
    assert [await statuses(world, each) for each in found] == [["failed"], ["completed", "failed"]]
    monkeypatch.setattr(images, "retry_failed", write := AsyncMock(wraps=images.retry_failed))

    assert (await world.http.post(RETRIES, headers=ADMIN)).json() == {"jobs": 2, "next_cursor": None}

    assert [await statuses(world, each) for each in found] == [["queued"], ["completed", "queued"]]
    assert write.await_count == 1


async def test_the_command_finds_a_links_failure_by_either_id(world, images):
    image = await ended(images, None)
    await ended(images, "time-limit")
    linked = with_rendition(rendition_of(await images.job(image.id), "mirror"), asked_by=AskedBy.LINK)
    await images.add_rendition(linked, None, HOUR, 5)
    await end(images, linked.id, "time-limit")

    for given in (image.id, linked.id):
        found = find_failed(world.app.state.gateway.ports, FailedFilter(ids=frozenset([given])))
        assert [job.id async for job in found] == [linked.id]


async def test_codes_that_are_stored_alike_are_told_apart(images):
    codes = FailureCode.MISSING_FONT, FailureCode.LIMIT_EXCEEDED, FailureCode.CANCELLED
    image = await ended(images, *codes)

    for code, rendition in zip(codes, image.renditions, strict=True):
        assert await images.job_ids(JobSelection(state="failed", code=code), before=None, limit=5) == (
            [rendition.id],
            None,
        )


@pytest.mark.parametrize(
    ("who", "body", "status", "words"),
    [
        (ALICE, {}, 403, "admin"),
        (ADMIN, {"code": "bad-luck"}, 422, "attempts-exhausted"),
        (ADMIN, {"cursor": "x"}, 422, "without a cursor"),
        (ADMIN, {"state": "delayed", "code": "time-limit"}, 422, "leave out the code"),
        (ADMIN, {"owner": ""}, 422, "owner"),
        (ADMIN, {"codes": []}, 422, "codes"),
    ],
)
async def test_a_refusal_says_what_is_right(who, body, status, words):
    async with running() as world:
        response = await world.http.post(RETRIES, headers=who, json=body)

    assert slug(response)[0] == status
    assert words in response.json()["detail"]


async def test_the_overview_shows_a_retry_at_once(monkeypatch):
    async with running() as world:
        monkeypatch.setattr(read_overview, "read_overview", read := AsyncMock(wraps=read_overview.read_overview))
        for _ in range(2):
            await world.http.get("/api/v1/overview", headers=ADMIN)
            await world.http.post(RETRIES, headers=ADMIN)

    assert read.await_count == 2


async def test_a_rendition_whose_watermark_is_gone_does_not_block_the_others(world, images):
    image = several("flip", f"watermark:{uuid4()}", owner="alice")
    await images.add(image, HOUR)
    for rendition in image.renditions:
        await end(images, rendition.id, "attempts-exhausted")

    assert (await retry(world, image)).status_code == 202
    assert await statuses(world, image) == ["queued", "failed"]
    assert (await retry(world, image)).status_code == 422


@pytest.mark.parametrize("code", ["time-limit", "cancelled"])
async def test_a_jobs_id_retries_only_that_job(world, images, code):
    image = await ended(images, code, code, code)
    body = {"job_id": str(image.renditions[1].id)}

    for queued in (1, 0):
        response = await world.http.post(RETRIES, headers=ADMIN, json=body)
        assert response.json() == {"jobs": queued, "next_cursor": None}

    assert await statuses(world, image) == ["failed", "queued", "failed"]


async def test_a_dry_run_only_counts_and_its_cursor_retries_nothing(world, images, monkeypatch):
    monkeypatch.setattr("common.usecases.retry_jobs.MAX_COUNTED", 2)
    image = await ended(images, "time-limit", "time-limit", "time-limit")

    first = (await world.http.post(RETRIES, headers=ADMIN, json={"dry_run": True})).json()
    going_on = {"cursor": first["next_cursor"]}
    last = (await world.http.post(RETRIES, headers=ADMIN, json=going_on | {"dry_run": True})).json()

    assert (first["jobs"], last) == (2, {"jobs": 1, "next_cursor": None})
    assert (await world.http.post(RETRIES, headers=ADMIN, json=going_on)).status_code == 422
    assert await statuses(world, image) == ["failed"] * 3

"""A ticket's holder is a stranger: they can't use up what is the owner's, and learn nothing about the owner."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from common.adapters.rate_limiter import WindowRateLimiter
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.api.gateway import ALICE, PICTURE, running, slug
from tests.support.api.tickets import TICKETS, send, ticket

FORM = {"Content-Type": "multipart/form-data; boundary=mark"}


@pytest.fixture
async def world():
    async with running(max_concurrent_uploads=20) as world:
        yield world


@asynccontextmanager
async def under_way(requests):
    """Yields the requests' tasks when each has ended or waits.

    The fakes do no I/O, so that takes some turns of the loop.
    """
    tasks = [asyncio.create_task(each) for each in requests]
    for _ in range(200):
        await asyncio.sleep(0)
    try:
        yield tasks
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def stalled(world, urls, method="POST"):
    async def body():
        yield b"--mark\r\n"
        await asyncio.Event().wait()

    return under_way(
        world.http.request(method, url, content=body(), headers=FORM | {"Idempotency-Key": str(number)})
        for number, url in enumerate(urls)
    )


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["new", "used up", "direct"])
async def test_stalled_uploads_with_one_ticket_leave_room_for_the_owner_and_other_visitors(world, kind):
    url = await ticket(world)
    if kind == "used up":
        await send(world, url)
    if kind == "direct":
        url = (await world.http.post(UPLOADS, headers=ALICE, json=announcement(PICTURE))).json()["upload"]["url"]

    async with stalled(world, [url] * 200, "PUT" if kind == "direct" else "POST") as tasks:
        assert world.app.state.gateway.limits.uploads.running == 5
        assert slug(tasks[-1].result()) == (503, "unavailable")
        assert [(await world.upload()).status_code, (await send(world, await ticket(world))).status_code] == [202, 202]


async def test_stalled_uploads_with_many_tickets_leave_room_for_the_owner(world):
    async with stalled(world, [await ticket(world) for _ in range(60)]) as tasks:
        refused = next(task.result() for task in tasks if task.done())
        assert slug(refused) == (503, "unavailable")
        assert (await world.upload()).status_code == 202
        assert "of them yours" not in refused.text


@pytest.mark.slow
async def test_a_page_may_send_all_its_uploads_at_once(world):
    url = await ticket(world, max_uploads=100)
    assert {each.status_code for each in await asyncio.gather(*(send(world, url) for _ in range(100)))} == {202}


@pytest.mark.slow
async def test_one_ticket_has_a_hundred_waits(world):
    own = (await send(world, await ticket(world))).headers["Location"]

    async with under_way(world.http.get(own, headers={"Prefer": "wait=30"}) for _ in range(103)) as tasks:
        assert [task.result().status_code for task in tasks if task.done()] == [200] * 3


async def test_only_new_images_count_against_the_owners_rate(world):
    url = await ticket(world, max_uploads=9)
    key = {"Idempotency-Key": "1"}
    world.app.state.gateway.ports = replace(world.ports, limiter=WindowRateLimiter(8, 3600))

    responses = [await world.http.post(url), await send(world, url, b"text")]
    responses += await asyncio.gather(*(send(world, url, headers=key) for _ in range(5)))
    responses += [await send(world, url, PICTURE + b"x", headers=key), await world.http.post(url)]

    assert [each.status_code for each in responses] == [415, 415, *[202] * 5, 409, 429]
    assert [(await world.get("/api/v1/usage")).status_code for _ in range(8)] == [200] * 7 + [429]


async def test_a_full_quota_is_refused_without_its_figures():
    async with running(max_stored_bytes=len(PICTURE) + 10) as world:
        await world.uploaded(processing="none")
        response = await send(world, await ticket(world))

    assert slug(response) == (409, "quota-exceeded")
    assert not any(char.isdigit() for char in response.json()["detail"])


@pytest.mark.parametrize("terms", [{}, {"processing": "none"}, {"renditions": {"thumb": "resize:20"}}])
async def test_the_holder_sees_nothing_that_the_owner_adds_later(world, terms):
    url = await ticket(world, **terms)
    key = {"Idempotency-Key": "1"}
    first = await send(world, url, headers=key)
    image = f"/api/v1/images/{first.json()['id']}"

    changes = [await world.http.patch(image, headers=ALICE, json={"filename": "suspected fraud.jpg"})]
    for name in ("internal", "thumb", "default"):
        changes.append(
            await world.http.put(f"{image}/renditions/{name}", headers=ALICE, json={"processing": "resize:33"})
        )

    assert all(each.is_success for each in changes)
    for again in (await world.http.get(first.headers["Location"]), await send(world, url, headers=key)):
        assert (again.json()["filename"], list(again.json()["renditions"])) == (
            "cat.jpg",
            list(first.json()["renditions"]),
        )
        assert "resize:33" not in again.text


@pytest.mark.slow
async def test_the_quota_bounds_tickets_and_they_take_no_room_from_pictures():
    options = {"metadata": {"note": "😀" * 1000}, "processing": "none"}
    async with running(max_stored_bytes=1 << 20) as world:
        responses = [await world.http.post(TICKETS, headers=ALICE, json=options) for _ in range(90)]

        assert slug(responses[-1]) == (409, "quota-exceeded")
        assert "expires_in" in responses[-1].json()["detail"]
        assert (await send(world, responses[0].json()["url"])).status_code == 202

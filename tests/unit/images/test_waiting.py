"""`Prefer: wait`: the response comes as soon as there is news, and never later than the client asked."""

import asyncio
import itertools
from contextlib import ExitStack
from uuid import UUID

import httpx
import pytest
from starlette.datastructures import Headers

from common.adapters.memory import MemoryStatusNotifier
from common.domain.ids import uuid7
from gateway.responses.waiting import wait_seconds
from tests.support.api.gateway import ALICE, BOB, RESULT, World, running, slug
from tests.support.polling import eventually
from tests.support.virtual_time import in_virtual_time, now


@pytest.mark.parametrize(
    ("preferences", "expected"),
    [
        (["wait=5"], 5),
        (["wait=31"], 30),
        (["Wait = 7"], 7),
        (['wait="8"'], 8),
        (["respond-async, wait=9"], 9),
        (["respond-async", "wait=10; foo=bar"], 10),
        (["wait=1, wait=2"], 1),
        (["wait=0"], 0),
        (["wait=" + "9" * 1000], 30),
        (["wait = 7 ; strictly"], 7),
        (["wait=", "wait=3"], 3),
        (["wait=" + "9" * 20_000], None),
        ([""], None),
        (["wait"], None),
        (["wait=-1"], None),
        (["wait=1.5"], None),
        (["wait=٥"], None),
        (["waiting=5"], None),
        ([], None),
    ],
)
def test_how_long_to_wait(preferences: list[str], expected: int | None) -> None:
    headers = Headers(raw=[(b"prefer", value.encode()) for value in preferences])

    assert wait_seconds(headers) == expected


def _waiting(world: World, image_id: UUID, path: str = "", seconds: int = 20) -> asyncio.Task[httpx.Response]:
    headers = ALICE | {"Prefer": f"wait={seconds}"}
    return asyncio.create_task(world.http.get(f"/api/v1/images/{image_id}{path}", headers=headers))


async def _somebody_waits(world: World) -> None:
    async def waits() -> bool:
        return bool(world.notifier)

    await eventually(waits, "somebody to wait")


@pytest.mark.parametrize("path", ["", "/status"])
@in_virtual_time
async def test_a_final_state_ends_the_wait(world: World, path: str) -> None:
    image_id = await world.uploaded()
    waiting = _waiting(world, image_id, path)
    await _somebody_waits(world)

    await world.complete(image_id)
    await world.notifier.notify(image_id)

    response = await asyncio.wait_for(waiting, 5)
    assert response.json()["status"] == "completed"
    assert response.headers["Preference-Applied"] == "wait=20"


@in_virtual_time
async def test_a_deletion_ends_the_wait(world: World) -> None:
    image_id = await world.uploaded()
    waiting = _waiting(world, image_id)
    await _somebody_waits(world)

    assert (await world.http.delete(f"/api/v1/images/{image_id}", headers=ALICE)).status_code == 200

    assert slug(await asyncio.wait_for(waiting, 5)) == (404, "not-found")


@in_virtual_time
async def test_a_stopping_gateway_ends_the_wait(world: World) -> None:
    image_id = await world.uploaded()
    waiting = _waiting(world, image_id)
    await _somebody_waits(world)

    world.app.state.gateway.stopping.set()

    response = await asyncio.wait_for(waiting, 5)
    assert (response.status_code, response.json()["status"]) == (200, "queued")
    assert not world.notifier


@in_virtual_time
async def test_when_the_time_is_over_it_says_what_is(world: World) -> None:
    image_id = await world.uploaded()
    started = now()

    response = await _waiting(world, image_id, seconds=1)

    assert now() - started >= 1
    assert (response.status_code, response.json()["status"], response.headers["Retry-After"]) == (200, "queued", "1")


@in_virtual_time
async def test_a_final_or_foreign_image_is_not_waited_for(world: World) -> None:
    image_id = await world.completed()
    started = now()

    done = await _waiting(world, image_id)
    foreign = await world.http.get(f"/api/v1/images/{image_id}", headers=BOB | {"Prefer": "wait=20"})

    assert (done.status_code, foreign.status_code) == (200, 404)
    assert now() - started < 5


@in_virtual_time
async def test_head_waits_as_get_does(world: World) -> None:
    image_id = await world.uploaded()
    waiting = asyncio.create_task(world.get("/status/{}", image_id, "HEAD", Prefer="wait=20"))
    await _somebody_waits(world)

    await world.complete(image_id)
    await world.notifier.notify(image_id)

    response = await asyncio.wait_for(waiting, 5)
    assert (response.status_code, response.headers["Preference-Applied"]) == (200, "wait=20")
    assert "Retry-After" not in response.headers


@in_virtual_time
async def test_a_client_with_the_current_etag_waits_for_a_change(world: World) -> None:
    # given two who have what there is
    image_id = await world.uploaded()
    tag = (await world.get("/status/{}", image_id)).headers["ETag"]
    short = asyncio.create_task(world.get("/status/{}", image_id, Prefer="wait=1", If_None_Match=tag))
    long = asyncio.create_task(world.get("/status/{}", image_id, Prefer="wait=20", If_None_Match=tag))

    # when the time of one is over
    unchanged = await short
    assert (unchanged.status_code, unchanged.headers["Preference-Applied"]) == (304, "wait=1")
    assert unchanged.headers["ETag"] == tag

    # and then there is something new for the other
    await world.complete(image_id)
    await world.notifier.notify(image_id)
    changed = await asyncio.wait_for(long, 5)
    assert (changed.status_code, changed.json()["status"]) == (200, "completed")


@pytest.mark.parametrize(("path", "accepted"), [("", "image/*"), ("/renditions/default", "*/*")])
@in_virtual_time
async def test_a_picture_can_be_waited_for(world: World, path: str, accepted: str) -> None:
    image_id = await world.uploaded()
    waiting = asyncio.create_task(world.get("/api/v1/images/{}" + path, image_id, Prefer="wait=20", Accept=accepted))
    await _somebody_waits(world)

    await world.complete(image_id)
    await world.notifier.notify(image_id)

    response = await asyncio.wait_for(waiting, 5)
    assert (response.status_code, response.content) == (200, RESULT)
    assert response.headers["Preference-Applied"] == "wait=20"


@in_virtual_time
async def test_a_406_is_returned_without_waiting(world: World) -> None:
    image_id = await world.uploaded()
    started = now()

    for path in ("/api/v1/images/{}", "/status/{}"):
        assert slug(await world.get(path, image_id, Prefer="wait=20", Accept="text/html")) == (406, "not-acceptable")
    assert slug(await world.get("/api/v1/images/{}/content", image_id, Prefer="wait=20")) == (409, "not-ready")

    assert now() - started < 5


@in_virtual_time
async def test_a_wait_beyond_the_limit_returns_at_once() -> None:
    async with running(max_concurrent_waits=1) as world:
        # given one who waits
        image_id = await world.uploaded()
        waiting = _waiting(world, image_id)
        await _somebody_waits(world)

        # then the next request returns at once, and its response doesn't claim a wait
        started = now()
        declined = await _waiting(world, image_id)
        assert now() - started < 5
        assert (declined.status_code, declined.json()["status"], declined.headers["Retry-After"]) == (
            200,
            "queued",
            "1",
        )
        assert "Preference-Applied" not in declined.headers

        # and when the first request has ended, there is room again
        await world.complete(image_id)
        await world.notifier.notify(image_id)
        await asyncio.wait_for(waiting, 5)
        another = await world.uploaded()
        waiting = _waiting(world, another)
        await _somebody_waits(world)
        world.app.state.gateway.stopping.set()
        assert "Preference-Applied" in (await asyncio.wait_for(waiting, 5)).headers


@in_virtual_time
async def test_nobody_waits_any_more_when_the_gateway_stops(world: World) -> None:
    image_id = await world.uploaded()
    world.app.state.gateway.stopping.set()
    started = now()

    response = await _waiting(world, image_id)

    assert response.status_code == 200
    assert now() - started < 5


@in_virtual_time
async def test_other_requests_are_served_while_many_waits_end() -> None:
    notifier = MemoryStatusNotifier()
    image_id = uuid7()
    woken = 0

    async def wait() -> None:
        nonlocal woken
        with notifier.subscribe(image_id) as notified:
            await notified.wait()
            woken += 1

    async with asyncio.TaskGroup() as tasks:
        for _ in range(100):
            tasks.create_task(wait())
        await asyncio.sleep(0)
        # Notifications that come meanwhile must not speed it up, nor let it begin again.
        seen = [woken]
        for _ in range(20):
            await notifier.notify(image_id)
            await asyncio.sleep(0)
            seen.append(woken)

    assert woken == 100
    assert max(after - before for before, after in itertools.pairwise(seen)) <= 10


@in_virtual_time
async def test_many_readers_of_one_image_do_not_delay_the_notification_of_another() -> None:
    notifier = MemoryStatusNotifier()
    crowded = uuid7()
    quiet = uuid7()
    with ExitStack() as readers:
        crowd = [readers.enter_context(notifier.subscribe(crowded)) for _ in range(100)]
        single, of_all = (readers.enter_context(notifier.subscribe(each)) for each in (quiet, None))

        # when they come one after the other, as from Redis
        await notifier.notify(crowded)
        assert of_all.is_set()
        await notifier.notify(quiet)

        assert single.is_set()
        assert not all(notified.is_set() for notified in crowd)
        await asyncio.wait_for(asyncio.gather(*(notified.wait() for notified in crowd)), 20)

"""Waiting for a final state: woken at once without polling, and polling only where nobody can wake."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
from prometheus_client import REGISTRY

from common.domain.accounts.principal import Principal
from common.domain.images.image import Image
from common.domain.images.rendition import FailureCode, ImageStatus
from common.errors import ImageNotFound, PictureRefused, Unavailable
from common.ports import Ports
from gateway.images import get_image as module
from gateway.images.delete_image import delete_image
from gateway.images.get_image import get_image, wait_until_final
from tests.support.polling import eventually
from tests.support.rows.builders import image_of
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.disturbed import Disturbed, Watched
from tests.support.worlds.world import ADMIN, ALICE, BOB, World

LONG = 60.0
# A wait that was to last LONG and is over within this was woken.
AT_ONCE = 10.0


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path)


async def wait(
    world: World, image: Image, seconds: float = LONG, ports: Ports | None = None, who: Principal = ALICE
) -> Image:
    ports = ports or world.ports
    async with asyncio.timeout(AT_ONCE):
        return await wait_until_final(ports, partial(get_image, ports, who, image.id), image.id, seconds)


@asynccontextmanager
async def waiting(world: World, image: Image, ports: Ports | None = None) -> AsyncIterator[asyncio.Task[Image]]:
    """Somebody waits, and does nothing else any more."""
    task = asyncio.create_task(wait(world, image, ports=ports))

    async def is_subscribed() -> bool:
        await asyncio.sleep(0)
        return bool(world.notifier)

    await eventually(is_subscribed, "a subscription")
    for _ in range(10):
        await asyncio.sleep(0)
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.wait([task])


def reads(watched: Disturbed) -> tuple[int, int]:
    """How often the cache was read, and how often the rows."""
    return watched.calls.count("cache.get") + watched.calls.count("cache.version"), watched.calls.count("images.get")


async def has_queried(watched: Disturbed, times: int) -> bool:
    await asyncio.sleep(0.001)
    return reads(watched)[0] >= times


async def forgotten(_: UUID) -> None:
    """Stands for a cache without the entry."""


async def unavailable(*_: Any, **__: Any) -> Any:
    raise Unavailable("something", "away")


@in_virtual_time
async def test_a_final_image_is_returned_at_once_with_one_read(world: World) -> None:
    for status in (ImageStatus.COMPLETED, ImageStatus.FAILED):
        image = await world.image_in(status)
        watched = Watched(world.ports)
        assert await wait(world, image, ports=watched.ports) == image_of([image])
        assert watched.calls == ["cache.get"]


@pytest.mark.parametrize("seconds", [0, -1])
@in_virtual_time
async def test_no_time_is_one_read(world: World, seconds: float) -> None:
    image = await world.image_in(ImageStatus.PROCESSING)
    watched = Watched(world.ports)
    assert await wait(world, image, seconds, watched.ports) == image_of([image])
    assert watched.calls == ["cache.get", "images.get", "cache.put"]


@pytest.mark.parametrize("status", [ImageStatus.COMPLETED, ImageStatus.FAILED])
@in_virtual_time
async def test_a_final_state_wakes_at_once_and_nobody_polled(world: World, status: ImageStatus) -> None:
    image = await world.submit()
    if status is ImageStatus.FAILED:
        world.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged.")
    watched = Watched(world.ports)
    async with waiting(world, image, watched.ports) as waiter:
        await world.process(image)
        found = await waiter
    assert found.status is status
    # one at the beginning, one when woken
    assert reads(watched) == (2, 1)
    assert not world.notifier


@in_virtual_time
async def test_a_deletion_wakes_at_once(world: World) -> None:
    image = await world.submit()
    async with waiting(world, image) as waiter:
        await delete_image(world.ports, ALICE, image.id)
        with pytest.raises(ImageNotFound):
            await waiter
    assert not world.notifier


@in_virtual_time
async def test_a_deletion_in_the_middle_of_the_render_wakes_at_once(world: World) -> None:
    image = await world.submit()
    async with waiting(world, image) as waiter:
        world.renderer.meanwhile = lambda: delete_image(world.ports, ADMIN, image.id)
        await world.process(image)
        with pytest.raises(ImageNotFound):
            await waiter


@in_virtual_time
async def test_many_wait_for_one_image_and_all_are_woken(world: World) -> None:
    image = await world.submit()
    other = await world.submit()
    watched = Watched(world.ports)
    waiters = [asyncio.create_task(wait(world, image, ports=watched.ports)) for _ in range(50)]
    async with waiting(world, other) as another:
        await world.process(image)
        assert {found.status for found in await asyncio.gather(*waiters)} == {ImageStatus.COMPLETED}
        assert not another.done()
        another.cancel()
        await asyncio.wait([another])
    # the rows are read once for the first state, and the cache has it for the others; the last one was put by the
    # worker
    assert reads(watched)[1] == 1
    assert not world.notifier


BEFORE_IT_SLEEPS = ["cache.get", "images.get", "cache.put"]


@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
@pytest.mark.parametrize(
    "call", range(1, len(BEFORE_IT_SLEEPS) + 1), ids=lambda call: f"{call}-{BEFORE_IT_SLEEPS[call - 1]}"
)
@pytest.mark.parametrize("is_deleted", [False, True], ids=["completed", "deleted"])
@in_virtual_time
async def test_a_change_at_any_moment_is_not_missed(world: World, call: int, *, is_deleted: bool, after: bool) -> None:
    image = await world.submit()

    async def change() -> None:
        await (delete_image(world.ports, ALICE, image.id) if is_deleted else world.process(image))

    disturbed = Disturbed(world.ports, call, change, after=after)
    try:
        found = await wait(world, image, ports=disturbed.ports)
    except ImageNotFound:
        assert is_deleted
    else:
        assert not is_deleted
        assert found.status is ImageStatus.COMPLETED
    assert disturbed.at == BEFORE_IT_SLEEPS[call - 1]
    assert reads(disturbed)[0] <= 2
    assert not world.notifier


@in_virtual_time
async def test_the_current_state_is_returned_after_the_timeout(world: World) -> None:
    image = await world.image_in(ImageStatus.PROCESSING)
    begin = now()
    assert await wait(world, image, 0.05) == image_of([image])
    assert 0.04 < now() - begin < AT_ONCE
    assert not world.notifier


@in_virtual_time
async def test_a_spurious_notification_does_not_end_the_wait(world: World) -> None:
    image = await world.submit()
    async with waiting(world, image) as waiter:
        await world.notifier.notify(image.id)
        await asyncio.wait([waiter], timeout=0.02)
        assert not waiter.done()
        await world.process(image)
        assert (await waiter).status is ImageStatus.COMPLETED


@in_virtual_time
async def test_nobody_waits_for_anothers_or_unknown_image(world: World) -> None:
    image = await world.submit()
    watched = Watched(world.ports)
    with pytest.raises(ImageNotFound):
        await wait(world, image, ports=watched.ports, who=BOB)
    assert not world.notifier
    assert (await wait(world, image, 0, who=ADMIN)).id == image.id


@in_virtual_time
async def test_a_wait_that_is_cancelled_leaves_no_subscription(world: World) -> None:
    image = await world.submit()
    async with waiting(world, image) as waiter:
        waiter.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiter
    assert not world.notifier


@in_virtual_time
async def test_without_the_cache_it_is_woken_all_the_same(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    image = await world.submit()
    monkeypatch.setattr(world.cache, "get", unavailable)
    monkeypatch.setattr(world.cache, "put", unavailable)
    watched = Watched(world.ports)
    async with waiting(world, image, watched.ports) as waiter:
        await world.process(image)
        assert (await waiter).status is ImageStatus.COMPLETED
    assert reads(watched)[1] == 2


@in_virtual_time
async def test_a_final_state_that_nobody_told_of_is_found_soon(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    before = REGISTRY.get_sample_value("image_processor_waits_total", {"result": "polled"})
    monkeypatch.setattr(module, "POLL_SECONDS", 0.01)
    image = await world.submit()
    async with waiting(world, image) as waiter:
        monkeypatch.setattr(world.notifier, "notify", unavailable)
        await asyncio.wait([waiter], timeout=0.03)
        assert not waiter.done()
        await world.process(image)
        assert (await waiter).status is ImageStatus.COMPLETED
    assert REGISTRY.get_sample_value("image_processor_waits_total", {"result": "polled"}) == before + 1


@in_virtual_time
async def test_waiting_readers_leave_the_database_alone(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    # given a cache that has forgotten the image
    monkeypatch.setattr(module, "POLL_SECONDS", 0.001)
    image = await world.submit()
    monkeypatch.setattr(world.cache, "get", forgotten)
    watched = Watched(world.ports)

    async with waiting(world, image, watched.ports):
        # when the reader has looked again many times
        await eventually(lambda: has_queried(watched, 20), "twenty looks")

    # then it has read the row once
    assert reads(watched)[1] == 1


@in_virtual_time
async def test_a_final_state_is_found_although_the_cache_lost_it_and_the_notification(world, monkeypatch):
    image = await world.submit()
    monkeypatch.setattr(world.cache, "get", forgotten)
    monkeypatch.setattr(world.notifier, "notify", unavailable)
    watched = Watched(world.ports)
    started = now()
    waiter = asyncio.create_task(
        wait_until_final(watched.ports, partial(get_image, watched.ports, ALICE, image.id), image.id, 30)
    )
    await asyncio.sleep(13)
    assert reads(watched)[1] == 3, "at the start, and then every six seconds"

    await world.process(image)

    assert (await waiter).status is ImageStatus.COMPLETED
    assert now() - started < 20


@in_virtual_time
async def test_without_the_database_it_is_unavailable(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    image = await world.submit()
    async with waiting(world, image) as waiter:
        monkeypatch.setattr(world.images, "get", unavailable)
        monkeypatch.setattr(world.cache, "get", unavailable)
        await world.notifier.notify(image.id)
        with pytest.raises(Unavailable):
            await waiter
    assert not world.notifier

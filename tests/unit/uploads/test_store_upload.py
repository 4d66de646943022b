"""Taking a picture in: what is accepted is safe, what is not leaves nothing behind."""

import asyncio
import dataclasses
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from sqlalchemy.exc import IntegrityError

from common.domain.images.image import Priority
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.domain.processings.processing import parse
from common.errors import IdempotencyMismatch, ImageNotFound, QuotaExceeded, Unavailable
from common.usecases.finish_deletion import finish_due_deletions
from gateway.images.delete_image import delete_image
from gateway.images.get_image import get_image
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.world import ADMIN, ALICE, BOB, STALE, World, submitted


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path)


async def unavailable(*_: Any, **__: Any) -> None:
    raise Unavailable("something", "away")


async def test_an_upload_is_stored_recorded_and_queued(world: World) -> None:
    image = await world.submit()

    assert (image.status, image.owner, image.priority) == (ImageStatus.UPLOADED, "alice", Priority.HIGH)
    stored = await world.images.get(image.id)
    assert stored is not None
    assert stored.status is ImageStatus.QUEUED
    assert list(world.blobs.objects.values()) == [b"a picture"]
    delivery = await anext(world.queue.deliveries(1))
    assert (delivery.priority, delivery.request_id) == (Priority.HIGH, "request-1")


@pytest.mark.parametrize(("port", "call"), [("blobs", "put"), ("images", "add")])
async def test_what_cannot_be_stored_or_recorded_leaves_nothing(
    world: World, port: str, call: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(getattr(world, port), call, unavailable)

    with pytest.raises(Unavailable):
        await world.submit()

    assert world.blobs.objects == {}


async def test_deleting_is_not_advised_for_a_picture_that_is_larger_than_the_quota(world: World) -> None:
    with pytest.raises(QuotaExceeded, match=r"results\. That is more than you may store at all\."):
        await submitted(world.ports, ALICE, world.upload, STALE, world.upload.size_bytes - 1)


async def test_an_upload_over_the_quota_leaves_nothing_and_can_be_sent_again(world: World) -> None:
    # given room for one picture and a half
    quota = world.upload.size_bytes * 3 // 2
    upload = dataclasses.replace(world.upload, idempotency_key="a key")
    first = await submitted(world.ports, ALICE, upload, STALE, quota)
    another = dataclasses.replace(upload, idempotency_key="another key")

    with pytest.raises(
        QuotaExceeded, match=r"You have stored 9 bytes of 13 bytes, and this picture needs up to 9 bytes"
    ):
        await submitted(world.ports, ALICE, another, STALE, quota)

    assert len(world.blobs.objects) == len(world.images.rows) == len(world.images.keys) == await world.waiting() == 1
    # the same upload again takes no room
    assert (await submitted(world.ports, ALICE, upload, STALE, quota)).id == first.id
    await delete_image(world.ports, ALICE, first.id)
    await submitted(world.ports, ALICE, another, STALE, quota)


async def test_a_row_that_was_committed_after_all_is_accepted(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    # given a database whose response to the commit is lost
    add = world.images.add

    async def commits_and_is_gone(*arguments: Any, **options: Any) -> None:
        await add(*arguments, **options)
        raise Unavailable("database", "gone")

    monkeypatch.setattr(world.images, "add", commits_and_is_gone)

    image = await world.submit()

    processed = await world.process(image)
    assert processed
    assert processed.status is ImageStatus.COMPLETED


async def test_a_commit_that_comes_too_late_leaves_nothing(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    # given a database that does not respond in time, and yet has the statement
    add = world.images.add
    late = list[tuple[Any, ...]]()

    async def hangs(*arguments: Any, **_: Any) -> None:
        late.append(arguments)
        raise Unavailable("database", "no answer in 10 s")

    monkeypatch.setattr(world.images, "add", hangs)
    with pytest.raises(Unavailable):
        await world.submit()

    # when it carries it out at last
    with pytest.raises(IntegrityError):
        await add(*late[0])

    # then nobody ever sees it
    assert world.blobs.objects == {}
    assert await world.images.page(ListFilter(), before=None, limit=10) == []
    world.let_pass(timedelta(minutes=11))
    await finish_due_deletions(world.ports)
    assert world.images.rows == {}


async def test_a_client_that_disconnects_midway_leaves_nothing(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    reached = asyncio.Event()

    async def hang(*_: Any, **__: Any) -> None:
        reached.set()
        await asyncio.Event().wait()

    monkeypatch.setattr(world.images, "add", hang)
    submitting = asyncio.create_task(world.submit())
    await reached.wait()
    assert len(world.blobs.objects) == 1

    submitting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await submitting

    assert world.blobs.objects == {}


async def test_an_upload_that_is_cancelled_during_the_write_leaves_nothing(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    put = world.blobs.put
    written = asyncio.Event()

    async def writes_and_hangs(*arguments: Any, **options: Any) -> None:
        await put(*arguments, **options)
        written.set()
        await asyncio.Event().wait()

    monkeypatch.setattr(world.blobs, "put", writes_and_hangs)
    submitting = asyncio.create_task(world.submit())
    await written.wait()
    assert len(world.blobs.objects) == 1

    submitting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await submitting

    assert world.blobs.objects == {}


@pytest.mark.parametrize(("port", "call"), [("queue", "publish"), ("images", "mark_published")])
async def test_a_publish_that_fails_is_no_reason_to_refuse(
    world: World, port: str, call: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(getattr(world, port), call, unavailable)

    image = await world.submit()

    # the dispatcher will find it
    assert await world.images.make_all_due() == 1
    assert image.status is ImageStatus.UPLOADED


async def test_who_may_see_an_image(world: World) -> None:
    image = await world.submit()

    for principal in (ALICE, ADMIN):
        # once from the rows and once from the cache
        for _ in range(2):
            assert (await get_image(world.ports, principal, image.id)).id == image.id
    with pytest.raises(ImageNotFound):
        await get_image(world.ports, BOB, image.id)


@pytest.mark.parametrize(("seconds", "is_cached"), [(0, True), (10, False)])
async def test_a_row_is_cached_only_if_it_was_read_quickly(
    world: World, seconds: int, is_cached: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Meanwhile, the cache may have had a newer version and forgotten it."""
    image = await world.submit()
    assert await world.cache.get(image.id) is None
    get = world.images.get
    clock = SimpleNamespace(monotonic=lambda: 100)

    async def takes_time(*arguments: Any) -> Any:
        clock.monotonic = lambda: 100 + seconds
        return await get(*arguments)

    monkeypatch.setattr("gateway.images.get_image.time", clock)
    monkeypatch.setattr(world.images, "get", takes_time)

    found = await get_image(world.ports, ALICE, image.id)

    assert found.id == image.id
    assert await world.cache.get(image.id) == (found if is_cached else None)


async def test_reads_go_on_without_the_cache(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    image = await world.submit()
    monkeypatch.setattr(world.cache, "get", unavailable)
    monkeypatch.setattr(world.cache, "put", unavailable)

    assert (await get_image(world.ports, ALICE, image.id)).status is ImageStatus.QUEUED


# ---- With an idempotency key


@pytest.fixture
def keyed(world: World) -> World:
    world.upload = dataclasses.replace(world.upload, idempotency_key="a key")
    return world


def objects_of(world: World) -> list[str]:
    return [key for _, key in world.blobs.objects]


async def test_a_repeated_upload_returns_the_first_image_in_its_current_state(keyed: World) -> None:
    first = await keyed.submit()

    for status in (ImageStatus.QUEUED, ImageStatus.COMPLETED):
        again = await keyed.submit()
        assert (again.id, again.status) == (first.id, status)
        await keyed.process(first)

    # then nothing new was stored, and the object of the second is gone again
    assert [key for key in objects_of(keyed) if "/" not in key] == [first.raw_key]
    assert list(keyed.images.rows) == [first.id]


@in_virtual_time
async def test_one_message_is_sent_for_uploads_with_one_key(keyed: World) -> None:
    responses = await asyncio.gather(*(keyed.submit() for _ in range(5)))

    assert len({image.id for image in responses}) == 1
    assert objects_of(keyed) == [responses[0].raw_key]
    deliveries = keyed.queue.deliveries(10)
    await anext(deliveries)
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.01):
            await anext(deliveries)


@pytest.mark.parametrize(
    "change",
    [
        {"sha256": "1" * 64},
        {"filename": "dog.jpg"},
        {"priority": Priority.LOW},
        {"processing": parse("resize:801|grayscale")},
    ],
    ids=lambda change: next(iter(change)),
)
async def test_a_key_of_another_upload_is_refused_and_leaves_nothing(keyed: World, change: dict[str, Any]) -> None:
    first = await keyed.submit()

    with pytest.raises(IdempotencyMismatch):
        await keyed.submit(dataclasses.replace(keyed.upload, **change))

    assert objects_of(keyed) == [first.raw_key]
    assert list(keyed.images.rows) == [first.id]
    assert (await keyed.submit()).id == first.id


async def test_the_same_processing_in_other_words_is_the_same_upload(keyed: World) -> None:
    first = await keyed.submit()

    in_other_words = dataclasses.replace(keyed.upload, processing=parse("resize:800|grayscale"), request_id="request-2")
    assert (await keyed.submit(in_other_words)).id == first.id


async def test_anothers_same_key_is_another(keyed: World) -> None:
    first = await keyed.submit()

    assert (await keyed.submit(principal=BOB)).id != first.id
    assert len(objects_of(keyed)) == 2


async def test_a_deletion_frees_the_key(keyed: World) -> None:
    first = await keyed.submit()
    await delete_image(keyed.ports, ALICE, first.id)

    second = await keyed.submit()

    assert second.id != first.id
    assert objects_of(keyed) == [second.raw_key]


async def test_without_the_object_store_the_same_upload_again_changes_nothing(
    keyed: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = await keyed.submit()
    monkeypatch.setattr(keyed.blobs, "put", unavailable)
    with pytest.raises(Unavailable):
        await keyed.submit()
    monkeypatch.undo()

    assert (await keyed.submit()).id == first.id
    assert objects_of(keyed) == [first.raw_key]


async def test_a_second_object_that_cannot_be_taken_back_is_no_reason_to_refuse(
    keyed: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = await keyed.submit()
    monkeypatch.setattr(keyed.blobs, "delete", unavailable)

    assert (await keyed.submit()).id == first.id

    # the sweeper takes it: no row names it
    assert len(objects_of(keyed)) == 2
    assert list(keyed.images.rows) == [first.id]

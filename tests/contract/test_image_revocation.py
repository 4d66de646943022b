"""How every ImageStore, including the fake, resolves an `add` that ended without a response."""

import asyncio
from contextlib import suppress
from datetime import timedelta

import pytest

from common.domain.images.deletion import Deletion
from common.domain.images.image import IdempotencyKey, Image
from common.domain.images.list_filter import ListFilter
from tests.support.rows.builders import image, image_of
from tests.support.rows.image_stores import HOUR, PAST, Make, claimed, completed, due, due_deletions, in_every_state
from tests.support.rows.stores import AllStores

KEY = IdempotencyKey(text="a key", fingerprint="1")
ROUNDS = 50
NO_TIME = timedelta(0)


async def add_too_late(images: AllStores, new: Image, key: IdempotencyKey | None = None) -> bool:
    """Returns whether the row was stored.

    What is raised is nobody's concern: whoever asked has gone.
    """
    with suppress(Exception):
        return (await images.add(new, PAST, key)).image.id == new.id
    return False


@in_every_state
async def test_a_stored_image_is_returned_and_left_unchanged(images: AllStores, make: Make) -> None:
    row = await make(images)
    assert await images.resolve_add(image_of([row]), PAST) == image_of([row])
    assert await images.get(row.id) == image_of([row])
    assert await due(images) == []
    assert await due_deletions(images) == []


async def test_an_add_resolved_as_lost_cannot_commit_later(images: AllStores) -> None:
    new = image()
    assert await images.resolve_add(new, HOUR) is None
    assert not await add_too_late(images, new)
    assert await images.get(new.id) is None
    assert list(await images.page(ListFilter(), before=None, limit=10)) == []
    assert await due(images) == []
    assert await images.claim(new.id, HOUR) is None


async def test_the_marker_of_a_failed_add_becomes_a_due_deletion_and_is_removed(images: AllStores) -> None:
    new = image()
    other = image()
    await images.resolve_add(new, HOUR)
    assert await due_deletions(images) == []
    await images.resolve_add(other, PAST)
    [marked] = await due_deletions(images)
    assert marked == Deletion(id=other.id, is_image=True, must_list=False, owner=other.owner, result_key=None)
    await images.remove(other.id)
    assert await due_deletions(images) == []


async def test_resolving_an_add_is_idempotent(images: AllStores) -> None:
    new = image()
    for _ in range(3):
        assert await images.resolve_add(new, PAST) is None
    assert [row.id for row in await due_deletions(images)] == [new.id]
    held = await claimed(images)
    for _ in range(3):
        assert await images.resolve_add(image_of([held]), PAST) == image_of([held])


async def test_a_deleted_image_is_not_found(images: AllStores) -> None:
    row = await completed(images)
    deleted = await images.mark_deleted(row.id, None, PAST)
    assert await images.resolve_add(image_of([row]), HOUR) is None
    assert await due_deletions(images) == deleted.deletions


async def test_an_upload_that_is_too_late_does_not_take_its_key(images: AllStores) -> None:
    new = image()
    await images.resolve_add(new, HOUR)
    assert not await add_too_late(images, new, KEY)
    other = image()
    assert (await images.add(other, HOUR, KEY)).image.id == other.id


@pytest.fixture
async def with_connections(images: AllStores) -> AllStores:
    await asyncio.gather(*(images.get(image().id) for _ in range(20)))
    return images


@pytest.mark.parametrize("with_key", [False, True])
async def test_resolving_an_add_that_is_still_running_gives_a_final_result(
    with_connections: AllStores, *, with_key: bool
) -> None:
    images = with_connections

    async def race(number: int) -> bool:
        new = image()
        key = IdempotencyKey(text=str(number), fingerprint="1") if with_key else None
        adding = asyncio.create_task(add_too_late(images, new, key))
        for _ in range(number % 5):
            await asyncio.sleep(0)
        found = await images.resolve_add(new, NO_TIME)
        is_stored = await adding
        assert (found is not None) is is_stored
        assert await images.get(new.id) == found
        return is_stored

    await asyncio.gather(*(race(number) for number in range(ROUNDS)))

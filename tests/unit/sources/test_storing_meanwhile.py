"""A new copy's file is stored while its first picture is rendered."""

import asyncio
from dataclasses import replace
from unittest.mock import patch

import pytest

from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.domain.sources.variant import SMALL_BYTES
from common.errors import Unavailable
from common.ports.blob_store import Bucket
from gateway.images import new_files
from gateway.state import Gateway
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import CAT, OLD, flush, images, label, made, shop, shown
from tests.support.polling import eventually

LARGE = OLD + bytes(SMALL_BYTES)


@pytest.fixture
async def world(monkeypatch):
    """The store holds new copies' files until `go` is set, and then raises `error`, if any."""
    monkeypatch.setattr("gateway.sources.store_copy.STORE_AGAIN_SECONDS", (0, 0))
    async with shop() as world:
        world.origin.files |= {"cat.jpg": LARGE, "dog.jpg": LARGE}
        world.go, world.error, world.held, put = asyncio.Event(), None, 0, world.blobs.put

        async def held_put(bucket, *arguments, durable=True, **how):
            if bucket is Bucket.RAW and not durable:
                world.held += 1
                await asyncio.wait_for(world.go.wait(), 20)
                if world.error:
                    raise world.error("object store", "it is stopped")
            await put(bucket, *arguments, durable=durable, **how)

        world.blobs.put = held_put
        assert await shown(world) == made(LARGE, "resize:32|quality:80")
        yield world
        await originals_at_last(world)


async def originals_at_last(world):
    world.go.set()
    await flush(world)
    return [content for (bucket, _), content in world.blobs.objects.items() if bucket is Bucket.RAW]


async def test_a_second_size_needs_neither_the_store_nor_the_origin(world):
    assert await shown(world, f"{CAT}?w=16") == made(LARGE, "resize:16|quality:80")
    assert (await originals_at_last(world), world.origin.opened, len(new_files.NEW_FILES)) == ([LARGE], ["cat.jpg"], 0)


async def test_another_gateway_fetches_the_file_and_a_failed_store_leaves_it(world):
    first = world.app.state.gateway
    new_files.NEW_FILES.clear()  # as in another process
    world.app.state.gateway = Gateway(world.settings, world.ports)
    assert await shown(world, f"{CAT}?w=16") == made(LARGE, "resize:16|quality:80")
    await flush(world)
    world.app.state.gateway = first
    world.error = Unavailable
    assert await originals_at_last(world) == [LARGE]


async def test_a_gateway_that_adds_the_same_file_too_late_renders_its_own_bytes(world):
    add_source_copy = world.images.add_source_copy

    async def add_after_another(image):
        other = Image.new(replace(image, id=uuid7()), {}, image.priority, image.created_at)
        assert await add_source_copy(other)
        return await add_source_copy(image)

    with patch.object(world.images, "add_source_copy", add_after_another):
        assert await shown(world, "/s/shop/dog.jpg?w=32") == made(LARGE, "resize:32|quality:80")
    assert (await originals_at_last(world), world.origin.opened) == ([LARGE] * 2, ["cat.jpg", "dog.jpg"])


async def test_a_failed_store_is_tried_again(world):
    def once(*arguments):
        world.error = None
        return Unavailable(*arguments)

    world.error = once
    assert (await originals_at_last(world), world.origin.opened) == ([LARGE], ["cat.jpg"])


async def test_the_next_size_repairs_a_failed_store(world):
    world.error = Unavailable
    assert await originals_at_last(world) == []
    await shown(world, f"{CAT}?w=16")
    assert await originals_at_last(world) == [LARGE]


async def test_a_copy_that_is_deleted_meanwhile_leaves_no_object(world):
    (image,) = await images(world)
    assert (await world.http.delete(f"/api/v1/images/{image['id']}", headers=ALICE)).is_success
    assert await originals_at_last(world) == []


async def test_pinning_waits_for_the_file(world):
    world.origin.files.clear()
    labelling = asyncio.create_task(label(world))
    assert not (await asyncio.wait([labelling], timeout=0.05))[0]
    world.go.set()
    assert (Bucket.RAW, await labelling) in world.blobs.objects.keys() - world.blobs.unsynced


@pytest.mark.parametrize(("bound", "value"), [("MAX_FILES", 1), ("MAX_BYTES", 2 * len(LARGE) - 1)])
async def test_a_file_beyond_the_bounds_is_stored_first(world, monkeypatch, bound, value):
    monkeypatch.setattr(new_files, bound, value)
    showing = asyncio.create_task(shown(world, "/s/shop/dog.jpg?w=32"))

    async def is_held():
        return world.held == 2

    await eventually(is_held, "the second file to reach the store")
    assert (len(new_files.NEW_FILES), len(await images(world))) == (1, 1)
    world.go.set()
    assert await showing == made(LARGE, "resize:32|quality:80")

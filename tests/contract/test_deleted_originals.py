"""An image that has lost its original keeps its results, on both databases."""

import asyncio
import random
from contextlib import suppress
from datetime import timedelta
from unittest.mock import patch

import pytest
from sqlalchemy import insert
from sqlalchemy.exc import DBAPIError

from common.adapters.sql.images.tables import RETIRED_RESULTS
from common.domain.ids import uuid7
from common.domain.images.original_deletion import Obstacle
from common.errors import ImageProcessorError, OriginalDeleted, Unavailable
from common.ports.blob_store import Bucket
from common.usecases.delete_originals import mark_originals_deleted, remove_originals
from common.usecases.finish_deletion import finish_due_deletions
from gateway.images.delete_image import delete_rendition
from gateway.images.remake_rendition import free_rendition
from tests.support.api.gateway import ADMIN, ALICE, BOB, ORIGINAL, PICTURE, RESULT, slug, unavailable
from tests.support.worlds.shelf import A, B, C, Shelf
from tests.support.worlds.world import RENDITIONS

RENDITION = "/api/v1/images/{}/renditions/small"


@pytest.fixture
def shelf(images, tmp_path):
    return Shelf(tmp_path, images)


async def delete(world, image_id, headers=ALICE):
    return await world.http.delete(ORIGINAL.format(image_id), headers=headers)


async def stored_bytes(world):
    return (await world.http.get("/api/v1/usage", headers=ALICE)).json()["stored_bytes"]


async def test_the_results_stay_and_the_quota_is_freed(world):
    image_id = await world.completed()
    assert await stored_bytes(world) == len(PICTURE) + len(RESULT)
    assert slug(await delete(world, image_id, BOB)) == (404, "not-found")

    deleted = await delete(world, image_id, ADMIN)

    assert deleted.json()["original_deleted_at"] is not None
    assert (await delete(world, image_id)).json() == deleted.json()
    assert list(world.blobs.objects.values()) == [RESULT]
    assert await stored_bytes(world) == len(RESULT)
    assert (await world.get("/image/{}", image_id)).content == RESULT
    assert slug(await world.get(ORIGINAL, image_id)) == (409, "original-deleted")
    assert slug(await world.http.get(ORIGINAL.format(image_id), headers=BOB)) == (404, "not-found")
    added = await world.http.put(RENDITION.format(image_id), headers=ALICE, json={"processing": C})
    assert slug(added) == (409, "original-deleted")

    assert (await world.get("/api/v1/images/{}", image_id, "DELETE")).status_code == 200
    assert (world.blobs.objects, await stored_bytes(world)) == ({}, 0)


async def test_a_batch_says_what_it_has_skipped(world):
    done = await world.completed()
    mark = await world.completed()
    lost = await world.completed()
    del world.blobs.objects[Bucket.PROCESSED, (await world.images.get(lost)).result.key]
    expected = {
        await world.uploaded(processing=f"watermark:{mark}"): Obstacle.UNFINISHED,
        await world.uploaded(processing="none"): Obstacle.NO_RENDITION,
        await world.failed(): Obstacle.FAILED,
        mark: Obstacle.WATERMARK,
        lost: Obstacle.RESULT_LOST,
        uuid7(): Obstacle.NO_IMAGE,
    }

    outcome = await mark_originals_deleted(world.ports, [done, *expected])

    assert ([image.id for image in outcome.images], outcome.skipped) == ([done], expected)
    assert slug(await delete(world, mark)) == (409, "original-needed")


async def test_a_worker_removes_the_object_after_an_outage(world):
    image_id = await world.completed()
    with patch.object(world.blobs, "delete", unavailable):
        assert (await delete(world, image_id)).status_code == 200
    with pytest.raises(Unavailable):
        await world.ports.originals.restore_original(image_id, None)

    await world.images.make_all_due()
    await finish_due_deletions(world.ports)

    assert list(world.blobs.objects.values()) == [RESULT]
    assert await world.images.scan_deletions(None, 10) == []


async def test_only_one_process_removes_an_original(world):
    image_id = await world.completed()
    [deletion] = (await world.images.delete_originals([image_id])).deletions

    claims = await asyncio.gather(*(world.images.claim_deletion(deletion.id) for _ in range(5)))

    assert sorted(claims) == [False] * 4 + [True]
    with pytest.raises(Unavailable):
        await world.images.version_to_restore(image_id)
    await world.images.remove(deletion.id)
    assert not await world.images.claim_deletion(deletion.id)


async def test_an_original_is_not_restored_if_a_deletion_may_have_taken_its_new_object(world):
    image_id = await world.completed()
    await delete(world, image_id)
    version = await world.images.version_to_restore(image_id)
    await world.images.remove((await world.images.delete_original_again(image_id)).id)

    with pytest.raises(Unavailable):
        await world.images.restore_original(image_id, None, version)
    assert await world.images.restore_original(image_id, None, await world.images.version_to_restore(image_id))


@pytest.mark.parametrize("seed", range(6))
async def test_no_job_outlives_the_original(shelf, seed):
    chance = random.Random(seed)
    image = await shelf.stored()
    requests = [
        lambda: shelf.add(image, "new", C),
        lambda: shelf.add(image, None, C),
        lambda: shelf.remake(image, B, A),
    ]

    async def ask(request):
        await asyncio.sleep(chance.random() / 100)
        with suppress(OriginalDeleted):
            await request

    async def delete_original():
        await remove_originals(shelf.ports, await mark_originals_deleted(shelf.ports, [image.id]))

    await asyncio.gather(ask(delete_original()), ask(requests[seed % 3]()))

    has_job = any(row.job.state for row in await shelf.images.scan(None, 100))
    assert has_job == (await shelf.images.get(image.id)).has_original


@pytest.mark.parametrize("seed", range(3))
async def test_in_any_order_no_only_copy_is_freed_and_the_quota_equals_what_is_stored(shelf, seed):
    chance = random.Random(seed)
    image = await shelf.stored()

    async def delete_original():
        await remove_originals(shelf.ports, await mark_originals_deleted(shelf.ports, [image.id]))

    async def ask(request):
        await asyncio.sleep(chance.random() / 200)
        with suppress(ImageProcessorError):
            await request()

    def steps():
        return f"resize:{chance.randrange(2, 6)}0"

    requests = [
        lambda: shelf.add(image, chance.choice([None, B, C]), steps()),
        lambda: shelf.remake(image, chance.choice([A, B]), steps()),
        lambda: delete_rendition(shelf.ports, image.id, chance.choice([B, C]), RENDITIONS),
        lambda: free_rendition(shelf.ports, image, chance.choice([B, C]), RENDITIONS),
    ]
    only_copies = {}
    for turn in range(8):
        chosen = chance.choices(requests, k=2) + chance.choices([delete_original], k=turn % 2)
        await asyncio.gather(*map(ask, chosen))
        await shelf.drain()
        if turn == 3:
            await delete_original()

        pictures = await shelf.pictures()
        assert only_copies.items() <= pictures.items()
        has_original = (await shelf.images.get(image.id)).has_original
        only_copies = {} if has_original else pictures
        stored = sum(len(shelf.results()[key]) for key in pictures) + has_original * image.size_bytes
        assert (await shelf.images.usage(image.owner)).stored_bytes == stored
    assert only_copies


async def test_an_earlier_release_cannot_retire_a_result_without_its_original(shelf):
    image = await shelf.stored()
    [deleted] = (await mark_originals_deleted(shelf.ports, [image.id])).images

    def retiring(seconds):
        at = deleted.original_deleted_at + timedelta(seconds=seconds)
        return insert(RETIRED_RESULTS).values(key=f"{image.id}/{seconds}", image_id=image.id, retired_at=at)

    await shelf.images.execute(retiring(-1))  # as `transfer` copies it
    with pytest.raises((DBAPIError, Unavailable), match="results must stay"):
        await shelf.images.execute(retiring(1))

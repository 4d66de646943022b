"""An image that has lost its original keeps its results, on both databases."""

import asyncio
import random
from contextlib import suppress
from unittest.mock import patch

import pytest

from common.domain.ids import uuid7
from common.domain.images.original_deletion import Obstacle
from common.errors import OriginalDeleted, Unavailable
from common.ports.blob_store import Bucket
from common.usecases.delete_originals import mark_originals_deleted, remove_originals
from common.usecases.finish_deletion import finish_due_deletions
from tests.support.api.gateway import ALICE, BOB, ORIGINAL, PICTURE, RESULT, slug, unavailable
from tests.support.worlds.shelf import A, B, C, Shelf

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

    deleted = await delete(world, image_id)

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

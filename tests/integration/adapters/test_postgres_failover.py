"""A promoted replica lacks the last commits of its primary.

That costs no picture.
"""

import asyncio
from dataclasses import replace
from datetime import timedelta
from hashlib import sha256
from unittest.mock import AsyncMock, patch

import pytest

from common.ports.blob_store import Bucket
from common.usecases.list_set_aside import list_set_aside
from gateway.images.delete_image import delete_image
from tests.support.servers.databases import opened
from tests.support.servers.replicas import replicated_database
from tests.support.worlds.world import ALICE, World
from worker.upkeep.sweep import sweep

pytestmark = pytest.mark.slow


@pytest.fixture
def servers():
    with replicated_database() as both:
        yield both


async def test_lost_commits_cost_no_picture(servers, tmp_path):
    (primary, replica), world = servers, World(tmp_path)
    async with opened(primary.url) as old, opened(replica.url) as new:
        before = replace(world.ports, **old.ports)
        after = replace(world.ports, **new.ports)
        claimed, completed, deleted = [await world.submit(ports=before) for _ in range(3)]
        await world.process(deleted, before)
        await asyncio.to_thread(replica.part_from, primary)

        await world.submit(ports=before)
        await world.process(completed, before)
        await delete_image(before, ALICE, deleted.id)

        async def fail_over_and_claim_again():
            world.renderer.meanwhile = None
            old.complete, old.job = new.complete, new.job
            with patch("tests.support.worlds.world.rendered", lambda _: b"by another encoder"):
                await world.process(claimed, after)

        world.renderer.meanwhile = fail_over_and_claim_again
        await world.process(claimed, before)
        await world.process(completed, after)

        # The deleted image is back without its files. The sweep names it, and it can be deleted again.
        assert (await sweep(after, timedelta(0), AsyncMock(return_value=True))).without_object == [deleted.id]
        await delete_image(after, ALICE, deleted.id)
        jobs = [await new.job(each.id) for each in (claimed, completed)]

    originals = {(Bucket.RAW, job.original.raw_key): job.original.sha256 for job in jobs}
    results = {(Bucket.PROCESSED, job.rendition.result.key): job.rendition.result.sha256 for job in jobs}
    [lost_upload] = [file.key async for file in list_set_aside(world.blobs)]
    stored = {key: sha256(content).hexdigest() for key, content in world.blobs.objects.items()}
    del stored[Bucket.RAW, lost_upload]
    assert stored == originals | results

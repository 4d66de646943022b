"""The object store's markers, for programs that start and for the workers' sweep."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from unittest.mock import AsyncMock

import pytest

from common.domain.ids import uuid7
from common.errors import Unavailable
from common.ports.blob_store import Bucket
from common.usecases.mark_store import Ownership, check_store_at_start, claim_store, read_ownership
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.world import World
from worker.upkeep.do_chores import UpkeepPolicy, sweep_if_due

POLICY = UpkeepPolicy(sweep_every=timedelta(0), grace=timedelta(0), keep_events_for=timedelta(days=1))


@pytest.fixture
def first(tmp_path):
    return World(tmp_path)


@pytest.fixture
def second(first, tmp_path):
    """Another database on the same store."""
    world = World(tmp_path)
    world.ports = replace(world.ports, blobs=first.blobs)
    return world


async def add_image(world):
    return await world.submit(world.upload_of(b"picture"), world.ports)


async def test_two_upgraded_installations_leave_each_others_originals(first, second):
    await add_image(first)
    image = await add_image(second)
    await check_store_at_start(first.ports)

    async def second_starts(_seconds):
        await check_store_at_start(second.ports)
        return True

    await sweep_if_due(first.ports, POLICY, second_starts)
    await sweep_if_due(first.ports, POLICY, AsyncMock(return_value=True))

    assert (Bucket.RAW, str(image.id)) in first.blobs.objects
    assert [await read_ownership(each.ports) for each in (first, second)] == [Ownership.SHARED] * 2


@pytest.mark.parametrize("call", ["put", "keys"])
async def test_a_marker_that_fails_stops_only_the_sweep(first, monkeypatch, call):
    await add_image(first)
    stray = Bucket.PROCESSED, f"{uuid7()}/1"
    first.blobs.objects[stray] = b"stray"
    working = getattr(first.blobs, call)

    def refuse_markers(bucket, key="", *more, **options):
        if key.startswith("used-by"):
            raise Unavailable("object store", "AccessDenied")
        return working(bucket, key, *more, **options)

    with monkeypatch.context() as patch:
        patch.setattr(first.blobs, call, refuse_markers)
        await check_store_at_start(first.ports)
        await sweep_if_due(first.ports, POLICY, AsyncMock(return_value=True))
    assert stray in first.blobs.objects

    await sweep_if_due(first.ports, POLICY, AsyncMock(return_value=True))
    assert stray not in first.blobs.objects


@in_virtual_time
async def test_a_store_that_hangs_stops_no_start(first, monkeypatch):
    monkeypatch.setattr(first.blobs, "check", asyncio.Event().wait)

    await asyncio.wait_for(check_store_at_start(first.ports), 5)

    assert await read_ownership(first.ports) is Ownership.UNMARKED


async def test_a_claim_removes_only_markers(first, second):
    await check_store_at_start(first.ports)
    image = await add_image(first)

    assert await claim_store(second.ports) == 1

    assert await read_ownership(second.ports) is Ownership.OWN
    assert (Bucket.RAW, str(image.id)) in first.blobs.objects

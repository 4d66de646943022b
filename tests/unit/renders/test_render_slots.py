"""How jobs and gateways' requests share a worker's render processes."""

import asyncio

import pytest

from common.domain.jobs.job import Lane
from tests.support.virtual_time import in_virtual_time
from worker.renders.render_slots import RenderSlots

JOBS = Lane("alice", False)
LINKS = Lane("alice", True)
UNSIGNED = Lane("alice", True, True)


async def render(slots, lane, started):
    async with slots.slot(lane):
        started.append(lane)
        await asyncio.sleep(1)


@pytest.mark.parametrize(("flood", "other"), [(JOBS, LINKS), (LINKS, JOBS), (JOBS, UNSIGNED)])
@in_virtual_time
async def test_jobs_and_requests_of_one_owner_take_turns(flood, other):
    slots = RenderSlots(1)
    started = []
    await asyncio.gather(*(render(slots, each, started) for each in [flood] * 6 + [other] * 2))
    assert started == [flood, flood, other, flood, other, flood, flood, flood]


@in_virtual_time
async def test_many_lanes_take_turns():
    slots = RenderSlots(1)
    started = []
    lanes = [Lane(name, True) for name in "abcde"]
    await asyncio.gather(*(render(slots, each, started) for each in lanes for _ in range(4)))
    assert set(started[:8]) == set(lanes)


@pytest.mark.parametrize(
    ("holder", "other", "at_once"),
    [(UNSIGNED, LINKS, 2), (LINKS, Lane("bob", True), 2), (LINKS, UNSIGNED, 1), (LINKS, JOBS, 1)],
)
@in_virtual_time
async def test_spare_slot_is_for_another_owner_or_beside_unsigned_work(holder, other, at_once):
    slots = RenderSlots(1)
    started = []
    both = asyncio.gather(render(slots, holder, started), render(slots, other, started))
    await asyncio.sleep(0.5)
    assert len(started) == at_once
    await both


@pytest.mark.parametrize("when", ["waiting", "granted", "rendering"])
@in_virtual_time
async def test_cancelled_render_loses_no_slot_and_adds_none(when):
    slots = RenderSlots(1)
    started = []
    async with slots.slot(LINKS):
        cancelled, *others = (asyncio.create_task(render(slots, LINKS, started)) for _ in range(3))
        await asyncio.sleep(0.1)
        if when == "waiting":
            cancelled.cancel()
            await asyncio.sleep(0.1)
    if when == "rendering":
        await asyncio.sleep(0.1)
    cancelled.cancel()
    await asyncio.sleep(0.5)
    assert len(started) == 1 + (when == "rendering")
    await asyncio.wait_for(asyncio.gather(*others), 3)

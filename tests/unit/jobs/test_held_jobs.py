"""Which held job gets a process."""

import asyncio

from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.world import World
from worker.jobs.claim import NotBegun
from worker.jobs.held_jobs import HeldJobs


@in_virtual_time
async def test_a_job_that_was_claimed_too_early_is_released(tmp_path):
    world = World(tmp_path)
    job = await world.images.job((await world.submit()).id)
    held = HeldJobs(1)

    async def render():
        with held.holding(job, is_for_spare=False) as claim:
            async with held.process(claim, job):
                await asyncio.sleep(1)

    ends = await asyncio.gather(render(), render(), render(), return_exceptions=True)
    assert [type(each) for each in ends] == [type(None), type(None), NotBegun]
    assert not held.unrendered

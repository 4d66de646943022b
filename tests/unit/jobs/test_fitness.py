"""When a worker takes no work."""

import asyncio

import pytest

from tests.support.virtual_time import in_virtual_time
from worker.jobs.fitness import Fitness


@pytest.mark.parametrize(("is_unfit", "job_seconds", "seconds"), [(False, 0.2, 0.2), (False, 60, 5), (True, 60, 1)])
@in_virtual_time
async def test_an_outage_pauses_claims(is_unfit, job_seconds, seconds):
    fitness = Fitness()
    fitness.record_check(is_unfit=is_unfit)
    fitness.pause_after_outage(job_seconds)
    await asyncio.sleep(seconds - 0.01)
    assert fitness.is_paused
    await asyncio.sleep(0.02)
    assert not fitness.is_paused

"""When a message leads to a claim."""

import pytest

from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.world import LEASE, World
from worker.jobs.claimer import NotClaiming


@in_virtual_time
async def test_a_worker_claims_nothing_while_it_defers_to_peers(tmp_path):
    world = World(tmp_path)
    job = await world.images.job((await world.submit()).id)
    claimer = world.claimer
    message = JobMessage(job_id=job.id, request_id="", queue=Priority.HIGH)
    claimer.fitness.defer_to_peers(True)
    with pytest.raises(NotClaiming):
        async with claimer.claiming(world.ports.jobs, message, LEASE):
            pass
    claimer.fitness.defer_to_peers(False)
    async with claimer.claiming(world.ports.jobs, message, LEASE) as [claim]:
        assert claim.job.id == job.id

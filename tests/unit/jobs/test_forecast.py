"""What a worker learns from its fetches and renders."""

import asyncio
from datetime import timedelta

import pytest

from tests.support.rows.builders import job, with_rendition
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.world import World
from worker.jobs.claim import Claim, now
from worker.jobs.forecast import Forecast


@in_virtual_time
async def test_one_slow_render_moves_the_forecast_by_a_quarter(tmp_path):
    world = World(tmp_path)
    submitted = await world.images.job((await world.submit()).id)
    forecast = Forecast(1)
    for seconds in (1, 0, 5):  # a job that never rendered teaches nothing
        forecast.learn_from_render(submitted, seconds)
    assert forecast.expected_seconds(submitted) == pytest.approx(2)


@in_virtual_time
async def test_slow_fetches_claim_ahead_unless_distrusted():
    forecast = Forecast(1)
    claims = [Claim(job(), now(), 0.01, False) for _ in range(3)]
    assert not forecast.needs_job(claims)
    forecast.learn_from_fetch(1)
    forecast.distrust()
    assert not forecast.needs_job(claims)
    await asyncio.sleep(2.1)
    assert forecast.needs_job(claims)


@pytest.mark.parametrize(("age_seconds", "is_batch"), [(0, False), (5, True)])
@in_virtual_time
async def test_only_a_backlog_is_claimed_in_batches(tmp_path, age_seconds, is_batch):
    world = World(tmp_path)
    submitted = await world.images.job((await world.submit()).id)
    claimed = with_rendition(submitted, updated_at=submitted.created_at + timedelta(seconds=age_seconds))
    forecast = Forecast(1)
    forecast.learn_from_render(submitted, 0.01)

    assert (forecast.batch_seconds(claimed, []) > 0) == is_batch

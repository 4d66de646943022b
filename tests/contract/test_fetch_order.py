"""Overlapping fetches on two gateways, in orders that seeds choose: the fetch that began last wins, whenever it ends.

FETCH_SEEDS=1000 runs that many seeds.
"""

import os

import pytest

from tests.support.by_path.fetch_histories import History, steps_of
from tests.support.by_path.held_fetches import LONG_SECONDS, held_service

SEEDS = range(int(os.environ.get("FETCH_SEEDS", "10")))
# The seeds of one test share a database and the gateways.
PER_TEST = 100


@pytest.mark.parametrize("first", SEEDS[::PER_TEST])
@pytest.mark.parametrize("max_age", [LONG_SECONDS, 0])
async def test_no_request_gets_what_an_overtaken_fetch_saw(images, max_age, first):
    # With every fourth seed, each request revalidates the copy.
    seeds = [seed for seed in SEEDS[first : first + PER_TEST] if (seed % 4 == 3) == (max_age == 0)]
    failed = {}
    async with held_service(images, max_age) as service:
        for seed in seeds:
            history = History(service, f"{seed}.jpg")
            await history.run(steps_of(seed))
            if history.faults:
                failed[seed] = "\n".join([*history.told, *history.faults])
    assert not failed, f"Seeds {list(failed)} fail. The shortest history:\n{min(failed.values(), key=len)}"

"""The gateway's one kind of limit: a size, a reserve, a queue and a deadline."""

import asyncio
import random
from contextlib import AsyncExitStack

import pytest

from common.errors import Unavailable
from gateway.admission import Limit
from tests.support.virtual_time import in_virtual_time


async def use(limit, account, order):
    async with limit.slot(account):
        order.append(account)
        await asyncio.sleep(0)


async def queued(limit, accounts, order):
    tasks = [asyncio.create_task(use(limit, account, order)) for account in accounts]
    await asyncio.sleep(0)
    return tasks


@pytest.mark.parametrize(("size", "expected"), [(200, [180, 10, 5]), (4, [3, 1, 0]), (2, [1, 1, 0]), (1, [1, 0, 0])])
@in_virtual_time
async def test_one_account_gets_nearly_all_and_others_share_the_reserve(size, expected):
    limit, got = Limit("jobs", size, 0), dict.fromkeys("abc", 0)
    async with AsyncExitStack() as held:
        for account in got:
            while limit.is_free_for(account):
                await held.enter_async_context(limit.slot(account))
                got[account] += 1

    assert list(got.values()) == expected


@in_virtual_time
async def test_waiting_accounts_alternate():
    limit, order = Limit("jobs", 1, 100), []
    async with limit.slot("a"):
        tasks = await queued(limit, "aaaabbc", order)
    await asyncio.gather(*tasks)

    assert "".join(order) == "abcabaa"


@in_virtual_time
async def test_a_full_queue_refuses_its_account_and_has_room_for_another():
    limit, order = Limit("jobs", 1, 10), []
    async with limit.slot("alice"):
        tasks = await queued(limit, ["alice"] * 10 + ["bob"], order)
    [refusal] = filter(None, await asyncio.gather(*tasks, return_exceptions=True))

    assert sorted(order) == ["alice"] * 9 + ["bob"]
    assert "10 of them yours" in refusal.detail
    assert "account 2bd806c97f0e has 1 of 1" in refusal.reason
    assert "alice" not in refusal.reason


@in_virtual_time
async def test_a_wait_ends_at_the_deadline_and_names_nobody_else_to_the_client():
    limit = Limit("jobs", 1, 10, deadline_seconds=0.01)
    async with limit.slot("alice"):
        with pytest.raises(Unavailable) as refusal:
            await use(limit, "bob", [])

        assert limit.waiting == 0
    assert "alice" not in refusal.value.detail


@pytest.mark.parametrize("seed", range(10))
@in_virtual_time
async def test_cancellations_at_any_moment_lose_no_slot(seed):
    dice, limit = random.Random(seed), Limit("jobs", 3, 1000, deadline_seconds=5)
    tasks = await queued(limit, dice.choices("abc", k=100), [])
    while unfinished := [task for task in tasks if not task.done()]:
        dice.choice(unfinished[:8]).cancel()
        await asyncio.sleep(0)
        assert limit.running <= 3

    assert (limit.running, limit.waiting) == (0, 0)
    assert all(task.cancelled() or task.exception() is None for task in tasks)

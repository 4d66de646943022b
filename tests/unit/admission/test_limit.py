"""The gateway's one kind of limit: a size, a reserve, a queue and a deadline."""

import asyncio
import random
from contextlib import suppress

import pytest

from common.domain.accounts.payer import Payer
from common.errors import Unavailable
from gateway.admission import Limit, Losses, Shares, WorkBound
from tests.support.virtual_time import in_virtual_time


async def use(limit, account, order):
    async with limit.slot(Payer(account)):
        order.append(account)
        await asyncio.sleep(0)


async def queued(limit, accounts, order):
    tasks = [asyncio.create_task(use(limit, account, order)) for account in accounts]
    await asyncio.sleep(0)
    return tasks


@in_virtual_time
async def test_a_full_queue_refuses_its_account_and_has_room_for_another():
    limit = Limit("jobs", Shares(1, 10))
    order = []
    async with limit.slot(Payer("alice")):
        tasks = await queued(limit, ["alice"] * 10 + ["bob"], order)
    [refusal] = filter(None, await asyncio.gather(*tasks, return_exceptions=True))

    assert sorted(order) == ["alice"] * 9 + ["bob"]
    assert "10 of them yours" in refusal.detail
    assert "account 2bd806c97f0e has 1 of 1" in refusal.reason
    assert "alice" not in refusal.reason


@in_virtual_time
async def test_a_wait_ends_at_the_deadline_and_names_nobody_else_to_the_client():
    limit = Limit("jobs", Shares(1, 10))
    async with limit.slot(Payer("alice")):
        with pytest.raises(Unavailable) as refusal:
            await use(limit, "bob", [])

        assert limit.waiting == 0
    assert "alice" not in refusal.value.detail


@pytest.mark.parametrize("seed", range(10))
@in_virtual_time
async def test_cancellations_at_any_moment_lose_no_slot(seed):
    dice = random.Random(seed)
    limit = Limit("jobs", Shares(3, 1000))
    tasks = await queued(limit, dice.choices("abc", k=100), [])
    while unfinished := [task for task in tasks if not task.done()]:
        dice.choice(unfinished[:8]).cancel()
        await asyncio.sleep(0)
        assert limit.running <= 3

    assert (limit.running, limit.waiting) == (0, 0)
    assert all(task.cancelled() or task.exception() is None for task in tasks)


@pytest.mark.parametrize("seed", range(10))
@in_virtual_time
async def test_no_slot_is_lost(seed, monkeypatch):
    """All times are multiples of one step, so that grants, deadlines and cancellations coincide."""
    monkeypatch.setattr("gateway.admission.limit.DEADLINE_SECONDS", 2)
    dice = random.Random(seed)
    limit = Limit("uploads", Shares(8, 10), Losses(), WorkBound(3))
    tasks = []

    async def use(account, idle_seconds, seconds, was_admitted=False):
        with suppress(Unavailable):
            async with limit.slot(Payer(account), was_admitted=was_admitted):
                if idle_seconds:
                    await asyncio.sleep(idle_seconds)
                with limit.working(), limit.working():
                    await asyncio.sleep(seconds)

    for _ in range(600):
        tasks.append(
            asyncio.create_task(use(dice.choice("aaabc"), *dice.choices([0, 0.25, 1], k=2), dice.random() < 0.1))
        )
        dice.choice([asyncio.Task.cancel, limit.renew, limit.note_departure, id])(dice.choice(tasks[-20:]))
        await asyncio.sleep(dice.choice([0, 0, 0, 0.25]))
        assert limit.running <= 8
    await asyncio.sleep(10)

    assert all(task.cancelled() or task.result() is None for task in tasks)
    again = asyncio.gather(*(use("a", 0, 1) for _ in range(5)))
    await asyncio.sleep(0.5)
    assert (limit.running, limit.waiting) == (3, 2)
    await again


@in_virtual_time
async def test_a_crowd_is_bounded_also_if_it_shared_an_admitted_fetch():
    limit = Limit("pictures", Shares(100, 100), Losses(), WorkBound(2))

    async def render():
        async with limit.slot(Payer("a"), was_admitted=True):
            with limit.working():
                await asyncio.sleep(1)

    crowd = asyncio.gather(*(render() for _ in range(50)))
    await asyncio.sleep(0.5)
    assert limit.running == 2
    await crowd


@pytest.mark.parametrize(
    ("estimates", "admitted"), [([0.25] * 20, 8), ([3] * 5, 2), ([3, 0.1, 0.1], 3), ([3, 3, 3, 0.1], 2)]
)
@in_virtual_time
async def test_two_seconds_of_work_get_in_at_once_but_pass_nobody(estimates, admitted):
    limit = Limit("pictures", Shares(100, 100), Losses(), WorkBound(2))

    async def render(seconds):
        async with limit.slot(Payer("a"), estimated_seconds=seconds):
            with limit.working():
                await asyncio.sleep(1)

    for _ in range(2):
        page = asyncio.gather(*map(render, estimates))
        await asyncio.sleep(0.5)
        assert limit.running == admitted
        await page
        await asyncio.sleep(1)


@pytest.mark.parametrize(("turn_seconds", "is_taken_for_slow"), [(0.1, False), (0.001, True)])
@in_virtual_time
async def test_a_busy_event_loop_is_not_taken_for_a_slow_client(turn_seconds, is_taken_for_slow):
    limit = Limit("uploads", Shares(100, 100), Losses(), WorkBound(1))

    async def receive():
        async with limit.slot(Payer("a")):
            await asyncio.sleep(10)

    async with limit.slot(Payer("a")):
        with limit.working():
            uploads = asyncio.gather(*(receive() for _ in range(10)))
            await asyncio.sleep(0)
    admitted = limit.running
    for _ in range(round(1 / turn_seconds)):
        asyncio.get_running_loop()._skipping.skipped += turn_seconds
        await asyncio.sleep(0)

    assert (limit.running > admitted) == is_taken_for_slow
    await uploads

"""Who goes next, with and without losses.

A request's first letter is its account.
"""

import asyncio

import pytest

from gateway.admission.fair_queue import FairQueue
from gateway.admission.losses import LOSS_SECONDS, LOSS_TURNS, MAX_LOSS_SECONDS, Losses
from tests.support.virtual_time import in_virtual_time


def queue_of(requests, losses=None):
    queue = FairQueue(losses)
    for request in requests.split():
        queue.add(request[0], request, goes_ahead=request.endswith("!"))
    return queue


def order_of(queue, is_ready=lambda _: True, load_of=lambda _: 0):
    order = []
    while request := queue.choose(is_ready, load_of):
        queue.remove(request[0], request)
        order.append(request)
    return " ".join(order)


@in_virtual_time
async def test_accounts_alternate_and_keep_their_order_however_long_they_wait():
    queue = queue_of("a1 a2 a3 b1 b2 c1", Losses())
    await asyncio.sleep(25)

    assert order_of(queue) == "a1 b1 c1 a2 b2 a3"


@in_virtual_time
async def test_the_ready_account_with_the_least_load_goes_first():
    assert order_of(queue_of("a1 b1 c1"), lambda account: account != "c", {"a": 2, "b": 1}.get) == "b1 a1"


@in_virtual_time
async def test_a_request_goes_ahead_only_of_its_own_account():
    assert order_of(queue_of("b1 a1 a2! a3!")) == "b1 a2! a3! a1"


@pytest.mark.parametrize(("left_after", "expected"), [(10, "a2 b1 a1 b2"), (9.5, "a2 b1 a1 b2"), (2, "a1 b1 a2 b2")])
@in_virtual_time
async def test_a_departure_turns_its_account_to_the_newest_unless_the_oldest_has_outlasted_it(left_after, expected):
    queue = queue_of("a1 a2 b1 b2", losses := Losses())
    await asyncio.sleep(10)
    losses.note_departure("a", left_after)

    assert order_of(queue) == expected


@in_virtual_time
async def test_nobody_outlasts_a_refusal_and_a_quick_departure_does_not_hide_it():
    losses = Losses()
    losses.note_refusal("a")
    losses.note_departure("a", 1)

    assert losses.is_at_risk("a", 29)


@pytest.mark.parametrize(
    ("seconds", "turns", "counts"),
    [(LOSS_SECONDS + 1, LOSS_TURNS, False), (1, 100, True), (20, 1, True), (MAX_LOSS_SECONDS + 1, 0, False)],
)
@in_virtual_time
async def test_a_loss_counts_for_some_seconds_and_turns(seconds, turns, counts):
    losses = Losses()
    losses.note_refusal("a")
    await asyncio.sleep(seconds)
    for _ in range(turns):
        losses.note_turn("a")

    assert losses.is_at_risk("a", seconds) == counts


@in_virtual_time
async def test_a_loss_does_not_reorder_a_page_that_comes_later():
    losses = Losses()
    losses.note_refusal("a")
    await asyncio.sleep(20)

    assert order_of(queue_of("a1 a2", losses)) == "a1 a2"

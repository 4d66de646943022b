"""Calls overlap up to a limit, and none outlives its caller."""

import asyncio

import pytest

from common.runtime.overlap import overlap
from tests.support.worlds.overlaps import Overlaps, let_others_run


async def test_results_keep_their_order_and_calls_their_limit():
    async def later_ones_first(number):
        for _ in range(20 - number):
            await asyncio.sleep(0)
        return number

    call = Overlaps(later_ones_first)
    assert await overlap(call, range(20), 3) == list(range(20))
    assert call.peak == 3


async def test_the_first_error_is_raised_after_the_running_calls_have_ended():
    ended = []

    async def fail(number):
        if number:
            await let_others_run()
        ended.append(number)
        raise KeyError(number)

    with pytest.raises(KeyError, match="0"):
        await overlap(fail, range(20), 3)
    assert ended == [0, 1, 2]


async def test_cancelling_the_caller_cancels_the_calls():
    call = Overlaps(lambda _: asyncio.Event().wait())
    caller = asyncio.create_task(overlap(call, range(20), 3))
    await let_others_run()

    caller.cancel()
    await asyncio.wait([caller])

    assert (caller.cancelled(), call.calls, call.running) == (True, 3, 0)

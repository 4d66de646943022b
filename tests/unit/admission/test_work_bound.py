"""How much work a limit lets in."""

import asyncio

from gateway.admission.work_bound import AHEAD_SECONDS, SPARE_PAYERS, WorkBound
from tests.support.virtual_time import in_virtual_time


def fill(work, account):
    while work.has_room_for(account):
        work.working.add(account, 1)
    return work.working.of[account]


@in_virtual_time
async def test_work_that_has_just_ended_raises_the_bound():
    work = WorkBound(2)
    fill(work, "a")
    work.count_success(0, has_worked=True)

    assert work.has_room_for("a")
    await asyncio.sleep(AHEAD_SECONDS + 0.01)
    assert not work.has_room_for("a")


@in_virtual_time
async def test_further_accounts_get_an_even_share_beyond_the_bound():
    work = WorkBound(6)

    assert [fill(work, account) for account in "abc"] == [6, 3, 2]


@in_virtual_time
async def test_the_number_of_working_accounts_has_a_bound():
    work = WorkBound(2)

    assert sum(bool(fill(work, str(account))) for account in range(50)) == 2 + SPARE_PAYERS


@in_virtual_time
async def test_starting_requests_hold_back_only_their_account():
    work = WorkBound(4)
    work.starting.add("stalled", 4)

    assert (fill(work, "stalled"), fill(work, "other")) == (0, 4)

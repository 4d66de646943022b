"""How much of a limit each account may have."""

import pytest

from gateway.admission import Shares


def fill(may_have, tally, accounts):
    for account in accounts:
        while may_have(account):
            tally.add(account, 1)
    return [tally.of[account] for account in accounts]


@pytest.mark.parametrize(("size", "expected"), [(200, [180, 10, 5]), (4, [3, 1, 0]), (2, [1, 1, 0]), (1, [1, 0, 0])])
def test_one_account_gets_nearly_all_and_others_share_the_reserve(size, expected):
    shares = Shares(size, 0)

    assert fill(shares.may_run, shares.running, "abc") == expected


def test_an_account_can_be_given_less():
    shares = Shares(100, 100, size_each=2, queue_each=5)

    assert fill(shares.may_run, shares.running, "ab") == [2, 2]
    assert fill(shares.may_wait, shares.waiting, "ab") == [5, 5]


def test_empty_slots_lengthen_the_queue():
    shares = Shares(200, 400)
    shares.running.add("a", 20)

    assert fill(shares.may_wait, shares.waiting, "a") == [520]

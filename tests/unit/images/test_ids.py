"""Ids tell when they were made, however many there are."""

import time
from uuid import RFC_4122

import pytest

from common.domain.ids import uuid7

NOW_MILLISECONDS = 1_900_000_000_000


def test_a_flood_of_ids_does_not_move_later_ones_into_the_future(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patched:
        patched.setattr(
            time, "time_ns", iter(range(NOW_MILLISECONDS * 10**6, (NOW_MILLISECONDS + 1) * 10**6, 1000)).__next__
        )
        ids = [uuid7() for _ in range(1000)]

    assert {(each.int >> 80, each.version, each.variant) for each in ids} == {(NOW_MILLISECONDS, 7, RFC_4122)}
    assert ids == sorted(ids)
    assert len({each.bytes[8:] for each in ids}) == len(ids)


def test_ids_follow_a_clock_that_is_set_back(monkeypatch):
    wrong_milliseconds = NOW_MILLISECONDS + 10**10
    with monkeypatch.context() as patched:
        patched.setattr(time, "time_ns", iter([wrong_milliseconds * 10**6, NOW_MILLISECONDS * 10**6]).__next__)
        ids = [uuid7(), uuid7()]

    assert [each.int >> 80 for each in ids] == [wrong_milliseconds, NOW_MILLISECONDS]

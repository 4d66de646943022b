"""The chaos audit allows an error at a path that was shown only as far as the manual does."""

import time

import httpx
import pytest

from tests.support.chaos.origin import DAMAGED, HALF_FILE, READABLE, Version, running_origin
from tests.support.chaos.visitors import UNAVAILABLE, Visitors


@pytest.mark.parametrize(
    ("files", "verdict"),
    [
        ([HALF_FILE], UNAVAILABLE),
        ([HALF_FILE, READABLE, HALF_FILE], UNAVAILABLE),
        ([HALF_FILE, HALF_FILE], None),
        ([DAMAGED, DAMAGED], None),
    ],
)
@pytest.mark.parametrize("status", ["415", "502"])
def test_an_old_picture_may_end_only_when_the_file_stays_unreadable(files, verdict, status):
    with running_origin() as origin:
        for file in files:
            origin.versions[0].append(Version(DAMAGED if file == DAMAGED else READABLE, time.monotonic()))
            origin.failure = HALF_FILE if file == HALF_FILE else None
            httpx.get(f"{origin.url}0.png")

        visitors = Visitors([], origin, seed=1, as_owner=dict, faults=None)
        now = time.monotonic()
        assert visitors._judge_error(0, status, shown=0, shown_at=now, began=now + 60) == verdict
        # A picture that is shown again afterwards has to stay.
        assert visitors._judge_error(0, status, shown=0, shown_at=now + 60, began=now + 61) == UNAVAILABLE

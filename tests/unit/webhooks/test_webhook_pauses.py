"""How long a delivery waits after an attempt that failed."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from common.domain.events.webhook import pause_after

NOW = datetime(2026, 11, 6, 8, tzinfo=UTC)


@pytest.mark.parametrize(
    ("attempts", "retry_after", "seconds"),
    [
        (1, "", 5),
        (9, "", 86_400),
        (1, "120", 120),
        (1, "120.5", 120.5),
        (2, "120", 300),
        (1, "Fri, 06 Nov 2026 09:00:00 GMT", 3600),
        (1, "Friday, 06-Nov-26 09:00:00 GMT", 3600),
        (1, "Fri Nov  6 09:00:00 2026", 3600),
        (1, "Fri, 06 Nov 2026 07:00:00 GMT", 5),
        (1, "9" * 400, 86_400),
        (1, "-60", 5),
        (1, "nan", 5),
        (1, "soon", 5),
    ],
)
def test_pauses_spread_over_a_fifth_more_than_was_planned_or_asked_for(attempts, retry_after, seconds):
    factors = [pause_after(attempts, retry_after, NOW).total_seconds() / seconds for _ in range(200)]

    assert 1 <= min(factors) < 1.05 < 1.15 < max(factors) <= 1.2


def test_the_tenth_attempt_is_the_last_whatever_the_receiver_asks_for():
    assert pause_after(10, "60", NOW) is None


@settings(derandomize=True, deadline=None)
@given(st.text() | st.builds("Fri, {} Nov {} 09:00:00 {:+}".format, st.integers(0, 40), st.integers(), st.integers()))
def test_any_header_gives_a_pause(retry_after):
    assert timedelta(seconds=5) <= pause_after(1, retry_after, NOW) <= timedelta(days=1.2)

from dataclasses import replace

import pytest

from bench.everyday.verdict import Figures, clearly_worse

USUAL = Figures(sent=96, failures=0, median_seconds=5, slowest_seconds=6, pages=4, whole_pages=4, top_seconds=2)


@pytest.mark.parametrize(
    ("base", "candidate", "worse"),
    [
        ({"failures": 2}, {"failures": 7}, ["failures"]),
        ({"failures": 20}, {"failures": 25}, []),
        ({}, {"failures": 1, "whole_pages": 3, "top_seconds": 3, "median_seconds": 7, "slowest_seconds": 8}, []),
        ({}, {"failures": 2, "whole_pages": 2}, ["whole pages"]),
        ({}, {"top_seconds": 6}, ["top 8"]),
        ({}, {"median_seconds": 10, "slowest_seconds": 12}, ["median", "slowest"]),
        pytest.param({"median_seconds": 1, "slowest_seconds": 19}, {}, [], id="the base starves some"),
        pytest.param(
            {"failures": 50, "top_seconds": 0, "median_seconds": 0, "slowest_seconds": 1}, {}, [], id="the base refuses"
        ),
    ],
)
def test_only_a_clear_loss_is_worse(base, candidate, worse):
    assert clearly_worse(replace(USUAL, **base), replace(USUAL, **candidate)) == worse

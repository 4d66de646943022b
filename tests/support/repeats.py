"""Rows of a table that only a release runs."""

import pytest


def repeats(*values):
    """Returns the values as parameters that `scripts/test --ci` leaves out.

    Another row must test the same behaviour of ours.
    """
    return [pytest.param(value, marks=pytest.mark.release) for value in values]

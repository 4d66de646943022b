"""Watches the calls of a real port."""

from unittest.mock import AsyncMock


def spy_on(port, name):
    """Returns a mock that passes the method's calls on, until the test gives it a `side_effect`."""
    spy = AsyncMock(wraps=getattr(port, name))
    setattr(port, name, spy)
    return spy


def first_arguments(spy):
    return [call.args[0] for call in spy.call_args_list]

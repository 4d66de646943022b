"""Marks the work whose reads must be as durable as its writes.

PostgreSQL shows a commit whose wait for the synchronous standby was cancelled, though a failover would undo it. So a
success or the deletion of a file can't rest on a plain read, or on a write that found nothing to change.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass


@dataclass(slots=True)
class _Block:
    confirms: bool


_BLOCK: ContextVar[_Block | None] = ContextVar("confirmed_reads", default=None)


@contextmanager
def confirmed_reads(*, enabled: bool = True) -> Iterator[None]:
    """Within the block, a store's call returns only when the standby has all that the call saw.

    Otherwise it raises Unavailable.
    """
    token = _BLOCK.set(block := _Block(enabled))
    try:
        yield
    finally:
        block.confirms = False  # for the tasks that outlive it
        _BLOCK.reset(token)


def reads_are_confirmed() -> bool:
    return (block := _BLOCK.get()) is not None and block.confirms

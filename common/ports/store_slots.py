"""Lets each method of a store say which of a gateway's slots it needs.

A method marked `@reads` waits for one of the payer's slots for reads, and raises Overloaded if it gets none. The
gateway names the payer with `WorkLimits.paid_by`. Without a payer, as in workers and commands, the method just runs.

A payer and a slot belong to one task. A task that it starts, such as a shared or shielded one, has neither, so it can't
be charged to a stranger, be refused halfway, or wait for its parent's slot.
"""

import asyncio
import inspect
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager, nullcontext
from contextvars import ContextVar
from enum import IntEnum, auto
from functools import wraps
from typing import Any, NamedTuple

from common.domain.accounts.payer import Payer
from common.ports.work_limits import Slots

type Call[**P, T] = Callable[P, Coroutine[Any, Any, T]]


class Pool(IntEnum):
    """The limits on the database and the object store.

    A task that holds a slot may wait only for one of a later pool, or two tasks could wait for each other. So a call
    takes no slot if its task holds one of the same pool, or of a later one.
    """

    SEARCHES = auto()
    CHANGES = auto()
    READS = auto()
    TRANSFERS = auto()


class _Bill(NamedTuple):
    payer: Payer
    pools: Mapping[Pool, Slots]
    task: object


_BILL: ContextVar[_Bill | None] = ContextVar("bill", default=None)
_marked_methods: set[object] = set()


class SlottedStore:
    """Refuses a subclass with a public method that doesn't say which slot it needs."""

    def __init_subclass__(cls) -> None:
        for name, method in vars(cls).items():
            if inspect.isfunction(method) and not name.startswith("_") and method not in _marked_methods:
                raise TypeError(f"Mark {cls.__name__}.{name} with @searches, @changes, @reads, @transfers or @no_slot.")


def charge_to(payer: Payer, pools: Mapping[Pool, Slots]) -> AbstractContextManager[object]:
    """Makes this task's calls within the `with` block take the payer's slots."""
    return _BILL.set(_Bill(payer, pools, asyncio.current_task()))


def searches[**P, T](method: Call[P, T]) -> Call[P, T]:
    """Marks a query that may read many rows."""
    return _with_slot(Pool.SEARCHES, method)


def changes[**P, T](method: Call[P, T]) -> Call[P, T]:
    """Marks a write to the database."""
    return _with_slot(Pool.CHANGES, method)


def reads[**P, T](method: Call[P, T]) -> Call[P, T]:
    """Marks a query for a few rows."""
    return _with_slot(Pool.READS, method)


def transfers[**P, T](method: Call[P, T]) -> Call[P, T]:
    """Marks a call to the object store."""
    return _with_slot(Pool.TRANSFERS, method)


def transfers_while_open[**P, T](
    method: Callable[P, AbstractAsyncContextManager[T]],
) -> Callable[P, AbstractAsyncContextManager[T]]:
    """Marks a method that opens an object. The slot is held until it is closed, so never wait for a client then."""

    @asynccontextmanager
    async def open_in_slot(*args: P.args, **kwargs: P.kwargs) -> AsyncIterator[T]:
        async with _slot(Pool.TRANSFERS), method(*args, **kwargs) as opened:
            yield opened

    @wraps(method)
    def call(*args: P.args, **kwargs: P.kwargs) -> AbstractAsyncContextManager[T]:
        return open_in_slot(*args, **kwargs) if _BILL.get() else method(*args, **kwargs)

    _marked_methods.add(call)
    return call


def no_slot[Method](method: Method) -> Method:
    """Marks a method that mostly answers from memory, or that health checks or the sweep need whatever the load."""
    _marked_methods.add(method)
    return method


def _with_slot[**P, T](pool: Pool, method: Call[P, T]) -> Call[P, T]:
    async def run_in_slot(*args: P.args, **kwargs: P.kwargs) -> T:
        async with _slot(pool):
            with _BILL.set(None):  # the slot also covers the calls that the method makes
                return await method(*args, **kwargs)

    # This is no coroutine itself, so that a call without a payer costs next to nothing.
    @wraps(method)
    def call(*args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, T]:
        return run_in_slot(*args, **kwargs) if _BILL.get() else method(*args, **kwargs)

    _marked_methods.add(inspect.markcoroutinefunction(call))
    return call


def _slot(pool: Pool) -> AbstractAsyncContextManager[None]:
    bill = _BILL.get()
    if bill is None or bill.task is not asyncio.current_task():
        return nullcontext()
    if any(slots.is_held() for each, slots in bill.pools.items() if each >= pool):
        return nullcontext()
    return bill.pools[pool].slot(bill.payer)

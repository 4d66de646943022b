"""The ports as one payer uses them: each call to a store or to the blob store takes one of that payer's slots.

`POOLS` says which slot a method takes.

Some work must not queue or be refused halfway, such as a change with its audit entry. Put it into `one_slot`. If it
starts further tasks, hold the limit's slot yourself and give it the plain ports, because a slot belongs to one task.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from functools import partial
from typing import Any, cast

from common.domain.accounts.payer import Payer
from common.ports import Ports
from common.ports.blob_store import Blob
from common.ports.work_limits import Slots, WorkLimits
from gateway.port_slots import POOLS, Pool

_LAST_POOL_FIRST = tuple(reversed(Pool))


def paid_ports(ports: Ports, limits: WorkLimits, payer: Payer) -> Ports:
    """Returns ports whose calls wait for the payer's slots, and raise Overloaded if they get none.

    A call takes no slot if its task already holds one of the same `Pool`, or of a later one.
    """
    return cast(Ports, _PaidPorts(ports, limits, payer))


def one_slot(ports: Ports, pool: Pool) -> AbstractAsyncContextManager[None]:
    """Holds one of the payer's slots for all calls in the block. Does nothing if the ports have no payer."""
    paid: object = ports
    return paid.slot(pool) if isinstance(paid, _PaidPorts) else nullcontext()


class _PaidPorts:
    def __init__(self, ports: Ports, limits: WorkLimits, payer: Payer) -> None:
        self._ports = ports
        self._limits = limits
        self._payer = payer

    def __getattr__(self, name: str) -> object:
        port = getattr(self._ports, name)
        return _PaidPort(port, POOLS[name], self.slot) if name in POOLS else port

    def slot(self, pool: Pool) -> AbstractAsyncContextManager[None]:
        for each in _LAST_POOL_FIRST:
            limit: Slots = getattr(self._limits, each)
            if limit.is_held():
                return nullcontext()
            if each is pool:
                break
        return limit.slot(self._payer)


class _PaidPort:
    def __init__(
        self, port: object, pools: dict[str, Pool | None], slot: Callable[[Pool], AbstractAsyncContextManager[None]]
    ) -> None:
        self._port = port
        self._pools = pools
        self._slot = slot

    def __getattr__(self, name: str) -> object:
        method = getattr(self._port, name)
        pool = self._pools[name]
        if pool is None:
            return method
        return partial(self._open if name == "open" else self._call, pool, method)

    async def _call(self, pool: Pool, method: Callable[..., Awaitable[object]], /, *args: Any, **kwargs: Any) -> object:
        async with self._slot(pool):
            return await method(*args, **kwargs)

    @asynccontextmanager
    async def _open(
        self, pool: Pool, method: Callable[..., AbstractAsyncContextManager[Blob]], /, *args: Any, **kwargs: Any
    ) -> AsyncIterator[Blob]:
        """Holds the slot until the blob is closed, so its reader must not wait for a client."""
        async with self._slot(pool), method(*args, **kwargs) as blob:
            yield blob

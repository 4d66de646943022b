"""Each call through a payer's ports takes the slot of its kind, and never one that could cause a deadlock."""

import asyncio
import inspect
from contextlib import asynccontextmanager
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from common.domain.accounts.payer import Payer
from common.errors import Overloaded
from common.ports.blob_store import BlobStore
from common.wiring import sql_stores
from gateway.admission import Limit, Shares
from gateway.paid_ports import one_slot, paid_ports
from gateway.port_slots import POOLS, Pool

PORTS = vars(sql_stores(MagicMock(pool_size=1))) | {"blobs": BlobStore}
ALICE = Payer("alice")


@pytest.fixture
def limits():
    return SimpleNamespace(**{pool: Limit(pool, Shares(10, queue=0, size_each=1)) for pool in Pool})


@pytest.fixture
def ports(limits):
    """Ports whose calls return the slots that are in use meanwhile."""

    async def in_use():
        return [pool for pool in Pool for _ in range(getattr(limits, pool).running)]

    @asynccontextmanager
    async def opened():
        yield in_use

    return SimpleNamespace(
        catalog=SimpleNamespace(page=in_use),
        images=SimpleNamespace(get=in_use, change=in_use),
        quotas=SimpleNamespace(quota_of=in_use),
        blobs=SimpleNamespace(put=in_use, open=opened),
        cache=SimpleNamespace(get=in_use),
    )


def test_every_method_of_the_stores_and_the_blob_store_is_classified():
    methods = {(name, method) for name, port in PORTS.items() for method in dir(port) if not method.startswith("_")}

    assert {(name, method) for name, pools in POOLS.items() for method in pools} == methods


def test_only_methods_that_can_wait_take_a_slot():
    paid = {(name, method) for name, pools in POOLS.items() for method, pool in pools.items() if pool}
    waiting = {(name, method) for name, method in paid if inspect.iscoroutinefunction(getattr(PORTS[name], method))}

    assert paid - waiting == {("blobs", "open")}


async def test_a_call_holds_the_slot_of_its_kind(ports, limits):
    paid = paid_ports(ports, limits, ALICE)

    assert await paid.catalog.page() == ["searches"]
    assert await paid.images.change() == ["changes"]
    assert await paid.images.get() == ["reads"]
    assert await paid.blobs.put() == ["transfers"]
    async with paid.blobs.open() as in_use:
        assert await in_use() == ["transfers"]
    assert await paid.quotas.quota_of() == await paid.cache.get() == []


@pytest.mark.parametrize(
    ("held", "in_use"),
    [
        (Pool.READS, ["reads"]),
        (Pool.TRANSFERS, ["transfers"]),
        (Pool.CHANGES, ["changes", "reads"]),
        (Pool.SEARCHES, ["searches", "reads"]),
    ],
)
async def test_a_task_that_holds_a_slot_takes_only_later_ones(ports, limits, held, in_use):
    paid = paid_ports(ports, limits, ALICE)

    async with one_slot(paid, held):
        assert await paid.images.get() == in_use


async def test_a_payer_whose_share_is_used_up_keeps_no_other_out(ports, limits):
    async with limits.reads.slot(ALICE):
        with pytest.raises(Overloaded):
            await asyncio.create_task(paid_ports(ports, limits, ALICE).images.get())
        assert await asyncio.create_task(paid_ports(ports, limits, Payer("bob")).images.get()) == ["reads", "reads"]

"""Each call to a store takes its payer's slot of the right kind, and never one that could cause a deadlock."""

import asyncio
from contextlib import asynccontextmanager, nullcontext

import pytest

from common.config.settings import Settings
from common.domain.accounts.payer import Payer
from common.errors import Overloaded
from common.ports.store_slots import (
    Pool,
    SlottedStore,
    changes,
    charge_to,
    no_slot,
    reads,
    searches,
    transfers,
    transfers_while_open,
)
from common.wiring import sql_stores
from gateway.admission import Limit, Shares
from gateway.limits import GatewayLimits
from tests.support.api.gateway import ADMIN, PICTURE, running
from tests.support.api.operations import guarded
from tests.support.rows.memory_database import MemoryDatabase

ALICE = Payer("alice")
POOLS = [pool.name.lower() for pool in Pool]


class Store(SlottedStore):
    """Its methods return the slots that are in use meanwhile."""

    def __init__(self, limits):
        self._limits = limits

    @no_slot
    async def in_use(self):
        return [pool for pool in POOLS for _ in range(getattr(self._limits, pool).running)]

    @searches
    async def page(self):
        return await self.in_use()

    @reads
    async def get(self):
        return await self.in_use()

    @changes
    async def change(self):
        return await self.get()

    @transfers
    async def put(self):
        return await self.in_use()

    @transfers_while_open
    @asynccontextmanager
    async def open(self):
        yield self.in_use


@pytest.fixture
def limits():
    limits = GatewayLimits(Settings(_env_file=None))
    for pool in POOLS:
        setattr(limits, pool, Limit(pool, Shares(10, queue=0, size_each=1)))
    return limits


@pytest.fixture
def store(limits):
    return Store(limits)


def test_a_store_with_an_unmarked_method_is_refused():
    with pytest.raises(TypeError, match=r"Mark Forgetful\.get with"):

        class Forgetful(SlottedStore):
            async def get(self): ...


def test_every_store_has_its_methods_checked():
    stores = vars(sql_stores(MemoryDatabase()))

    assert [name for name, store in stores.items() if not isinstance(store, SlottedStore)] == []


async def test_a_call_holds_one_slot_of_its_kind(store, limits):
    with limits.paid_by(ALICE):
        assert await store.page() == ["searches"]
        assert await store.change() == ["changes"]
        assert await store.get() == ["reads"]
        assert await store.put() == ["transfers"]
        async with store.open() as in_use:
            assert await in_use() == ["transfers"]
        assert await store.in_use() == []

    assert await store.get() == []


@pytest.mark.parametrize(
    ("held", "in_use"),
    [
        ("reads", ["reads"]),
        ("transfers", ["transfers"]),
        ("changes", ["changes", "reads"]),
        ("searches", ["searches", "reads"]),
    ],
)
async def test_a_task_that_holds_a_slot_takes_only_later_ones(store, limits, held, in_use):
    async with getattr(limits, held).slot(ALICE):
        with limits.paid_by(ALICE):
            assert await store.get() == in_use


async def test_a_new_task_does_not_wait_for_the_slot_of_its_parent(store, limits):
    async with limits.reads.slot(ALICE):
        with limits.paid_by(ALICE):
            assert await asyncio.shield(store.get()) == ["reads"]


async def test_a_payer_whose_share_is_used_up_keeps_no_other_out(store, limits):
    async def get_as(payer):
        with limits.paid_by(payer):
            return await store.get()

    async with limits.reads.slot(ALICE):
        with pytest.raises(Overloaded):
            await asyncio.create_task(get_as(ALICE))
        assert await asyncio.create_task(get_as(Payer("bob"))) == ["reads", "reads"]


class UnpaidCalls:
    """Stands for every pool, and counts the calls that have no payer of their own and run under no limit."""

    def __init__(self, limits):
        self._limits = [each for each in vars(limits).values() if isinstance(each, Limit)]
        self.count = 0

    def is_held(self):
        return any(limit.is_held() for limit in self._limits)

    def slot(self, payer):
        self.count += 1
        return nullcontext()


async def test_no_route_forgets_its_payer():
    forgetful = set()
    async with running() as world:
        for method, path in guarded():
            if "webhooks" in path or path.endswith("/events"):
                continue  # this world has no webhooks, and a stream never ends
            image_id = await world.completed(content=PICTURE + f"{method} {path}".encode())
            address = path.format(id=image_id, image_id=image_id, name="default", account="bob")
            unpaid = UnpaidCalls(world.app.state.gateway.limits)
            # The request runs in this task, so its calls are charged here unless it names a payer.
            with charge_to(Payer("nobody"), dict.fromkeys(Pool, unpaid)):
                await world.http.request(method, address, headers=ADMIN, json=None if method == "GET" else {})
            if unpaid.count:
                forgetful.add(f"{method} {path}")

    assert forgetful == set()

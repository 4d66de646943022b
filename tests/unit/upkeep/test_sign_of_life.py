"""Two databases with the same rows and place on one store, with a controlled clock."""

import asyncio
import random
from copy import copy
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from uuid import uuid4

import pytest

from common.adapters.shared_bucket import GuardedBlobStore
from common.domain.sign_of_life import Hold
from common.errors import Unavailable
from common.ports.blob_store import Bucket, sign_key
from common.usecases.mark_store import write_claim
from tests.support.worlds.fakes import FakeBlobStore

ROUND = timedelta(seconds=10)
MINUTE = 6
HOUR = 60 * MINUTE
SIGN = Bucket.RAW, sign_key("id")


class Site:
    """The store and the clock. Its calls give way to other tasks a random number of times."""

    def __init__(self, seed=0):
        self.random = random.Random(seed)
        self.now = datetime(2026, 1, 1, tzinfo=UTC)
        self.store = FakeBlobStore()
        self.is_down = False
        self.puts = 0

    async def give_way(self):
        for _ in range(self.random.randrange(3)):
            await asyncio.sleep(0)

    async def read(self, *arguments):
        await self.give_way()
        if self.is_down:
            raise Unavailable("object store", "down")
        return await self.store.read(*arguments)

    async def put(self, *arguments):
        await self.give_way()
        self.puts += 1
        await self.store.put(*arguments)

    def __getattr__(self, name):
        return getattr(self.store, name)

    async def run(self, rounds, *databases):
        for _ in range(rounds):
            self.now += ROUND
            programs = [program for database in databases for program in database.programs]
            self.random.shuffle(programs)
            for outcome in await asyncio.gather(*(each.renew_sign() for each in programs), return_exceptions=True):
                assert isinstance(outcome, Unavailable if self.is_down else Hold | None), outcome


class Database:
    """The rows that the guard uses, and the programs that run on them."""

    def __init__(self, site):
        self.site = site
        self.record = None
        self.claims = frozenset()
        self.restart_server()
        self.restart_programs()

    def restart_server(self):
        self.server = uuid4().hex

    def restart_programs(self):
        self.programs = [self.new_program() for _ in range(self.site.random.randint(1, 3))]

    def new_program(self):
        return GuardedBlobStore(self.site, self, self.now, lambda: asyncio.sleep(0, False))

    def snapshot(self):
        other = copy(self)
        other.restart_server()
        other.restart_programs()
        return other

    async def deletes(self):
        """Returns whether each program, and a command, deletes an object."""
        results = set()
        for program in [*self.programs, self.new_program()]:
            await self.site.store.put(Bucket.RAW, "picture", b"x", "image/png")
            await program.delete(Bucket.RAW, "picture")
            results.add((Bucket.RAW, "picture") not in self.site.store.objects)
        return results

    async def claim(self):
        await write_claim(SimpleNamespace(blobs=self.new_program(), ownership=self))

    async def database_id(self):
        return "id"

    async def instance(self):
        return self.server

    async def now(self):
        await self.site.give_way()
        return self.site.now

    async def sign_record(self):
        await self.site.give_way()
        return self.record

    async def replace_sign_record(self, old, new):
        await self.site.give_way()
        if self.record != old:
            return False
        self.record = new
        return True

    async def record_claim(self, token):
        self.claims |= {token}

    async def has_claim(self, token):
        return token in self.claims

    async def record_place(self):
        pass


@pytest.fixture
async def site():
    return Site()


@pytest.fixture
async def production(site):
    database = Database(site)
    await site.run(3 * MINUTE, database)
    return database


async def test_a_fresh_snapshot_neither_deletes_nor_signs(site, production):
    staging = production.snapshot()
    sign = site.store.objects[SIGN]

    await site.run(3 * MINUTE, staging)

    assert (await staging.deletes(), site.store.objects[SIGN]) == ({False}, sign)
    assert await production.deletes() == {True}


async def test_a_copy_that_has_seen_life_needs_a_claim(site, production):
    staging = production.snapshot()
    await site.run(3 * MINUTE, production, staging)
    staging.restart_programs()
    await site.run(2 * HOUR, staging)
    assert await staging.new_program().deletion_hold() is Hold.OTHER_IS_ALIVE

    await staging.claim()
    assert await staging.deletes() == {True}
    await site.run(3 * MINUTE, production, staging)
    assert (await staging.deletes(), await production.deletes()) == ({True}, {False})


@pytest.mark.parametrize(("lost_rounds", "wait"), [(0, 5 * MINUTE), (2 * MINUTE, HOUR)])
async def test_a_failover_with_new_programs_takes_over_after_its_wait(site, production, lost_rounds, wait):
    standby = production.snapshot()
    await site.run(lost_rounds, production)

    await site.run(wait - 1, standby)
    assert await standby.deletes() == {False}
    await site.run(3, standby)
    assert await standby.deletes() == {True}


async def test_a_sign_that_arrives_after_a_failover_proves_no_life(site, production):
    standby = production.snapshot()
    await site.run(MINUTE, production)
    await site.run(2, standby)
    await site.run(MINUTE, production)

    await site.run(HOUR, standby)

    assert await standby.deletes() == {True}


async def test_the_sign_is_written_once_a_minute_however_many_programs_run(site, production):
    production.programs = [production.new_program() for _ in range(8)]
    site.puts = 0

    await site.run(10 * MINUTE, production)

    assert site.puts == 10


async def test_a_damaged_sign_is_replaced_after_an_hour(site, production):
    site.store.objects[SIGN] = b"\xff 1e9"

    await site.run(HOUR + 2, production)

    assert await production.deletes() == {True}


@pytest.mark.parametrize("seed", range(20))
async def test_the_original_always_deletes_and_its_snapshot_never(seed):
    site = Site(seed)
    production = Database(site)
    await site.run(1, production)
    staging = production.snapshot()
    history = [production.record]

    for _ in range(40):
        match site.random.choice(["snapshot", "restart", "failover", "outage", "jump", "claim", "pause", "run"]):
            case "snapshot":
                staging = production.snapshot()
            case "restart":
                site.random.choice([production, staging]).restart_programs()
            case "failover":
                production.record = site.random.choice(history[-3:])
                production.restart_server()
            case "outage":
                site.is_down = True
                site.now += timedelta(hours=2)
                await site.run(2, production, staging)
                site.is_down = False
            case "jump":
                site.now += timedelta(days=site.random.choice([-2, 2]))
            case "claim":
                await production.claim()
            case "pause":
                await site.run(site.random.randrange(MINUTE // 2), staging)
        assert await staging.deletes() == {False}

        for _ in range(site.random.randrange(1, 2 * MINUTE)):
            await site.run(1, production, staging)
            history.append(production.record)
            assert (await production.deletes(), await staging.deletes()) == ({True}, {False})

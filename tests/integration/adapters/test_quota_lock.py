"""An upload holds its owner's quota lock for one round trip, or two after a long wait.

The quota is exact all the same.
"""

import asyncio
import random
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from datetime import timedelta
from urllib.parse import urlsplit
from uuid import uuid4

import pytest

from common.domain.accounts.erasure import WRITER, Writer
from common.domain.images.image import IdempotencyKey, Image
from common.domain.images.key_state import Holds
from common.errors import AccountErasing, QuotaExceeded
from tests.support.rows.builders import image, rendition_of, several
from tests.support.rows.image_stores import HOUR
from tests.support.rows.stored_rows import DELETE_ALL_IMAGES
from tests.support.servers.databases import OTHERS, execute, opened, poll, transaction
from tests.support.servers.pgbouncer import through_pgbouncer
from tests.support.servers.sockets import Server, proxy_to

pytestmark = pytest.mark.slow

# As release 1.25.0 takes it.
LOCK = "SELECT pg_advisory_xact_lock(7240114, hashtext('alice'))"
IS_LOCKED = """SELECT count(*) FROM pg_locks JOIN pg_database ON oid = database
    WHERE locktype = 'advisory' AND classid = 7240114 AND datname = current_database()"""
WAITING = f"SELECT count(*) {OTHERS} AND wait_event_type = 'Lock'"
ROUND_TRIPS = {
    "plain": 1,
    "idempotency key": 5,
    "image key": 6,
    "replacement": 8,  # It also reads the key's holder, and looks for a waiting version of the same file.
    "several renditions": 1,
    "original only": 1,
}


@pytest.fixture
async def url(database):
    await execute(database, f"{DELETE_ALL_IMAGES}; DELETE FROM idempotency_keys; DELETE FROM erasures")  # noqa: S608
    return database


async def upload(store, kind, quota, size_bytes=10):
    new = (
        several("flip", "mirror", size_bytes=size_bytes)
        if kind == "several renditions"
        else image(size_bytes=size_bytes)
    )
    if kind == "original only":
        new = Image.of(new, [], new.priority, new.created_at)
    if kind == "image key":
        new = replace(new, key_state=Holds(uuid4().hex))
    if kind == "replacement":
        new = replace(new, key_state=Holds("cat"), sha256=uuid4().hex)
    key = IdempotencyKey(text=uuid4().hex, fingerprint="1") if kind == "idempotency key" else None
    return (await store.add(new, HOUR, key, quota, asks_to_replace=kind == "replacement")).image


async def slow_upload(store, kind):
    """Its request is so old that it has to look for an erasure."""
    token = WRITER.set(Writer("alice", unchecked_until=0))
    try:
        return await upload(store, kind, 1000)
    finally:
        WRITER.reset(token)


@pytest.mark.parametrize("kind", ROUND_TRIPS)
async def test_only_the_commit_is_sent_under_the_lock(url, kind, monkeypatch):
    monkeypatch.setattr("common.adapters.sql.connections.postgres_executor.PING_AFTER_SECONDS", 3600)
    monkeypatch.setattr("common.adapters.sql.connections.postgres_pool.SWEEP_SECONDS", 3600)
    monkeypatch.setattr("common.adapters.sql.images.adding.upload_quota.SHORT_WAIT", HOUR)
    server = urlsplit(url)
    was_locked = []

    async def forward(reader, writer):
        read = reader.read

        async def watching(size=-1):
            if data := await read(size):
                was_locked.append(await observer.fetchval(IS_LOCKED))
            return data

        reader.read = watching
        await proxy_to(server.hostname, server.port or 5432)(reader, writer)

    async with transaction(url) as observer, Server(forward) as proxy:
        netloc = f"{server.netloc.rpartition('@')[0]}@{proxy.address}"
        async with opened(server._replace(netloc=netloc, query="sslmode=disable").geturl(), 1, 60) as store:
            # This prepares the statements. Only the second replacement finds a holder.
            for _ in range(2):
                await slow_upload(store, kind)
            for is_slow in (False, True):
                was_locked.clear()

                added = await (slow_upload(store, kind) if is_slow else upload(store, kind, 1000))

                assert len(was_locked) == ROUND_TRIPS[kind] + is_slow
                assert sum(was_locked) == (0 if ROUND_TRIPS[kind] == 1 else 1)
                assert await store.get(added.id) == added


@pytest.mark.parametrize("kind", ["plain", "idempotency key"])
@pytest.mark.parametrize("level", ["read%20committed", "repeatable%20read"])
async def test_an_upload_counts_what_was_committed_while_it_waited(url, kind, level):
    async with opened(f"{url}?default_transaction_isolation={level}", 1, 60) as store, transaction(url) as other:
        await upload(store, kind, 100)
        await other.execute(f"{LOCK}; UPDATE images SET size_bytes = 91")  # noqa: S608 - ours
        adding = asyncio.create_task(upload(store, kind, 100))
        await poll(url, WAITING, 1)

        await other.execute("COMMIT")

        with pytest.raises(QuotaExceeded, match="91 bytes of 100"):
            await adding
        await upload(store, kind, 100, size_bytes=9)
        assert (await store.usage("alice")).stored_bytes == 100


@pytest.mark.parametrize("kind", ["plain", "idempotency key"])
async def test_an_upload_that_waited_long_notices_an_erasure(url, kind, monkeypatch):
    monkeypatch.setattr("common.adapters.sql.images.adding.upload_quota.SHORT_WAIT", timedelta(seconds=0.3))
    async with opened(url, 2, 60) as store, transaction(url) as other:
        await other.execute(LOCK)
        adding = asyncio.create_task(slow_upload(store, kind))
        await poll(url, f"{WAITING} AND query_start < now() - interval '0.3 s'", 1)

        await store.begin_erasure("alice")
        await other.execute("COMMIT")

        with pytest.raises(AccountErasing):
            await adding
        assert (await store.usage("alice")).images == 0


@pytest.mark.parametrize("way", ["direct", "pgbouncer", "sqlite"])
async def test_racing_gateways_fill_the_quota_exactly(url, sqlite_url, way, tmp_path):
    kinds = random.Random(1)

    async def add(store, kind, quota):
        with suppress(QuotaExceeded):
            if kind == "rendition":  # locks first and writes then, unlike an upload
                return await store.add_rendition(
                    rendition_of(first, uuid4().hex, expected_bytes=10), None, HOUR, 100, quota
                )
            return await upload(store, kind, quota)

    async with AsyncExitStack() as stack:
        if way != "direct":
            url = sqlite_url if way == "sqlite" else stack.enter_context(through_pgbouncer(url, tmp_path))
        stores = [await stack.enter_async_context(opened(url, 4, 60)) for _ in range(3)]
        first = await upload(stores[0], "plain", 10)
        # In each round, six compete for the room of two.
        for quota in range(30, 270, 20):
            added = await asyncio.gather(
                *(add(each, kinds.choice([*ROUND_TRIPS, "rendition"]), quota) for each in stores * 2)
            )

            assert (added.count(None), (await stores[0].usage("alice")).stored_bytes) == (4, quota)


async def test_uploads_behind_the_locks_of_a_silent_gateway_leave_connections_for_others(url):
    async with opened(url, 4, 60) as store, transaction(url) as silent:
        await silent.execute(f"{LOCK}; {LOCK.replace('alice', 'bob')}")
        adding = asyncio.gather(*(store.add(image(owner=owner), HOUR, None, 10**9) for owner in ["alice", "bob"] * 4))
        await poll(url, WAITING.replace("count(*)", "least(count(*), 2)"), 2)
        try:
            async with asyncio.timeout(20):
                await store.add(image(owner="carol"), HOUR, None, 10**9)
        finally:
            await silent.execute("COMMIT")

        assert len(await adding) == 8

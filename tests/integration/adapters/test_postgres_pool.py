"""PostgreSQL's connections: how many a process uses, and what it does about bad ones."""

import asyncio
import os
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import timedelta
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit
from uuid import uuid4

import asyncpg
import pytest
from sqlalchemy import func, select

from cli.installation import run_with_ports
from common.adapters.sql.connections.postgres_connections import socket_of
from common.config.settings import load
from common.domain.images.image import IdempotencyKey
from common.errors import Unavailable
from tests.support.chaos.proxy import Proxy
from tests.support.deployment.connection_flood import start_loopback
from tests.support.polling import eventually
from tests.support.rows.builders import image
from tests.support.servers.databases import execute, opened, patient
from tests.support.servers.deliveries import until
from tests.support.servers.programs import run_privileged
from tests.support.servers.replicas import own_server
from tests.support.servers.silent_addresses import drop_incoming_packets

HOUR = timedelta(hours=1)
SQL = "common.adapters.sql"


@asynccontextmanager
async def proxied(database, time_limit_seconds=30):
    """Yields a store with four idle connections, and its proxy."""
    parts = urlsplit(database)
    with Proxy(parts.port or 5432) as proxy:
        url = parts._replace(netloc=f"{parts.username}:{parts.password}@127.0.0.1:{proxy.port}").geturl()
        async with opened(url, 10, time_limit_seconds) as store:
            with patient(store):
                async with AsyncExitStack() as held:
                    for _ in range(4):
                        await held.enter_async_context(store.connected())
            yield store, proxy


@pytest.mark.parametrize("has_key", [False, True], ids=["statement", "transaction"])
async def test_writes_work_again_after_a_read_only_failover(database, postgres_url, has_key):
    def add():
        return store.add(image(), HOUR, IdempotencyKey(text=uuid4().hex, fingerprint="1") if has_key else None)

    setting = f"ALTER DATABASE {urlsplit(database).path[1:]} SET default_transaction_read_only = "
    async with opened(database) as store:
        await execute(postgres_url, setting + "on")
        try:
            with pytest.raises(Unavailable):
                await add()
            assert await asyncio.gather(store.get(uuid4()), store.get(uuid4())) == [None, None]
        finally:
            await execute(postgres_url, setting + "off")

        await asyncio.gather(*(add() for _ in range(6)))
        await store.check()


@pytest.mark.parametrize("is_prepared", [True, False])
async def test_a_read_on_a_silent_connection_is_repeated_and_drops_the_others(database, is_prepared):
    async with proxied(database, 6) as (store, proxy):
        proxy.silence_old()

        assert (
            await store.get(uuid4()) if is_prepared else (await store.database.execute(select(1).limit(0))).first()
        ) is None
        await asyncio.gather(*(store.add(image(), HOUR) for _ in range(8)))


async def test_a_write_on_a_silent_connection_is_not_repeated_but_drops_the_others(database, monkeypatch):
    monkeypatch.setattr(f"{SQL}.connections.postgres_executor.PING_AFTER_SECONDS", 3600)
    monkeypatch.setattr(f"{SQL}.connections.postgres_executor.CLOSE_SECONDS", 0.1)
    async with proxied(database, 1) as (store, proxy):
        proxy.silence_old()
        with pytest.raises(Unavailable):
            await store.add(lost := image(), HOUR)

        with patient(store):
            await asyncio.gather(*(store.add(image(), HOUR) for _ in range(8)))
            assert await store.get(lost.id) is None


async def test_connections_that_a_nat_forgot_fail_no_write(database, monkeypatch):
    async with proxied(database, 6) as (store, proxy):
        monkeypatch.setattr(f"{SQL}.connections.postgres_executor.PING_AFTER_SECONDS", 0)
        proxy.silence_old()

        added = await asyncio.gather(*(store.add(image(), HOUR) for _ in range(4)))

        assert all([await store.get(each.image.id) for each in added])


async def test_a_ping_that_is_answered_too_late_fails_no_write(database, monkeypatch):
    execute = asyncpg.Connection.execute

    async def late(driver, text, *arguments, **options):
        result = await execute(driver, text, *arguments, **options)
        await asyncio.sleep(1 if text == "SELECT" else 0)
        return result

    async with opened(database, 2, 30) as store:
        await store.get(uuid4())
        with monkeypatch.context() as patch:
            patch.setattr(f"{SQL}.connections.postgres_executor.PING_AFTER_SECONDS", 0)
            patch.setattr(store.database._calls, "_time_limit_seconds", lambda: 1.5)
            patch.setattr(asyncpg.Connection, "execute", late)
            await store.add(added := image(), HOUR)

        assert await store.get(added.id)


@pytest.mark.parametrize(("query", "is_on"), [("", True), ("?keepalives=0", False)])
async def test_keepalive_is_the_default(database, query, is_on):
    async with opened(database + query) as store, store.connected() as connection:
        used = socket_of((await connection.get_raw_connection()).driver_connection)
        assert bool(used.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)) is is_on


@pytest.mark.skipif(sys.platform != "linux", reason="needs a socket filter")
@pytest.mark.parametrize("last", ["SELECT", "SELECT pg_sleep(0.5)"], ids=["idle", "response on its way"])
async def test_the_server_releases_the_locks_of_a_lost_machine(database, monkeypatch, last):
    monkeypatch.setattr(f"{SQL}.connections.postgres_connections.PROBE_SECONDS", 1)
    async with opened(f"{database}?keepalives=0", 1, 120) as store, store.connected() as connection:
        driver = (await connection.get_raw_connection()).driver_connection
        if await driver.fetchval("SELECT inet_client_port()") != socket_of(driver).getsockname()[1]:
            pytest.skip("a proxy, such as Docker's, would answer the server's probes")
        await driver.execute("BEGIN; SELECT pg_advisory_xact_lock(1)")
        running = asyncio.ensure_future(driver.execute(last))
        await asyncio.sleep(0.3)

        drop_incoming_packets(socket_of(driver))

        try:
            await execute(database, "SET lock_timeout = '30s'; SELECT pg_advisory_xact_lock(1)")
        finally:
            driver.terminate()
            await asyncio.gather(running, return_exceptions=True)
            await connection.invalidate()


async def keepalives_at(url):
    settings = select(func.current_setting("tcp_keepalives_idle"), func.current_setting("tcp_user_timeout"))
    async with opened(url) as store:
        return (await store.database.execute(settings)).one()


@pytest.mark.parametrize(
    ("chosen", "expected"),
    [
        ("tcp_keepalives_idle=300", ("300", "0")),
        ("tcp_keepalives_idle=7200", ("7200", "0")),
        ("options=-ctcp_user_timeout%3D60000", ("5", "60000")),
    ],
)
async def test_the_server_keeps_keepalives_that_somebody_has_chosen(database, chosen, expected):
    assert await keepalives_at(f"{database}?{chosen}") == expected


@pytest.mark.slow
def test_the_keepalive_time_of_the_servers_host_is_no_choice():
    def in_own_network():
        # Only this thread and its children move.
        os.unshare(os.CLONE_NEWNET)
        start_loopback()
        Path("/proc/sys/net/ipv4/tcp_keepalive_time").write_text("600")
        with own_server() as server:
            assert server.ask("SHOW tcp_keepalives_idle") == "600"
            return asyncio.run(keepalives_at(server.url))

    run_privileged("unshare", "--net", "sh", "-c", "echo 600 > /proc/sys/net/ipv4/tcp_keepalive_time")
    with ThreadPoolExecutor(1) as thread:
        assert thread.submit(in_own_network).result() == ("5", "20000")


async def sessions_of(store, calls, seconds):
    statement = select(func.pg_backend_pid(), func.pg_sleep(seconds))
    return {each.scalar() for each in await asyncio.gather(*(store.database.execute(statement) for _ in range(calls)))}


@pytest.mark.parametrize("left", [1, 3])
async def test_calls_wait_for_the_connections_that_are_left(database, left):
    role = f"test_{uuid4().hex}"
    parts = urlsplit(database)
    await execute(database, f"CREATE ROLE {role} LOGIN PASSWORD 'secret' CONNECTION LIMIT {left}")
    try:
        async with opened(
            parts._replace(netloc=f"{role}:secret@{parts.netloc.rpartition('@')[2]}").geturl(), 10, 60
        ) as store:
            await sessions_of(store, 1, 0)
            assert len(await sessions_of(store, 30 * left, 0.04)) <= left
    finally:
        await execute(database, f"DROP ROLE {role}")


async def test_a_burst_shares_two_connections(database, monkeypatch):
    monkeypatch.setattr(f"{SQL}.connections.postgres_slots.SAMPLE_SECONDS", 3)
    async with opened(database, 10, 60) as store:
        assert len(await sessions_of(store, 30, 0)) <= 2


async def test_an_idle_pool_shrinks(database, monkeypatch):
    monkeypatch.setattr(f"{SQL}.connections.postgres_pool.SWEEP_SECONDS", 0.1)
    async with proxied(database) as (store, proxy):
        await until(lambda: proxy.connections == 2, "two connections")
        monkeypatch.setattr(f"{SQL}.connections.postgres_pool.MAX_IDLE_SECONDS", 0)
        await until(lambda: proxy.connections == 0, "no connection")
        await store.check()


async def test_closing_waits_for_no_silent_connection(database):
    async with proxied(database) as (store, proxy):
        proxy.silence_old()
        await asyncio.wait_for(store.close(), 30)
        await until(lambda: proxy.connections == 0, "no connection")


async def test_a_lookup_that_waits_for_a_lock_leaves_no_session_behind(database):
    async def no_session_waits():
        return not await locking.fetchval(
            "SELECT count(*) FROM pg_locks WHERE NOT granted AND $1 = ANY(pg_blocking_pids(pid))", pid
        )

    locking = await asyncpg.connect(database)
    pid = locking.get_server_pid()
    try:
        async with proxied(database, 2) as (store, _):
            await locking.execute("BEGIN; LOCK TABLE images")
            with pytest.raises(Unavailable):
                await store.get(uuid4())
            await eventually(no_session_waits, "the abandoned sessions to end", 10)
    finally:
        await locking.close()


async def test_commands_that_only_read_work_on_a_replica(database, postgres_url):
    setting = f"ALTER DATABASE {urlsplit(database).path[1:]} SET default_transaction_read_only = "
    await execute(postgres_url, setting + "on")
    try:
        command = partial(
            asyncio.to_thread, run_with_ports, load(postgres_url=database), lambda ports: ports.images.job(uuid4())
        )
        assert await command(only_reads=True) is None
        with pytest.raises(Unavailable):
            await command()
    finally:
        await execute(postgres_url, setting + "off")

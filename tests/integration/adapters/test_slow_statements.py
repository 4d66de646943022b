"""A statement that PostgreSQL is working on is slow.

Only one that it isn't working on is silent.
"""

import asyncio
import shutil
from contextlib import asynccontextmanager
from urllib.parse import urlsplit

import pytest
import trustme
from sqlalchemy import event, exc, func, select, text
from structlog.testing import capture_logs

from common.errors import Unavailable
from tests.support.chaos.proxy import Proxy
from tests.support.servers.databases import opened, poll, transaction
from tests.support.servers.deliveries import until
from tests.support.servers.pgbouncer import through_pgbouncer
from tests.support.servers.replicas import USER, replicated_database

PATIENCE = 2
SILENT = "one was silent for 2.0 s"
LOCK = "SELECT pg_advisory_xact_lock(1)"
WAITING = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'"
SESSION = select(func.pg_backend_pid())


@pytest.fixture
def drops():
    with capture_logs() as lines:
        yield lambda: [each["reason"] for each in lines if each["event"] == "dropping the connections to the database"]


@asynccontextmanager
async def impatient(url, pool_size=2):
    """Yields a database that soon takes a connection for silent, though its calls have time, and its proxy."""
    parts = urlsplit(url)
    with Proxy(parts.port or 5432) as proxy:
        netloc = f"{parts.netloc.rpartition('@')[0]}@127.0.0.1:{proxy.port}"
        async with opened(parts._replace(netloc=netloc).geturl(), pool_size, 20) as store:
            store.database._calls._time_limit_seconds = lambda: 3 * PATIENCE
            yield store.database, proxy


async def test_slow_calls_run_once_and_keep_their_connections(database, drops):
    slow = select(func.pg_backend_pid().label("pid"), func.pg_sleep(1.5 * PATIENCE))

    async def both(statement):
        result, rows = await asyncio.gather(db.execute(statement), db.rows(db.prepared(statement), {}))
        return {result.scalar(), rows[0][0]}

    async with impatient(database) as (db, proxy):
        async with db.connected() as first, db.connected() as second:
            sessions = {await first.scalar(SESSION), await second.scalar(SESSION)}

        assert await both(slow) == sessions
        await until(lambda: proxy.connections == 2, "the question's connection to close")
    assert drops() == []


async def test_a_long_transaction_of_quick_statements_is_not_silent(database, drops):
    async with impatient(database) as (db, _):
        async with db.transaction() as connection:
            for _ in range(12):
                session = await connection.scalar(SESSION)
                await asyncio.sleep(PATIENCE / 10)
        async with db.connected() as first, db.connected() as second:
            assert session in {await first.scalar(SESSION), await second.scalar(SESSION)}
    assert drops() == []


@pytest.fixture
def no_sweeps(monkeypatch):
    monkeypatch.setattr("common.adapters.sql.connections.postgres_pool.SWEEP_SECONDS", 3600)


async def test_the_questions_about_a_call_share_a_connection(database, no_sweeps):
    connections = []
    async with opened(database, 1) as store, store.connected():
        event.listen(store._engine.sync_engine, "connect", lambda connection, _: connections.append(connection))
        pool = store.database._calls._pool

        for _ in range(3):
            pool.check_activity(60)
            await pool._activity_check

    assert len(connections) == 1


async def test_a_silent_connection_spares_one_that_responds(database, drops, no_sweeps):
    async with impatient(database) as (db, _), db.connected() as silent:
        driver = (await silent.get_raw_connection()).driver_connection
        driver._transport.pause_reading()
        stuck = asyncio.create_task(driver.execute("SELECT"))
        # The second call begins later, so the first one counts as silent first.
        await asyncio.sleep(PATIENCE / 2)
        async with db.connected() as other:
            responding = (await other.get_raw_connection()).driver_connection
            while not drops():
                await other.scalar(select(func.pg_sleep(0.05)))

        is_spared = not responding.is_closed()
        driver._transport.resume_reading()
        await stuck
    assert is_spared


async def test_a_response_that_the_server_cannot_send_is_silence(database, drops):
    async with impatient(database) as (db, proxy):
        async with db.connected() as connection:
            driver = (await connection.get_raw_connection()).driver_connection
            driver._transport.pause_reading()
            stuck = asyncio.create_task(driver.execute("SELECT repeat('x', 100000) FROM generate_series(1, 1000)"))
            await until(drops, "the drop")
            proxy.reset()
            driver.terminate()
            await asyncio.gather(stuck, return_exceptions=True)
        assert drops() == [SILENT]


async def test_behind_a_pooler_a_slow_read_counts_as_silent(database, tmp_path, drops):
    with through_pgbouncer(database, tmp_path) as url:
        async with impatient(url) as (db, _):
            async with transaction(database) as other:
                await other.execute(LOCK)
                read = asyncio.create_task(db.execute(select(1, func.pg_advisory_xact_lock(1))))
                await until(drops, "the drop")
            assert (await read).scalar() == 1
    assert drops() == [SILENT]


@pytest.fixture
def servers_with_tls():
    with replicated_database() as servers:
        for server in servers:
            file = server.folder / "server.pem"
            trustme.CA().issue_cert("localhost").private_key_and_cert_chain_pem.write_to_path(file)
            file.chmod(0o600)
            if USER:
                shutil.chown(file, USER)
            for setting in (f"ssl_cert_file = '{file}'", f"ssl_key_file = '{file}'", "ssl = on"):
                server.ask(f"ALTER SYSTEM SET {setting}")
            server.ask("SELECT pg_reload_conf()")
        servers[1].part_from(servers[0])
        yield servers


@pytest.mark.slow
async def test_a_slow_read_over_tls_follows_a_failover_when_its_machine_is_lost(servers_with_tls, drops):
    primary, promoted = servers_with_tls
    async with impatient(f"{primary.url}?sslmode=require") as (db, proxy), transaction(primary.url) as other:
        await other.execute(LOCK)
        read = asyncio.create_task(db.execute(select(func.inet_server_port(), func.pg_advisory_xact_lock(1))))
        await poll(primary.url, WAITING, 1)
        await asyncio.sleep(1.25 * PATIENCE)
        assert drops() == []

        proxy.lead_to(promoted.port)
        proxy.silence_old()

        await asyncio.sleep(PATIENCE + 0.05)  # timers fire in order, however busy the machine is
        assert drops() == [SILENT]
        assert (await read).scalar() == promoted.port


@pytest.mark.parametrize(
    ("statement", "reason"),
    [
        ("SELECT pg_terminate_backend(pg_backend_pid())", "one broke: "),
        ("DO $$ BEGIN SET TRANSACTION READ ONLY; DELETE FROM chores; END $$", "the server is read-only"),
    ],
)
async def test_a_drop_is_logged_with_its_reason(database, drops, statement, reason):
    async with opened(database) as store:
        with pytest.raises(Unavailable):
            async with store.connected() as connection:
                await connection.execute(text(statement))
    [logged] = drops()
    assert logged.startswith(reason)


async def test_a_failed_transaction_leaves_its_connection_in_autocommit(database):
    async with opened(database, 1) as store:
        session = (await store.database.execute(SESSION)).scalar()
        with pytest.raises(exc.DBAPIError):
            async with store.database.transaction() as connection:
                await connection.execute(text("SELECT 1 / 0"))

        async with store.connected() as connection:
            assert await connection.scalar(SESSION) == session
            assert len({await connection.scalar(select(func.txid_current())) for _ in range(2)}) == 2

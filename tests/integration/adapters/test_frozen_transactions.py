"""PostgreSQL ends the transactions of a frozen program, and nobody else's."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from urllib.parse import urlsplit

import asyncpg
import pytest
from sqlalchemy import func, select

from common.adapters.sql.connections.engine import connected, open_engine
from common.errors import Unavailable
from tests.support.polling import wait_until
from tests.support.servers.databases import execute, opened, patient
from tests.support.servers.pgbouncer import through_pgbouncer

LOCK = "SELECT pg_advisory_xact_lock(1)"
TIMEOUTS = select(
    *(func.current_setting(f"{name}_timeout").label(name) for name in ("idle_in_transaction_session", "statement"))
)


@pytest.fixture(params=["direct", "pooler"])
def url(request, database, tmp_path):
    with through_pgbouncer(database, tmp_path) if request.param == "pooler" else nullcontext(database) as url:
        yield url


async def freeze_and_recover(url, database, pooler_log=None):
    async def freeze():
        async with store.database.transaction() as connection:
            await connection.exec_driver_sql(LOCK)
            with ThreadPoolExecutor(1) as thread:  # blocks this event loop until another session has the lock
                errors.append(
                    thread.submit(asyncio.run, execute(database, f"SET lock_timeout = '10s'; {LOCK}")).exception()
                )
            # On waking, the program cancels its call. PgBouncer 1.18 can crash if it passes that on while the session
            # ends.
            if pooler_log:
                wait_until(
                    lambda: "server conn crashed" in pooler_log.read_text(), "PgBouncer to notice the session's end"
                )

    errors = []
    async with opened(url, 1, 1.5) as store:
        with patient(store):
            await store.database.execute(TIMEOUTS)
        with pytest.raises(Unavailable):
            await freeze()
        assert errors == [None]
        with patient(store):
            assert (await store.database.execute(select(1))).scalar() == 1


async def test_a_frozen_program_loses_its_lock_and_recovers(database):
    await freeze_and_recover(database, database)


@pytest.mark.slow
@pytest.mark.parametrize("is_pooled", [False, True], ids=["direct", "pooler"])
async def test_a_longer_transaction_timeout_of_the_role_keeps_no_lock(database, tmp_path, is_pooled):
    try:
        await execute(
            database,
            f"ALTER ROLE CURRENT_USER IN DATABASE {urlsplit(database).path[1:]} SET transaction_timeout = '1h'",
        )
    except asyncpg.UndefinedObjectError:
        pytest.skip("transaction_timeout came with PostgreSQL 17")
    with through_pgbouncer(database, tmp_path) if is_pooled else nullcontext(database) as url:
        await freeze_and_recover(url, database, tmp_path / "pgbouncer.log" if is_pooled else None)
        async with opened(url, 1) as store:
            async with store.database.transaction() as connection:
                await connection.exec_driver_sql(LOCK)
            assert (await store.database.execute(select(func.current_setting("transaction_timeout")))).scalar() == "1h"


async def test_the_timeouts_end_with_the_transaction(url):
    def script():
        return (yield store.database.prepared(TIMEOUTS), {})

    async with opened(url, 1, time_limit_seconds=10) as store:
        async with store.database.transaction() as connection:
            assert (await connection.execute(TIMEOUTS)).one() == ("17500ms", "12500ms")
        assert tuple((await store.database.run(script, durable=False))[0]) == ("17500ms", "12500ms")
        assert (await store.database.execute(TIMEOUTS)).one() == ("0", "0")


async def test_only_a_stricter_timeout_of_the_operator_stays(database):
    url = f"{database}?idle_in_transaction_session_timeout=1d&statement_timeout=9s"
    async with opened(url, time_limit_seconds=10) as store, store.database.transaction() as connection:
        assert (await connection.execute(TIMEOUTS)).one() == ("17500ms", "9s")


async def test_the_connections_of_migrations_get_no_timeouts(database):
    async with connected(open_engine(database, 1, 10), None) as connection:
        await (await connection.get_raw_connection()).driver_connection.execute("BEGIN")
        assert (await connection.execute(TIMEOUTS)).one() == ("0", "0")

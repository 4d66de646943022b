"""URLs as providers print them, on a real PostgreSQL and through a real PgBouncer."""

import asyncio
import socket
from datetime import timedelta

import pytest
from structlog.testing import capture_logs

from common.adapters.sql.connections.postgres_connections import socket_of
from common.adapters.sql.schema.migrate import upgrade
from common.errors import Unavailable, WrongConfiguration
from tests.contract.keyed_images import copy_at
from tests.support.rows.builders import image as new_image
from tests.support.servers.databases import opened, postgres_database
from tests.support.servers.pgbouncer import through_pgbouncer
from tests.support.servers.sockets import Server, silence

SESSION = "SELECT current_setting('enable_seqscan'), count(*) > 0 FROM pg_prepared_statements"


async def ask(store, query):
    async with store.connected() as connection:
        return tuple((await connection.exec_driver_sql(query)).one())


@pytest.mark.parametrize(
    ("query", "without_effect"),
    [
        (
            "channel_binding=disable&gssencmode=disable&connect_timeout=10&keepalives=1&target_session_attrs=read-write",
            [],
        ),
        ("channel_binding=prefer&gssencmode=prefer&sslsni=1", ["channel_binding", "gssencmode", "sslsni"]),
        ("pgbouncer=true&connection_limit=1&schema=public&ssl=false&", ["connection_limit", "schema"]),
    ],
)
async def test_a_parameter_is_honoured_or_named_at_the_start(database, query, without_effect):
    with capture_logs() as logs:
        async with opened(f"{database}?{query}") as store:
            assert sorted(line["parameter"] for line in logs) == without_effect
            await store.check()


async def test_settings_reach_the_server(database):
    async with opened(f"{database}?fallback_application_name=a%26b&options=-c%20lock_timeout%3D7s") as store:
        assert await ask(store, "SELECT current_setting('application_name'), current_setting('lock_timeout')") == (
            "a&b",
            "7s",
        )


@pytest.mark.parametrize("name", ["sslmodus", "lock_timeout", "connect_timeout", "keepalives", "channel_binding"])
async def test_a_wrong_parameter_is_named(database, name):
    with pytest.raises(WrongConfiguration, match=f"POSTGRES_URL: .*{name}"):
        async with opened(f"{database}?{name}=perhaps") as store:
            await store.check()


async def test_keepalives_are_set_on_the_socket(database):
    async with (
        opened(f"{database}?keepalives_interval=11&keepalives_count=3") as store,
        store.connected() as connection,
    ):
        used = socket_of((await connection.get_raw_connection()).driver_connection)

        assert used.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
        assert [used.getsockopt(socket.IPPROTO_TCP, each) for each in (socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT)] == [
            11,
            3,
        ]


async def test_connect_timeout_ends_the_wait():
    async with Server(silence) as server, opened(f"postgresql://u:p@{server.address}/d?connect_timeout=1") as store:
        with pytest.raises(Unavailable) as raised:
            await store.check()

    assert raised.value.reason == "no connection in 1 s"


async def test_a_direct_connection_keeps_its_statements_and_settings(database):
    async with opened(database) as store:
        assert await ask(store, SESSION) == ("off", True)


@pytest.mark.slow
async def test_pgbouncer_in_transaction_mode_needs_no_setting(postgres_url, tmp_path):
    async def add_and_claim(store):
        image = (await store.add(new_image(), timedelta(0), max_stored_bytes=1 << 40)).image
        assert (await store.claim(image.id, timedelta(minutes=1))).id == image.id

    async with postgres_database(postgres_url) as direct:
        with through_pgbouncer(direct, tmp_path) as url:
            await asyncio.to_thread(upgrade, url)
            async with opened(url, 8, 60) as store:
                await asyncio.gather(*(add_and_claim(store) for _ in range(30)))
                copies = [copy_at(str(number)) for number in range(3)]
                assert all(await asyncio.gather(*map(store.add_source_copy, copies)))
                assert {await ask(store, SESSION) for _ in range(10)} == {("on", False)}
                assert {await ask(store, "SHOW synchronous_commit") for _ in range(10)} == {("on",)}
            async with opened(f"{url}?lock_timeout=1s") as store:
                with pytest.raises(WrongConfiguration, match="lock_timeout"):
                    await store.check()

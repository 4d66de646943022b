"""One silent address hides no other: of PostgreSQL, the object store or the issuer."""

import asyncio
import socket
from contextlib import suppress
from itertools import cycle
from unittest.mock import AsyncMock
from urllib.parse import urlsplit

import aiohappyeyeballs
import pytest
import uvloop

from common.adapters.addresses import Address, Addresses, race
from common.adapters.keycloak import RemoteJwks
from common.adapters.minio import MinioBlobStore
from common.adapters.sql.schema.migrate import upgrade
from common.errors import Unavailable
from common.observability import probes
from common.ports.blob_store import Bucket
from tests.contract.scripted_s3 import store_at
from tests.support.access.key_sets import OLD
from tests.support.api.gateway import running
from tests.support.servers.databases import execute, opened
from tests.support.servers.replicas import replicated_database
from tests.support.servers.silent_addresses import give_addresses, silent_address
from tests.support.servers.sockets import Server, proxy_to

pytestmark = pytest.mark.slow
NAME = "localhost"
OTHER = "127.0.0.2"


@pytest.fixture(scope="module")
def ports():
    with replicated_database() as (primary, replica), silent_address() as silent:
        yield {"primary": primary.port, "replica": replica.port, "silent": silent}


@pytest.fixture(autouse=True)
def two_addresses(monkeypatch):
    give_addresses(monkeypatch, NAME, OTHER, "127.0.0.1")


def url_of(ports, hosts, login="test"):
    return f"postgresql://{login}@{','.join(f'127.0.0.1:{ports[each]}' for each in hosts.split())}/postgres"


def port_of(server):
    return int(server.address.rpartition(":")[2])


async def reached_port(url):
    async with opened(url, 1, 20) as store, store.connected() as connection:
        return (await connection.exec_driver_sql("SELECT inet_server_port()")).scalar()


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run])
async def test_the_address_that_worked_is_tried_first(run):
    async def attempt(address):
        tried.append((address.ip, address.port))
        return await Address.open_socket(address)

    with silent_address() as silent, socket.create_server(("127.0.0.1", 0)) as good:
        service = Addresses([("127.0.0.1", silent), (NAME, good.getsockname()[1])])
        for first in (("127.0.0.1", silent), good.getsockname()):
            tried = []
            (await asyncio.to_thread(run, service.connect(attempt, socket.socket.close))).close()
            assert tried[0] == first


async def test_a_slow_attempt_goes_on_and_a_late_result_is_closed():
    both = asyncio.Barrier(2)
    closed = asyncio.Queue()

    async def attempt(name):
        await both.wait()
        return name

    async with asyncio.timeout(20):
        assert (await race(["slow", "late"], attempt, closed.put_nowait), await closed.get()) == ("slow", "late")


@pytest.mark.parametrize(
    ("hosts", "target", "expected"),
    [
        ("silent replica primary", "", "primary"),
        ("replica primary", "", "primary"),
        ("replica", "", "replica"),
        ("silent replica", "any", "replica"),
        ("silent primary replica", "standby", "replica"),
        ("primary replica", "prefer-standby", "replica"),
        ("primary", "prefer-standby", "primary"),
    ],
)
async def test_which_host_of_postgres_is_used(ports, hosts, target, expected):
    assert await reached_port(f"{url_of(ports, hosts)}?target_session_attrs={target}") == ports[expected]


async def test_hosts_may_be_parameters(ports):
    url = "postgresql:///postgres?user=test&host=127.0.0.1,127.0.0.1&port={replica},{primary}".format(**ports)
    assert await reached_port(url) == ports["primary"]


@pytest.mark.parametrize(
    ("hosts", "login", "reason"), [("silent replica", "test", "read-only"), ("silent primary", "bob", "bob")]
)
async def test_a_silent_host_hides_no_refusal(ports, monkeypatch, hosts, login, reason):
    monkeypatch.setattr("common.adapters.sql.connections.postgres_hosts.AFTER_REFUSAL_SECONDS", 0)
    with pytest.raises(Unavailable) as raised:
        await reached_port(url_of(ports, hosts, login))
    assert reason in raised.value.reason


async def test_prefer_standby_uses_the_primary_while_the_standby_is_silent(ports, monkeypatch):
    monkeypatch.setattr("common.adapters.sql.connections.postgres_hosts.AFTER_REFUSAL_SECONDS", 0)
    url = f"{url_of(ports, 'primary silent')}?target_session_attrs=prefer-standby"
    assert await reached_port(url) == ports["primary"]


@pytest.fixture
def replica():
    with replicated_database() as (_, replica):
        yield replica


async def test_a_standby_that_is_promoted_is_used_while_the_old_primary_is_still_silent(ports, replica, monkeypatch):
    monkeypatch.setattr("common.adapters.sql.connections.postgres_hosts.AFTER_REFUSAL_SECONDS", 3600)
    refusals = asyncio.Queue()

    async def forward(reader, writer):
        try:
            await proxy_to("127.0.0.1", replica.port)(reader, writer)
        finally:
            refusals.put_nowait(None)

    async with Server(forward) as proxy, asyncio.TaskGroup() as tasks:
        url = url_of(ports | {"replica": port_of(proxy)}, "replica silent")
        calls = [
            tasks.create_task(reached_port(f"{url}?target_session_attrs={target}")) for target in ("", "read-write")
        ]
        for _ in calls:
            await refusals.get()
        await execute(url_of({"replica": replica.port}, "replica"), "SELECT pg_promote()")
    assert [call.result() for call in calls] == [replica.port] * 2


async def test_a_statement_is_cancelled_at_the_address_that_runs_it(ports):
    with silent_address(OTHER, ports["primary"]):
        async with (
            opened(f"postgresql://test@{NAME}:{ports['primary']}/postgres", 1, 20) as store,
            store.connected() as connection,
        ):
            driver = (await connection.get_raw_connection()).driver_connection
            with pytest.raises(TimeoutError):
                await driver.execute("SELECT pg_sleep(60)", timeout=1)
            assert await driver.fetchval("SELECT 1") == 1


async def test_migrate_finds_the_primary(ports):
    await asyncio.to_thread(upgrade, f"{url_of(ports, 'silent replica primary', 'test')}?connect_timeout=20")

    async with (
        opened(f"postgresql://test@127.0.0.1:{ports['primary']}/postgres", 1, 20) as store,
        store.connected() as connection,
    ):
        assert (await connection.exec_driver_sql("SELECT version_num FROM alembic_version")).scalar()


async def test_the_object_store_is_reached_before_any_timeout(minio_endpoint):
    async with Server(proxy_to("127.0.0.1", urlsplit(f"//{minio_endpoint.rpartition('/')[2]}").port)) as server:
        store = MinioBlobStore(f"{NAME}:{port_of(server)}", "minioadmin", "minioadmin", "us-east-1", 50)
        try:
            with silent_address(OTHER, port_of(server)):
                async with asyncio.timeout(20):
                    await store.check()
                    await store.delete(Bucket.RAW, "never-stored")
        finally:
            await store.close()


async def test_transfers_begin_with_the_address_that_worked(monkeypatch):
    async def serve(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
        await writer.drain()

    monkeypatch.setattr(
        aiohappyeyeballs, "start_connection", start := AsyncMock(wraps=aiohappyeyeballs.start_connection)
    )
    async with Server(serve) as server, store_at(f"{NAME}:{port_of(server)}") as store:
        for first in (OTHER, "127.0.0.1"):
            await store.delete(Bucket.RAW, "any")
            assert start.call_args.kwargs["addr_infos"][0][4][0] == first


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize(
    "call", [MinioBlobStore.check, lambda store: store.delete(Bucket.RAW, "any")], ids=["check", "transfer"]
)
async def test_a_store_address_that_accepts_but_never_responds_goes_last(scheme, call):
    async def serve(reader, writer):
        reached.append(await reader.read(4096))
        writer.write(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
        await writer.drain()

    reached = []
    async with Server(serve) as server, store_at(f"{scheme}://{NAME}:{port_of(server)}", seconds=1) as store:
        with socket.create_server((OTHER, port_of(server))):
            for _ in range(4):
                with suppress(Unavailable):  # the working address has no TLS
                    await call(store)
    assert reached


async def test_the_issuers_keys_are_fetched():
    async def serve(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%b" % (len(OLD), OLD))
        await writer.drain()

    async with Server(serve) as server:
        keys = RemoteJwks(f"http://{NAME}:{port_of(server)}/certs", 300, 10, 20)
        try:
            with silent_address(OTHER, port_of(server)):
                assert await keys.find("old")
        finally:
            await keys.close()


@pytest.fixture
async def three_addresses(monkeypatch):
    """Yields a store's endpoint, and the connections to its first address, which accepts them and never responds."""

    async def serve(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
        await writer.drain()

    give_addresses(monkeypatch, NAME, OTHER, "127.0.0.1", "127.0.0.3")
    ignored = []
    async with (
        Server(serve) as server,
        await asyncio.start_server(lambda _, each: ignored.append(each), OTHER, port_of(server)),
    ):
        yield f"{NAME}:{port_of(server)}", ignored
        for each in ignored:
            each.close()


@pytest.mark.parametrize("step", [1, -1], ids=["check first", "transfer first"])
async def test_checks_and_transfers_tell_each_other_of_a_silent_address(three_addresses, step):
    endpoint, ignored = three_addresses
    async with store_at(endpoint, seconds=4) as store:
        for call in [store.check, lambda: store.delete(Bucket.RAW, "any")][::step]:
            with suppress(Unavailable):
                await call()
    assert len(ignored) == 1


async def test_the_first_check_does_not_wait_for_a_silent_address_to_time_out(three_addresses):
    endpoint, ignored = three_addresses
    async with store_at(endpoint, seconds=20) as store:
        await store.check()
        for each in ignored:
            each.close()


@pytest.mark.parametrize("frozen_ip", [OTHER, "127.0.0.1"], ids=["own address", "behind a balancer"])
async def test_the_gateway_stays_ready_when_a_node_of_the_store_freezes(monkeypatch, frozen_ip):
    """The node still accepts connections.

    A balancer gives it every other one.
    """

    async def serve(reader, writer):
        is_that_node = writer.get_extra_info("sockname")[0] == OTHER if frozen_ip == OTHER else next(turns)
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            while request := await reader.readuntil(b"\r\n\r\n"):
                if is_frozen and is_that_node:
                    ignored.append(request)
                else:
                    writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    is_frozen, ignored, turns = False, [], cycle([True, False])
    give_addresses(monkeypatch, NAME, *dict.fromkeys([frozen_ip, "127.0.0.1"]))
    # As with the defaults, the probe ends before a request times out.
    monkeypatch.setattr(probes, "READY_SECONDS", 10)
    async with (
        Server(serve) as server,
        await asyncio.start_server(serve, OTHER, port_of(server)),
        store_at(f"{NAME}:{port_of(server)}", seconds=40) as store,
        running() as world,
    ):
        await store.check()
        await store.put(Bucket.RAW, "any", b"", "image/png")
        is_frozen = True
        monkeypatch.setattr(world.blobs, "check", store.check)
        assert (await world.http.get("/health/ready")).status_code == 200
    assert ignored

"""Redis on several real servers: with Sentinel, behind a name with a silent address, and in cluster mode."""

import asyncio
import signal
import subprocess
from contextlib import AsyncExitStack, ExitStack, suppress
from itertools import count
from types import SimpleNamespace
from typing import NamedTuple
from uuid import uuid4

import pytest
import trustme
from redis import Redis, ResponseError

from cli.server.doctor.advice import advice_on
from common.adapters.addresses import Address
from common.adapters.redis import RedisClient, RedisStatusCache, RedisStatusNotifier, cluster_mode
from common.adapters.redis.connections import RedisServers
from common.adapters.redis.render_queue import RedisCallQueue
from common.config.settings import load
from common.errors import Unavailable
from common.runtime.logins import FileSecret
from common.wiring import open_broker, open_ports
from tests.support.polling import eventually, wait_until
from tests.support.servers.deliveries import consuming, until, until_one_gets_through
from tests.support.servers.programs import from_conda_forge
from tests.support.servers.service_accounts import PASSWORD as ACCOUNT_PASSWORD
from tests.support.servers.service_accounts import text_of
from tests.support.servers.silent_addresses import give_addresses, silent_address
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow
PASSWORD = "only+for-sentinels"


class Node(NamedTuple):
    port: int
    process: subprocess.Popen
    password: str | None

    def command(self, *words):
        with Redis("127.0.0.1", self.port, password=self.password, protocol=2) as client:
            return client.execute_command(*words)


@pytest.fixture
def start(tmp_path_factory):
    def start(*lines, is_sentinel=False):
        folder = tmp_path_factory.mktemp("redis")
        port = free_port()
        password = PASSWORD if is_sentinel else None
        own = [f"requirepass {password}"] if is_sentinel else ['save ""', "repl-diskless-sync-delay 0"]
        (folder / "conf").write_text("\n".join(["bind 127.0.0.1", f"port {port}", "logfile log", *own, *lines]))
        (log := folder / "log").touch()
        command = [from_conda_forge("valkey-server", "9.1.0") / "valkey-server", "conf", *["--sentinel"] * is_sentinel]
        process = stack.enter_context(subprocess.Popen(command, cwd=folder))
        stack.callback(process.kill)
        wait_until(lambda: ("+monitor" if is_sentinel else "Ready to accept") in log.read_text(), "the server to start")
        return Node(port, process, password)

    with ExitStack() as stack:
        yield start


@pytest.fixture
def servers(start):
    """A primary, its replica and two sentinels, which fail over only when they are told to."""
    primary = start()
    replica = start(f"replicaof 127.0.0.1 {primary.port}")
    wait_until(lambda: replica.command("INFO")["master_link_status"] == "up", "the replica's copy")
    lines = f"sentinel monitor main 127.0.0.1 {primary.port} 3", f"sentinel known-replica main 127.0.0.1 {replica.port}"
    return primary, replica, [start(*lines, is_sentinel=True) for _ in range(2)]


def url_of(sentinels, login="", name="main", password=PASSWORD):
    hosts = ",".join(f"127.0.0.1:{each.port}" for each in sentinels)
    return f"redis+sentinel://{login}{hosts}/{name}/2?sentinel_password={password}"


def make_account(*nodes):
    """Makes the account `app` with the password `secret`, and the rights of accounts/redis.acl."""
    _, _, *rules = text_of("redis.acl", "app").replace(ACCOUNT_PASSWORD, "secret").split()
    for node in nodes:
        node.command("ACL", "SETUSER", "app", *rules)


async def check(url, ca_file=None):
    client = RedisClient(url, 20, ca_file)
    try:
        await RedisStatusCache(client).check()
    finally:
        await client.aclose(close_connection_pool=True)


@pytest.mark.parametrize("old_primary", ["silent", "demoted"])
async def test_every_use_follows_a_failover(servers, old_primary, monkeypatch):
    # The subscription must move without waiting for a missing pong.
    monkeypatch.setattr("common.adapters.redis.notifier.PING_SECONDS", 3600)
    old, new, sentinels = servers
    make_account(old, new)
    client = RedisClient(url := url_of(sentinels, "app:secret@"), 1)
    notifier = RedisStatusNotifier(client)
    calls = RedisCallQueue(client)
    gateway, worker = (open_broker(load(broker="redis", redis_url=url)) for _ in range(2))

    async def works_on(server):
        with suppress(Unavailable):
            await calls.has_workers()
            await notifier.notify(uuid4())
            return notified.is_set() and server.command("PUBSUB CHANNELS", "images:*")

    def begins_failover():
        with suppress(ResponseError):
            return sentinels[1].command("SENTINEL", "FAILOVER", "main")

    async with AsyncExitStack() as stack:
        stack.push_async_callback(client.aclose, close_connection_pool=True)
        for each in (gateway, worker, notifier):
            stack.push_async_callback(each.close)
        notified = stack.enter_context(notifier.subscribe(None))
        arrived = await stack.enter_async_context(consuming(worker))
        await eventually(lambda: works_on(old), "a notification")
        await until_one_gets_through(gateway, arrived)

        if old_primary == "silent":
            for server in (old, sentinels[0]):
                server.process.send_signal(signal.SIGSTOP)
        await until(begins_failover, "the failover", 60)
        await until(lambda: new.command("ROLE")[0] == b"master", "the promotion", 60)
        if old_primary == "demoted":
            # The sentinels would do this some seconds later.
            old.command("REPLICAOF", "127.0.0.1", new.port)
        notified.clear()

        await eventually(lambda: works_on(new), "a notification through the new primary", 60)
        await until_one_gets_through(gateway, arrived)
        assert list(new.command("INFO", "keyspace")) == ["db2"]


async def test_a_sentinels_refusal_is_reported_without_the_password(servers):
    *_, sentinels = servers
    sentinels[0].process.kill()
    for wrong, said in [
        ({"password": f"{PASSWORD}!"}, "the sentinel refuses"),
        ({"password": ""}, "the sentinel refuses"),
        ({"name": "other"}, "knows no working primary"),
    ]:
        with pytest.raises(Unavailable) as failed:
            await check(url_of(sentinels, **wrong))
        assert said in failed.value.reason
        assert PASSWORD not in failed.value.reason


def has_no_client(node):
    # The one connection is the one that asks.
    return node.command("INFO", "clients")["connected_clients"] == 1


async def test_a_question_to_a_sentinel_may_be_cancelled_at_any_moment(start):
    sentinel = start(f"sentinel monitor main 127.0.0.1 {start().port} 1", is_sentinel=True)
    address = Address("127.0.0.1", sentinel.port, "127.0.0.1")
    for turns in count():
        asking = asyncio.create_task(RedisServers(url_of([sentinel]), None)._ask_for_primary(address))
        for _ in range(turns):
            await asyncio.sleep(0)
            # The sentinel has then responded to what was sent, so each round takes the same turns.
            sentinel.command("PING")
        was_running = asking.cancel()
        await asyncio.wait([asking])

        await until(lambda: has_no_client(sentinel), "the connection to close", 5)
        if not was_running:
            break


async def test_a_closed_client_leaves_no_round_trip_that_connects_later(start):
    node = start()
    client = RedisClient(f"redis://127.0.0.1:{node.port}", 20)
    before = asyncio.all_tasks()
    command = asyncio.create_task(client.exists("key"))
    await asyncio.sleep(0)
    command.cancel()

    await client.aclose(close_connection_pool=True)

    await until(lambda: asyncio.all_tasks() <= before, "the round trip to end", 5)
    await until(lambda: has_no_client(node), "the connection to close", 5)


def url_with_rights(sentinel, rights, **parts):
    sentinel.command("ACL", "SETUSER", "limited", "reset", "on", f">{PASSWORD}", *rights.split())
    return f"{url_of([sentinel], **parts)}&sentinel_username=limited"


async def advice_for(url):
    with pytest.raises(Unavailable) as failed:
        await check(url)
    return advice_on(failed.value.reason, failed.value.diagnosis)


@pytest.mark.parametrize("rights", ["+sentinel|master", "+ping +sentinel|masters"])
async def test_a_sentinels_user_needs_few_rights(servers, rights):
    primary, _, (sentinel, _) = servers
    await check(url := url_with_rights(sentinel, rights))
    assert "sentinel monitor" in await advice_for(url_with_rights(sentinel, rights, name="other"))

    primary.process.kill()
    sentinel.command("SENTINEL", "SET", "main", "down-after-milliseconds", 100)
    await until(lambda: sentinel.command("SENTINEL MASTER", "main")["is_sdown"], "the sentinel to notice", 30)
    assert "a failover may be under way" in await advice_for(url)


async def test_doctor_names_the_rights_that_a_sentinels_user_lacks(start):
    sentinel = start(f"sentinel monitor main 127.0.0.1 {start().port} 1", is_sentinel=True)
    assert "+sentinel|master" in await advice_for(url_with_rights(sentinel, "+ping"))


@pytest.mark.parametrize("has_sentinel", [False, True])
async def test_a_silent_address_is_skipped_and_tls_checks_the_name(start, tmp_path, monkeypatch, has_sentinel):
    authority = trustme.CA()
    ca_file = tmp_path / "ca.pem"
    pem = tmp_path / "server.pem"
    port = free_port()
    authority.cert_pem.write_to_path(ca_file)
    authority.issue_cert("localhost").private_key_and_cert_chain_pem.write_to_path(pem)
    tls = (
        f"tls-cert-file {pem}",
        f"tls-key-file {pem}",
        f"tls-ca-cert-file {ca_file}",
        "tls-auth-clients no",
        "tls-replication yes",
    )
    start(*tls, f"tls-port {port}")
    url = f"rediss://localhost:{port}"
    if has_sentinel:
        lines = (
            "sentinel resolve-hostnames yes",
            "sentinel announce-hostnames yes",
            f"sentinel monitor main localhost {port} 1",
        )
        start(
            *tls,
            *lines,
            "sentinel down-after-milliseconds main 600000",
            f"tls-port {(port := free_port())}",
            is_sentinel=True,
        )
        url = f"rediss+sentinel://localhost:{port}/main?sentinel_password={PASSWORD}"
    give_addresses(monkeypatch, "localhost", "127.0.0.2", "127.0.0.1")

    with silent_address("127.0.0.2", port):
        await check(url, ca_file)

    with pytest.raises(Unavailable) as failed:
        await check(url.replace("localhost", "127.0.0.1"), ca_file)
    assert "CERTIFICATE_VERIFY_FAILED" in failed.value.reason


async def test_cluster_mode_fails_the_check_and_programs_warn_at_their_start(start, monkeypatch):
    node = start("cluster-enabled yes", f"cluster-port {free_port()}")
    warnings = []
    node.command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    await until(lambda: b"cluster_state:ok" in node.command("CLUSTER", "INFO"), "the cluster", 30)
    url = f"redis://app:secret@127.0.0.1:{node.port}"
    make_account(node)

    with pytest.raises(Unavailable) as failed:
        await check(url)
    assert "cluster mode" in failed.value.reason

    monkeypatch.setattr(cluster_mode, "log", SimpleNamespace(warning=lambda text, **_: warnings.append(text)))
    for program in ({"shares_keys": True}, {"for_worker": True}):
        async with open_ports(load(redis_url=url), **program):
            await until(lambda: warnings, "the warning", 30)
        assert "cluster mode" in warnings.pop()


async def test_sentinel_password_is_read_again(servers):
    *_, sentinels = servers
    await check(FileSecret.of(url_of(sentinels, password="former"), "REDIS_URL_FILE", lambda: url_of(sentinels)))

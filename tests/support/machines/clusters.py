"""The services, with a node on each machine.

docs/operations/machines.md shows their configuration, so change both together.

`start` starts a machine's node. `write` writes through the given machines, without the product's code, or raises.
`check_whole` raises unless the cluster could lose any machine now.
"""

import asyncio
import json
import os
from collections.abc import AsyncIterator
from uuid import uuid4

import aio_pika
import asyncpg
import httpx
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from redis.asyncio import Redis as RedisClient

from tests.support.machines.network import STORE, Machine

PASSWORD = "only-for-this-run"
# PostgreSQL refuses to run as root. This changes only the id that it sees, so it can still read root's Python.
NOT_AS_ROOT = ("unshare", "--user", "--map-user=65534", "--map-group=65534")


class Cluster:
    def __init__(self, machines: list[Machine], http: httpx.AsyncClient) -> None:
        self.machines = machines
        self.http = http

    def hosts(self, port: int) -> str:
        return ",".join(f"{each.name}:{port}" for each in self.machines)


class PostgreSQL(Cluster):
    def settings(self) -> dict[str, str]:
        return {"POSTGRES_URL": self.url(self.hosts(5432))}

    def url(self, hosts: str) -> str:
        return f"postgresql://app:{PASSWORD}@{hosts}/postgres"

    def start(self, machine: Machine) -> None:
        peers = f"http://{machine.ip}:2380"
        clients = f"http://{machine.ip}:2379"
        machine.start(
            "etcd",
            "etcd",
            ETCD_NAME=machine.name,
            ETCD_INITIAL_CLUSTER=",".join(f"{each.name}=http://{each.ip}:2380" for each in self.machines),
            ETCD_LISTEN_PEER_URLS=peers,
            ETCD_INITIAL_ADVERTISE_PEER_URLS=peers,
            ETCD_LISTEN_CLIENT_URLS=clients,
            ETCD_ADVERTISE_CLIENT_URLS=clients,
            ETCD_PRE_VOTE="true",
        )
        failover = {
            "ttl": 20,
            "loop_wait": 2,
            "retry_timeout": 9,
            "synchronous_mode": "quorum",
            "synchronous_mode_strict": True,
        }
        configuration = {
            "scope": "images",
            "name": machine.name,
            "etcd3": {"hosts": self.hosts(2379)},
            "restapi": {"listen": f"{machine.ip}:8008", "connect_address": f"{machine.ip}:8008"},
            "watchdog": {"mode": "off"},  # it would be the real machine's
            "bootstrap": {
                "dcs": failover | {"postgresql": {"use_pg_rewind": True}},
                "initdb": [{"encoding": "UTF8"}, "no-sync"],
            },
            "postgresql": {
                "listen": f"{machine.ip}:5432",
                "connect_address": f"{machine.ip}:5432",
                "data_dir": str(machine.folder / "postgres"),
                "authentication": {
                    "superuser": {"username": "app", "password": PASSWORD},
                    "replication": {"username": "standby", "password": PASSWORD},
                },
                "pg_hba": ["host all,replication all samenet password"],
                "parameters": {"unix_socket_directories": ""},
                "basebackup": [{"checkpoint": "fast"}, "no-sync"],
            },
        }
        (machine.folder / "patroni.yml").write_text(json.dumps(configuration))
        machine.start("patroni", *NOT_AS_ROOT, "patroni", "patroni.yml")

    async def primary(self, among: list[Machine]) -> Machine:
        (found,) = [each for each in among if (await self.http.get(f"http://{each.ip}:8008/primary")).is_success]
        return found

    async def write(self, machines: list[Machine]) -> None:
        connection = await asyncpg.connect(self.url((await self.primary(machines)).ip))
        try:
            await connection.execute("SELECT pg_logical_emit_message(true, 'probe', '')")
        finally:
            connection.terminate()

    async def check_whole(self) -> None:
        for standby in (await self.primary(self.machines)).others:
            state = (await self.http.get(f"http://{standby.ip}:8008/quorum")).raise_for_status().json()
            assert state.get("replication_state") == "streaming", state


class Redis(Cluster):
    def settings(self) -> dict[str, str]:
        return {"REDIS_URL": f"redis+sentinel://{self.hosts(26379)}/images"}

    def start(self, machine: Machine) -> None:
        first = self.machines[0]
        files = {
            "redis": "" if machine is first else f"replicaof {first.ip} 6379",
            "sentinel": f"sentinel monitor images {first.ip} 6379 2\n"
            "sentinel down-after-milliseconds images 5000\nsentinel failover-timeout images 10000",
        }
        for name, lines in files.items():
            # Both programs keep their role in their file.
            if not (file := machine.folder / f"{name}.conf").exists():
                file.write_text(f"bind {machine.ip}\nprotected-mode no\n{lines}\n")
        machine.start("redis", "redis-server", "redis.conf")
        machine.start("sentinel", "redis-server", "sentinel.conf", "--sentinel")

    async def _view(self, machine: Machine) -> dict:
        async with RedisClient(host=machine.ip, port=26379) as sentinel:
            return (await sentinel.info("sentinel"))["master0"]

    async def primary(self, among: list[Machine]) -> Machine:
        (address,) = {(await self._view(each))["address"] for each in among}
        (found,) = [each for each in among if address == f"{each.ip}:6379"]
        return found

    async def write(self, machines: list[Machine]) -> None:
        async with RedisClient(host=(await self.primary(machines)).ip) as client:
            await client.set("probe", "")

    async def check_whole(self) -> None:
        for replica in (await self.primary(self.machines)).others:
            async with RedisClient(host=replica.ip) as client:
                assert (await client.info("replication"))["master_link_status"] == "up"
        for machine in self.machines:
            view = await self._view(machine)
            assert view["slaves"] + 1 == view["sentinels"] == len(self.machines), view


class RabbitMQ(Cluster):
    def settings(self) -> dict[str, str]:
        return {"RABBITMQ_URL": f"amqp://app:{PASSWORD}@{self.hosts(5672)}/"}

    def start(self, machine: Machine) -> None:
        lines = [
            f"cluster_formation.classic_config.nodes.{n} = rabbit@{each.name}"
            for n, each in enumerate(self.machines, 1)
        ]
        lines += ["cluster_partition_handling = pause_minority", "default_user = app", f"default_pass = {PASSWORD}", ""]
        (machine.folder / "rabbitmq.conf").write_text("\n".join(lines))
        (machine.folder / "plugins").write_text("[].")
        (machine.folder / ".erlang.cookie").write_text(PASSWORD)
        (machine.folder / ".erlang.cookie").chmod(0o600)
        machine.start(
            "rabbitmq",
            "rabbitmq-server",
            RABBITMQ_NODENAME=f"rabbit@{machine.name}",
            RABBITMQ_CONF_ENV_FILE=os.devnull,
            RABBITMQ_CONFIG_FILE=f"{machine.folder}/rabbitmq.conf",
            RABBITMQ_ENABLED_PLUGINS_FILE=f"{machine.folder}/plugins",
            RABBITMQ_MNESIA_BASE=f"{machine.folder}/rabbitmq",
            RABBITMQ_LOG_BASE=str(machine.folder),
            RABBITMQ_LOGS="-",
            # All machines share the processors, so Erlang must not spin on them.
            RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="+S 1:1 +SDcpu 1:1 +sbwt none +sbwtdcpu none +sbwtdio none",
        )

    async def write(self, machines: list[Machine]) -> None:
        for machine in machines:
            async with await aio_pika.connect(host=machine.ip, login="app", password=PASSWORD) as connection:
                channel = await connection.channel(on_return_raises=True)
                await channel.default_exchange.publish(aio_pika.Message(b""), "probe")

    async def check_whole(self) -> None:
        for machine in self.machines:
            async with await aio_pika.connect(host=machine.ip, login="app", password=PASSWORD) as connection:
                # A new queue gets members only on the nodes that have joined.
                if machine is self.machines[-1]:
                    await (await connection.channel()).declare_queue(
                        "probe", durable=True, arguments={"x-queue-type": "quorum"}
                    )


class MinIO(Cluster):
    def settings(self) -> dict[str, str]:
        return {"MINIO_ENDPOINT": f"{STORE}:9000", "MINIO_ACCESS_KEY": "app", "MINIO_SECRET_KEY": PASSWORD}

    def start(self, machine: Machine) -> None:
        drives = [f"http://{each.name}:9000{each.folder}/drive{number}" for each in self.machines for number in (1, 2)]
        # MINIO_CI_CD allows folders as drives.
        options = {"MINIO_CI_CD": "on", "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        options["MINIO_CONN_USER_TIMEOUT"] = "4s"  # without it, reads wait for a silent node for a minute or more
        machine.start(
            "minio", "minio", "server", *drives, MINIO_ROOT_USER="app", MINIO_ROOT_PASSWORD=PASSWORD, **options
        )

    async def _ask(self, machine: Machine, method: str, path: str, body: bytes = b"") -> httpx.Response:
        request = AWSRequest(method, f"http://{machine.ip}:9000/{path}", data=body)
        S3SigV4Auth(Credentials("app", PASSWORD), "s3", "us-east-1").add_auth(request)
        return await self.http.request(method, request.url, content=body, headers=dict(request.headers))

    async def write(self, machines: list[Machine]) -> None:
        """Also reads, because MinIO's reads wait longer for a silent node than its writes."""
        for machine in machines:
            (await self._ask(machine, "PUT", path := f"probe/{uuid4()}", b"probe")).raise_for_status()
            (await self._ask(machine, "GET", path)).raise_for_status()

    async def check_whole(self) -> None:
        for machine in self.machines:
            (await self.http.get(f"http://{machine.ip}:9000/minio/health/cluster?maintenance=true")).raise_for_status()
        assert (await self._ask(self.machines[0], "PUT", "probe")).status_code in (200, 409)

    async def heal(self) -> None:
        """Gives a machine its share of the objects that it has missed, as `mc admin heal --recursive` does.

        For some seconds after its health check passes, a node may still count the returned drives as offline. Its
        healing then finishes without having written to them. So this fails until every node finds every object whole.
        """
        for machine in self.machines:
            async for item in self._healed_items(machine):
                states = {drive["state"] for drive in item["after"]["drives"] or ()}
                is_deleted = not states
                assert is_deleted or (states == {"ok"} and not item.get("detail")), f"{machine.name}: {item}"

    async def _healed_items(self, machine: Machine) -> AsyncIterator[dict]:
        path = "minio/admin/v3/heal/"
        begun = await self._ask(machine, "POST", f"{path}?forceStart=true", b'{"recursive": true, "scanMode": 1}')
        query = httpx.QueryParams(clientToken=begun.raise_for_status().json()["clientToken"])
        while True:
            state = (await self._ask(machine, "POST", f"{path}?{query}")).raise_for_status().json()
            assert state["Summary"] != "stopped", state
            for item in state["Items"] or ():
                yield item
            if state["Summary"] == "finished":
                return
            await asyncio.sleep(0.5)

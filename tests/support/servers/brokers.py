"""Queues of a test's own on each real broker, and what an operator or another program can do with them."""

import asyncio
import subprocess
from contextlib import asynccontextmanager, contextmanager
from urllib.parse import urlsplit
from uuid import uuid4

import aio_pika
import pytest
import redis
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.admin import AIOKafkaAdminClient

from common.config.settings import load
from common.wiring import open_broker
from tests.conftest import require_url
from tests.support.chaos.proxy import KafkaProxy, Proxy
from tests.support.polling import wait_until
from tests.support.servers import broker as rabbitmq
from tests.support.servers.programs import from_conda_forge
from tests.support.servers.redis_servers import own_database
from tests.support.servers.sockets import free_port

BROKERS = ("rabbitmq", pytest.param("kafka", marks=pytest.mark.slow), "redis")
QUEUES = ("high", "normal", "low", "dead")


class Queues:
    """The queues of a test's own.

    `settings` lead to them, and `address` names the one with the broker's port.
    """

    proxy_kind = Proxy

    def __init__(self, address, **settings):
        self.settings = settings
        self.url = settings[address]
        self._address = address
        self._port = urlsplit(self.url if "://" in self.url else f"//{self.url}").port
        self._opened = []

    @property
    def environment(self):
        return {name.upper(): value for name, value in self.settings.items()}

    def proxy(self):
        return self.proxy_kind(self._port)

    def open(self, proxy=None, **more):
        """An adapter, as one more program has it."""
        url = self.url.replace(f":{self._port}", f":{proxy.port}") if proxy else self.url
        self._opened.append(open_broker(load(**self.settings | {self._address: url} | more)))
        return self._opened[-1]

    async def close(self):
        for adapter in self._opened:
            await adapter.close()


class RabbitMqQueues(Queues):
    def __init__(self, vhost):
        super().__init__("rabbitmq_url", broker="rabbitmq", rabbitmq_url=vhost.url)
        self.vhost = vhost

    async def send_foreign(self, body):
        async with await aio_pika.connect(self.url) as connection, connection.channel() as channel:
            await channel.default_exchange.publish(aio_pika.Message(body), "images.normal")

    async def set_aside(self):
        return [message["payload"].encode() for message in await self.vhost.read("images.dead")]

    async def wipe(self):
        for queue in QUEUES:
            await self.vhost.ask("DELETE", f"queues/{{}}/images.{queue}")


class KafkaQueues(Queues):
    proxy_kind = KafkaProxy

    def __init__(self, address, name=None):
        self.name = name or f"test-{uuid4().hex[:12]}"
        super().__init__(
            "kafka_brokers", broker="kafka", kafka_brokers=address, kafka_topic=self.name, kafka_group_id=self.name
        )

    async def send_foreign(self, body):
        headers = [("request_id", b"\xff"), ("traceparent", None)]
        async with AIOKafkaProducer(bootstrap_servers=self.url, compression_type="zstd") as producer:
            await producer.send_and_wait(f"{self.name}.normal", body or None, key=b"key" * 100, headers=headers)

    async def set_aside(self):
        async with AIOKafkaConsumer(
            f"{self.name}.dead", bootstrap_servers=self.url, auto_offset_reset="earliest"
        ) as consumer:
            return [
                record.value for records in (await consumer.getmany(timeout_ms=5000)).values() for record in records
            ]

    @asynccontextmanager
    async def admin(self):
        admin = AIOKafkaAdminClient(bootstrap_servers=self.url)
        try:
            await admin.start()
            yield admin
        finally:
            await admin.close()

    async def wipe(self):
        async with self.admin() as admin:
            await admin.delete_topics([f"{self.name}.{queue}" for queue in QUEUES])


class RedisQueues(Queues):
    def __init__(self, url):
        super().__init__("redis_url", broker="redis", redis_url=url)

    def command(self, *words):
        with redis.Redis.from_url(self.url, protocol=2) as client:
            return client.execute_command(*words)

    async def send_foreign(self, body):
        self.command(
            "XADD", "images:normal", "*", "request_id", b"\xff", b"\xfe", "", *(("body", body) if body else ())
        )

    async def set_aside(self):
        return [fields.get(b"body", b"") for _, fields in self.command("XRANGE", "images:dead", "-", "+")]

    async def wipe(self):
        self.command("DEL", *(f"images:{queue}" for queue in QUEUES))


@asynccontextmanager
async def own_queues(broker, settings):
    """They are empty at first, and gone at the end."""
    if broker == "rabbitmq":
        require_url("RabbitMQ", url := settings.rabbitmq_url.get_secret_value(), 5672)
        async with rabbitmq.open_broker(url) as vhost:
            queues = RabbitMqQueues(vhost)
            try:
                yield queues
            finally:
                await queues.close()
        return
    if broker == "kafka":
        require_url("Kafka", settings.kafka_brokers[0], 9092)
        queues = KafkaQueues(settings.kafka_brokers[0])
    else:
        require_url("Redis", url := settings.redis_url.get_secret_value(), 6379)
        queues = RedisQueues(own_database(url))
        await queues.wipe()
    try:
        yield queues
    finally:
        await queues.close()
        await queues.wipe()


@contextmanager
def broker_environment(broker, settings):
    """Provides queues of their own to programs, outside of an event loop."""
    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        own = own_queues(broker, settings)
        queues = runner.run(own.__aenter__())
        try:
            yield queues.environment
        finally:
            runner.run(own.__aexit__(None, None, None))


@contextmanager
def running_valkey(folder):
    """Yields its URL."""
    program = from_conda_forge("valkey-server", "9.1.0") / "valkey-server"
    port = free_port()
    log = folder / "valkey.log"
    with subprocess.Popen(
        [program, "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--logfile", log], cwd=folder
    ) as server:
        try:
            wait_until(lambda: log.exists() and "Ready to accept" in log.read_text(), "Valkey to start")
            yield f"redis://127.0.0.1:{port}/0"
        finally:
            server.kill()

"""No loop, probe, scrape, upload or reconnection leaves anything behind."""

import asyncio
import logging
from contextlib import ExitStack, aclosing, closing, suppress
from urllib.parse import urlsplit
from uuid import uuid4

import httpx
import pytest

from common.config.settings import load
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage
from common.errors import BlobNotFound, Unavailable
from common.ports.blob_store import Bucket
from common.wiring import open_ports
from tests.e2e.conftest import own_services
from tests.support.chaos.proxy import Proxy
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.repeats import repeats
from tests.support.running.census import PERIODS, census, leaks
from tests.support.running.forked import ForkedServer, ForkedStack
from tests.support.running.hurried import HurriedProcess
from tests.support.servers.brokers import BROKERS, own_queues
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

WARM_UP_ROUNDS = 10
PICTURE = photo_jpeg(32, 24)
ADAPTERS_PAUSES = (
    "kafka.connection.POLL_SECONDS",
    "kafka.connection.RETRY_SECONDS",
    "kafka.consumer.COMMIT_SECONDS",
    "kafka.consumer.POLL_SECONDS",
    "kafka.consumer.RECONNECT_SECONDS",
    "rabbitmq.consumer.RECONNECT_SECONDS",
    "rabbitmq.queue.RETRY_SECONDS",
    "redis.client.PAUSE_SECONDS",
    "redis.notifier.PAUSE_SECONDS",
    "redis_streams.queue.RECLAIM_SECONDS",
    "redis_streams.queue.RECONNECT_SECONDS",
    "redis_streams.streams.BLOCK_SECONDS",
)


@pytest.fixture(scope="module")
def services(settings):
    with own_services(settings) as environment:
        yield environment | {"MINIO_ENDPOINT": settings.minio_endpoint, "S3_PREFIX": f"leaks-{uuid4().hex}"}


@pytest.fixture
def short_pauses(monkeypatch):
    logging.disable()  # pytest would keep each record, with its traceback
    for name in ADAPTERS_PAUSES:
        monkeypatch.setattr(f"common.adapters.{name}", 0.01)
    yield
    logging.disable(logging.NOTSET)


@pytest.mark.parametrize("mode", ["full stack", *repeats("serve")])
def test_programs_stay_level(mode, services, settings, tmp_path):
    stack = ForkedServer(tmp_path, {}) if mode == "serve" else ForkedStack(tmp_path, services, settings.issuer)
    stack.environment |= {"RATE_LIMIT": "1000/second", "SWEEP_INTERVAL_SECONDS": "2"}
    stack.process, stack.worker_port = HurriedProcess, free_port()
    urls = [stack.url] if mode == "serve" else [stack.url, f"http://127.0.0.1:{stack.worker_port}"]

    def is_ready(url):
        with suppress(httpx.TransportError):
            return stack.http.get(f"{url}/health/ready").json()["status"] == "ok"

    def work(rounds):
        for _ in range(rounds):
            wait_until(lambda: all(map(is_ready, urls)), f"the programs to be ready; logs in {tmp_path}", 90)
            for path in (*(f"{url}/metrics" for url in urls), "/api/v1/overview"):
                stack.http.get(path, headers=stack.as_user("admin-user")).raise_for_status()
            stack.upload(stack.as_user() | {"Prefer": "wait=30"}, PICTURE, processing="resize:8").raise_for_status()
        assert sum(each.skip(2 * rounds) for each in stack.processes()) >= 10

    with closing(stack):
        stack.start()
        work(WARM_UP_ROUNDS)
        counts = {each: [each.census()] for each in stack.processes()}
        for rounds in PERIODS:
            work(rounds)
            for process, each in counts.items():
                each.append(process.census())
            found = {process.log.name: grown for process, each in counts.items() if (grown := leaks(each))}
            if not found:
                break
        assert found == {}


async def check_level(use, proxies=()):
    """Resets the connections before each use."""

    async def work(rounds):
        for _ in range(rounds):
            for proxy in proxies:
                proxy.reset()
            async with asyncio.timeout(60):
                while True:
                    with suppress(Unavailable):
                        await use()
                        break
                    await asyncio.sleep(0.005)

    await work(WARM_UP_ROUNDS)
    counts = [census()]
    for rounds in PERIODS:
        await work(rounds)
        counts.append(census())
        if not leaks(counts):
            break
    assert leaks(counts) == {}


@pytest.mark.usefixtures("short_pauses")
@pytest.mark.parametrize("reconnects", [False, True])
@pytest.mark.parametrize("broker", BROKERS)
async def test_brokers_stay_level(broker, reconnects, settings):
    async with own_queues(broker, settings) as queues:
        with queues.proxy() as proxy:
            queue = queues.open(proxy)

            async def receive():
                async with aclosing(queue.deliveries(4)) as deliveries:
                    async for delivery in deliveries:
                        await delivery.ack()

            async def use():
                await queue.check()
                if not queue.is_receiving:
                    raise Unavailable("queue", "not yet")
                if not reconnects:
                    await queue.depths()
                    await queue.publish(JobMessage(job_id=uuid4(), request_id="leaks"), Priority.NORMAL)

            receiving = asyncio.create_task(receive())
            try:
                await check_level(use, [proxy] * reconnects)
            finally:
                receiving.cancel()
                await asyncio.wait([receiving])
                await queue.close()


@pytest.mark.usefixtures("short_pauses")
async def test_reconnections_to_database_cache_and_store_stay_level(services):
    with ExitStack() as cleanup:
        values = {name.lower(): value for name, value in services.items()}
        proxies = []
        for name in ("postgres_url", "redis_url", "minio_endpoint"):
            port = urlsplit(f"//{values[name].rpartition('//')[2]}").port
            proxies.append(cleanup.enter_context(Proxy(port)))
            values[name] = values[name].replace(f":{port}", f":{proxies[-1].port}")

        async with open_ports(load(**values)) as ports:

            async def use():
                await asyncio.sleep(0.002)  # so that the reset has arrived, and no retry pauses
                with ports.notifier.subscribe(None), suppress(BlobNotFound):
                    for port in (ports.images, ports.cache, ports.blobs):
                        await port.check()
                    await ports.blobs.head(Bucket.RAW, "missing", 1)

            await check_level(use, proxies)

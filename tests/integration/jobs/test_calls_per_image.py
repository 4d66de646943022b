"""What an image costs in calls to the services, counted on the wire.

None of them needs a connection of its own.

The straight path goes from an upload to its acknowledged message: it is taken in, published, received, rendered,
stored, completed, and whoever waits for it is told. Counted are, of a gateway and a worker together: in PostgreSQL
every statement that is executed, and BEGIN and COMMIT as statements; in the object store every request; in RabbitMQ
every message that is published; in Redis every command that is sent, whatever a script does there.

Not in it, because it costs by the request or by the time and not by the image: the caller's rate, which with RATE_LIMIT
takes one command of Redis a request; reads of the status, which are counted on their own; the dispatcher, and what else
workers do now and then.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from functools import partial
from urllib.parse import urlsplit

import httpx
import pytest
from aiohttp import TCPConnector
from redis.asyncio import Redis

from common.adapters.rabbitmq import RabbitMqQueue
from common.adapters.sql.jobs import mark_queued
from common.config.settings import Settings, load
from common.domain.accounts.principal import Principal
from common.domain.jobs.completion import MAX_BATCH
from common.domain.jobs.job import RetryPolicy
from common.domain.jobs.message import JobMessage
from common.domain.jobs.report import Tally
from common.usecases.fetch_file import MarkFiles
from common.wiring import open_ports
from gateway.app import create_app
from gateway.url_settings import served_sources
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import eventually
from tests.support.servers import wire
from tests.support.servers.broker import open_broker
from tests.support.servers.databases import postgres_database
from tests.support.servers.redis_servers import own_database
from tests.support.servers.wire import Wire
from tests.support.worlds.fakes import FakeTokenVerifier
from tests.support.worlds.job_runner import consume_with, new_claimer, process_job
from worker.jobs.policy import ProcessPolicy
from worker.pool.renderer import RenderPool
from worker.renders.serve_call import RequestRenderer

pytestmark = pytest.mark.slow

PICTURE = photo_jpeg(320, 240)
PROTOCOLS = {"postgres": wire.postgres, "redis": wire.redis, "rabbitmq": wire.amqp, "minio": wire.http}
PORTS = {"postgres": 5432, "redis": 6379, "rabbitmq": 5672, "minio": 9000}
POOL = 3
UPLOADS_AT_ONCE = 8
RENDERS_AT_ONCE = 2
# The first image waits for the render processes to start.
RENDER_WAIT_SECONDS = 90


class System:
    """A gateway and a worker, each with ports of its own, and what they say to each service."""

    def __init__(self, http: httpx.AsyncClient, wires: dict[str, Wire]) -> None:
        self._http = http
        self._wires = wires
        self._uploaded: list[str] = []

    @property
    def gateway(self):
        return self._http._transport.app.state.gateway

    async def upload(self) -> str:
        response = await self._http.post("/api/v1/upload", files={"image": ("cat.jpg", PICTURE)})
        assert response.status_code == 202, response.text
        self._uploaded.append(response.json()["id"])
        return self._uploaded[-1]

    async def show(self, name):
        assert (await self._http.get(f"/s/shop/{name}?w=100&auto=format")).status_code == 200

    async def status(self, image_id: str) -> str:
        response = await self._http.get(f"/api/v1/images/{image_id}/status")
        return str(response.json()["status"])

    async def until_acked(self, messages: int) -> None:
        """Since the calls were last forgotten."""

        async def are_acked() -> bool:
            return self._wires["rabbitmq"].calls["ack"] == messages

        await eventually(are_acked, "the messages to be acknowledged", RENDER_WAIT_SECONDS)

    async def until_all_completed(self) -> None:
        """A backlog may have more messages than images, so their number doesn't tell."""
        for image_id in self._uploaded:

            async def is_completed(image_id: str = image_id) -> bool:
                return await self.status(image_id) == "completed"

            await eventually(is_completed, "an image to be completed", RENDER_WAIT_SECONDS)

    def forget_calls(self) -> None:
        for one in self._wires.values():
            one.calls.clear()

    def calls(self, service: str) -> Counter[str]:
        return self._wires[service].calls.copy()

    def connections(self) -> dict[str, int]:
        """Made so far."""
        return {name: one.connections for name, one in self._wires.items()}

    async def delete_all(self) -> None:
        copies = (await self._http.get("/api/v1/images?key_prefix=shop/")).json()["items"]
        for image_id in {*self._uploaded, *(copy["id"] for copy in copies)}:
            assert (await self._http.delete(f"/api/v1/images/{image_id}")).status_code == 200


@pytest.fixture(autouse=True)
def _pauses_cost_the_pools_nothing(monkeypatch):
    monkeypatch.setattr("common.wiring.REDIS_SECONDS", 3600)
    monkeypatch.setattr("common.adapters.sql.connections.postgres_executor.PING_AFTER_SECONDS", 3600)
    monkeypatch.setattr("common.adapters.sql.connections.postgres_pool.SWEEP_SECONDS", 3600)


@pytest.fixture
async def system(
    postgres_url: str,
    postgres_template: str,
    redis_url: str,
    rabbitmq_url: str,
    minio_endpoint: str,
    tmp_path,
    monkeypatch,
) -> AsyncIterator[System]:
    """Behind the wires, on names of its own.

    What it stores is gone afterwards.
    """
    monkeypatch.setattr("common.adapters.sql.jobs.render_queue.IDLE_POLL_SECONDS", 3600)
    monkeypatch.setattr("common.adapters.sql.accounts.quotas.CACHED_SECONDS", 3600)
    own_number = own_database(redis_url)
    async with AsyncExitStack() as stack:
        database = await stack.enter_async_context(postgres_database(postgres_url, postgres_template))
        broker = await stack.enter_async_context(open_broker(rabbitmq_url))
        # RabbitMQ sometimes closes a connection that uses a queue while another one is still creating it.
        declaring = RabbitMqQueue(broker.url, 30)
        stack.push_async_callback(declaring.close)
        await declaring.check()
        store = minio_endpoint if "://" in minio_endpoint else f"http://{minio_endpoint}"
        urls = {"postgres": f"{database}?sslmode=disable", "redis": own_number, "rabbitmq": broker.url, "minio": store}
        wires = {}
        through = {}
        for name, url in urls.items():
            parts = urlsplit(url)
            wires[name] = await stack.enter_async_context(
                wire.counted(parts.hostname or "localhost", parts.port or PORTS[name], PROTOCOLS[name])
            )
            user, at, _ = parts.netloc.rpartition("@")
            through[name] = parts._replace(netloc=f"{user}{at}{wires[name].address}").geturl()
        settings = load(
            postgres_url=through["postgres"],
            redis_url=through["redis"],
            rabbitmq_url=through["rabbitmq"],
            minio_endpoint=through["minio"],
            rate_limit="off",
            sources={"shop": {"origin": str(tmp_path), "public": True, "owner": "alice"}},
            postgres_pool_size=POOL,
            worker_processes=RENDERS_AT_ONCE,
        )
        system = System(await stack.enter_async_context(_running(settings)), wires)
        yield system
        await system.delete_all()
    async with Redis.from_url(own_number, protocol=2) as redis:
        await redis.flushdb()


@asynccontextmanager
async def _running(settings: Settings) -> AsyncIterator[httpx.AsyncClient]:
    """The gateway, and of a worker what it does for an image."""
    stop = asyncio.Event()
    policy = ProcessPolicy(
        lease=timedelta(seconds=30), retry=RetryPolicy(max_attempts=1, max_outages=0), stale_after=timedelta(hours=1)
    )
    async with (
        open_ports(settings, sources=served_sources(settings).values()) as of_gateway,
        open_ports(settings) as of_worker,
        RenderPool(settings) as renderer,
    ):
        await of_gateway.quotas.preload_quotas()  # a running gateway keeps these fresh in the background
        assert not await of_gateway.blobs.is_shared()  # and this too
        claims = new_claimer(RENDERS_AT_ONCE)

        async def handle(job: JobMessage) -> None:
            await process_job(of_worker, renderer, policy, job, claims)

        consuming = asyncio.create_task(consume_with(handle, of_worker.messages, RENDERS_AT_ONCE + 1, stop, 10))
        requests = RequestRenderer(of_worker, renderer, claims.held.renders, MarkFiles(), Tally())
        serving = asyncio.create_task(of_worker.renders.serve(requests.render, RENDERS_AT_ONCE, stop))
        tokens = FakeTokenVerifier({"token": Principal(subject="alice", roles=frozenset({"user"}))})
        app = create_app(settings, replace(of_gateway, tokens=tokens))
        app.state.gateway.limits.erasing.update((), read_at=float("inf"))  # as fresh as in a running gateway
        gateway = httpx.ASGITransport(app)
        headers = {"Authorization": "Bearer token"}
        try:
            async with httpx.AsyncClient(transport=gateway, base_url="http://gateway", headers=headers) as http:
                yield http
        finally:
            stop.set()
            await asyncio.gather(consuming, serving)


async def test_the_straight_path_is_four_statements_three_requests_one_message_and_one_command(
    system: System, monkeypatch
) -> None:
    # given that everybody is connected, and that no upload follows another within a moment
    monkeypatch.setattr(mark_queued, "BATCH_SECONDS", 0)
    await system.upload()
    await system.until_acked(1)
    for _ in range(3):
        system.forget_calls()

        # when
        image_id = await system.upload()
        await system.until_acked(1)

        # then
        assert system.calls("postgres") == {"statement": 4}
        assert system.calls("minio") == {"PUT": 2, "GET": 1}
        assert system.calls("rabbitmq") == {"publish": 1, "ack": 1}
        assert system.calls("redis") == {"EVALSHA": 1}
        assert await system.status(image_id) == "completed"


async def test_the_uploads_of_a_burst_need_no_statement_of_their_own_to_become_queued(system, monkeypatch):
    monkeypatch.setattr(mark_queued, "BATCH_SECONDS", 3600)
    await system.upload()
    await system.until_acked(1)
    system.forget_calls()

    await system.upload()
    await system.until_acked(1)

    assert system.calls("postgres") == {"statement": 3}


async def test_a_first_request_by_path_stores_one_object_and_needs_no_job(system, tmp_path, monkeypatch):
    # given that nothing expires, and that the bookkeeping waits
    monkeypatch.setattr("gateway.sources.find_variant.LONGEST_WAIT_SECONDS", RENDER_WAIT_SECONDS)
    monkeypatch.setattr("gateway.sources.eviction.WRITE_SECONDS", 3600)
    for name in ("cat.jpg", "dog.jpg"):
        (tmp_path / name).write_bytes(PICTURE)
        system.forget_calls()

        # when
        await system.show(name)
        await asyncio.gather(*system.gateway.sources._variants._store_tasks)

    # then the key is looked up, and one transaction locks the key and the purge, records the fetch, and adds the copy
    assert system.calls("postgres") == {"statement": 1 + 7}
    assert system.calls("minio") == {"PUT": 1}
    assert system.calls("rabbitmq") == {}
    await system.gateway.sources.flush()


async def test_a_final_status_is_read_from_the_cache_alone(system: System, monkeypatch) -> None:
    # given an entry that lasts, however much later the other image is completed
    monkeypatch.setattr("common.adapters.redis.status_cache.CACHED_SECONDS", 600)
    monkeypatch.setattr(mark_queued, "BATCH_SECONDS", 0)
    earlier = await system.upload()
    image_id = await system.upload()
    await system.until_acked(2)
    await system.status(earlier)
    system.forget_calls()

    # when
    assert await system.status(image_id) == "completed"

    # then
    assert system.calls("postgres") == {}
    assert system.calls("redis") == {"GET": 1}


async def test_connections_are_as_many_as_there_is_work_at_once_and_not_as_there_are_images(
    system: System, monkeypatch
) -> None:
    # aiohttp drops a connection after 15 idle seconds, and the render processes may take longer to start.
    monkeypatch.setattr("common.adapters.minio.client.TCPConnector", partial(TCPConnector, keepalive_timeout=600))
    images = 10 * UPLOADS_AT_ONCE

    async def client() -> None:
        for _ in range(images // UPLOADS_AT_ONCE):
            await system.status(await system.upload())

    await asyncio.gather(*(client() for _ in range(UPLOADS_AT_ONCE)))
    await system.until_all_completed()

    made = system.connections()
    # One batch may be fetched while another is stored.
    jobs = RENDERS_AT_ONCE + 1 + 2 * MAX_BATCH
    assert made["postgres"] <= 2 * POOL
    assert made["minio"] <= UPLOADS_AT_ONCE + jobs
    assert made["redis"] <= UPLOADS_AT_ONCE + jobs
    # Each of the two publishes on one, the worker only in a backlog. The worker receives on one for each priority.
    assert made["rabbitmq"] <= 2 + 3

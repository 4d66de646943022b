"""This service and two Celery systems, as clients meet them: send a picture, know when it is done.

All have a gateway and a worker, on names of their own on the same services. So that nobody's way of waiting is
measured, all clients learn that an image is final from what its worker publishes in Redis, where it does that anyway;
then they ask the gateway for its state, once. That is left out if the upload's response already has the final state.
"""

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from functools import cache
from itertools import repeat
from pathlib import Path
from typing import Protocol

import aiohttp
import httpx
from minio import Minio
from minio.deleteobjects import DeleteObject
from redis.asyncio import Redis

from bench import installed, processes
from bench.accounts import ACCOUNTS, by_zipf
from bench.as_shipped import running_as_shipped
from bench.running import Running, stopped_by_signals
from bench.services import own_names, server_processes
from common.adapters.redis.notifier import CHANNEL
from common.config.settings import Settings, load
from common.runtime.connections import DIRECT
from tests.support.polling import wait_until
from tests.support.running.stack import Process, free_port

WAIT_SECONDS = 30
MANY_ACCOUNTS = f"ours, {ACCOUNTS} accounts"
WAITING = "ours, with Prefer: wait"
PLAIN_CELERY = "plain Celery"
SAME_JOB = "same-job Celery"
Headers = dict[str, str]


@dataclass(frozen=True)
class Api:
    """The paths of a system's gateway, and how it announces final states.

    `state` and `result` have a place for the id. `channels` is the pattern of the channels on which finals are
    published. The id is in the channel's name behind `prefix`, or in the message if `prefix` is empty. `done` is what
    the state of a processed image is called.
    """

    upload: str
    state: str
    result: str
    channels: str
    prefix: str
    done: str


OURS = Api("/api/v1/images", "/api/v1/images/{}/status", "/api/v1/images/{}/content", CHANNEL, "", "completed")
CELERY = Api("/upload", "/images/{}", "/images/{}/content", "celery-task-meta-*", "celery-task-meta-", "SUCCESS")


class Clients:
    """Any number of them, in one event loop.

    Each upload is the next account's.
    """

    def __init__(self, api: Api, http: aiohttp.ClientSession, accounts: Iterator[Headers]) -> None:
        self._api = api
        self._http = http
        self._accounts = accounts
        self._owners: dict[str, Headers] = {}
        self._done_at_once: set[str] = set()
        self._finals: dict[str, asyncio.Future[None]] = {}

    async def upload(self, picture: bytes) -> str:
        """Returns the image's id, once it is accepted."""
        account = next(self._accounts)
        form = aiohttp.FormData()
        form.add_field("image", picture, filename="photo.jpg", content_type="image/jpeg")
        response = await self._http.post(self._api.upload, headers=account, data=form)
        image = await response.json()
        image_id = str(image["id"])
        if image.get("status") == self._api.done:
            self._done_at_once.add(image_id)
        self._owners[image_id] = account
        return image_id

    async def completed(self, image_id: str) -> None:
        """Waits until the gateway reports the image as processed.

        Raises an error if it fails or takes too long.
        """
        async with asyncio.timeout(WAIT_SECONDS):
            await self._final(image_id)
        del self._finals[image_id]
        if image_id in self._done_at_once:
            return
        response = await self._http.get(self._api.state.format(image_id), headers=self._owners.pop(image_id))
        state = (await response.json())["status"]
        if state != self._api.done:
            raise RuntimeError(f"an image is {state} when it should be {self._api.done}")

    async def result_of(self, picture: bytes) -> bytes:
        """Uploads the picture, and returns the processed one."""
        image_id = await self.upload(picture)
        owner = self._owners[image_id]
        await self.completed(image_id)
        return await (await self._http.get(self._api.result.format(image_id), headers=owner)).read()

    async def listen(self, redis: Redis, listening: asyncio.Event) -> None:
        async with redis.pubsub() as messages:
            await messages.psubscribe(self._api.channels)
            async for message in messages.listen():
                if message["type"] == "psubscribe":
                    listening.set()
                    continue
                told = (
                    message["channel"].removeprefix(self._api.prefix.encode()) if self._api.prefix else message["data"]
                )
                final = self._final(told.decode())
                if not final.done():
                    final.set_result(None)

    def _final(self, image_id: str) -> asyncio.Future[None]:
        """The notification may arrive before anybody waits."""
        return self._finals.setdefault(image_id, asyncio.get_running_loop().create_future())


@asynccontextmanager
async def _clients(api: Api, url: str, accounts: Iterator[Headers], redis_url: str) -> AsyncIterator[Clients]:
    # With dozens of connections, httpx's pool would take CPU time from the systems. uvicorn closes idle ones after 5
    # seconds.
    connector = aiohttp.TCPConnector(keepalive_timeout=2)
    timeout = aiohttp.ClientTimeout(2 * WAIT_SECONDS)
    http = aiohttp.ClientSession(url, connector=connector, timeout=timeout, raise_for_status=True)
    async with http, Redis.from_url(redis_url, protocol=2) as redis:
        clients = Clients(api, http, accounts)
        listening = asyncio.Event()
        task = asyncio.create_task(clients.listen(redis, listening))
        try:
            await listening.wait()
            yield clients
        finally:
            task.cancel()
            await asyncio.wait([task])


class System(Protocol):
    def clients(self) -> AbstractAsyncContextManager[Clients]: ...

    def cpu_seconds(self) -> dict[str, float]:
        """So far, of the gateway, the workers (with their children) and each service."""

    def pids(self) -> list[int]:
        """Of the gateway and the workers."""


def _cpu_seconds(gateways: Sequence[Process], workers: Sequence[Process]) -> dict[str, float]:
    pids = {"gateway": [each.pid for each in gateways], "worker": [each.pid for each in workers]}
    pids |= {name: [pid] for name, pid in _servers().items()}
    return {name: processes.cpu_seconds(*each) for name, each in pids.items()}


@cache
def _servers() -> dict[str, int]:
    return server_processes(load())


class OurSystem:
    def __init__(self, system: Running, accounts: Iterator[Headers] | None = None) -> None:
        self._system = system
        self._accounts = accounts

    def clients(self) -> AbstractAsyncContextManager[Clients]:
        system = self._system
        return _clients(
            OURS, system.gateway_url, self._accounts or repeat(system.as_user()), system.environment["REDIS_URL"]
        )

    def cpu_seconds(self) -> dict[str, float]:
        return _cpu_seconds(self._system.gateways, self._system.workers)

    def pids(self) -> list[int]:
        return [program.pid for program in (*self._system.gateways, *self._system.workers)]


@contextmanager
def ours(folder: Path, realm: str, accounts: list[Headers]) -> Iterator[dict[str, System]]:
    """Yields our contenders by name, which run as in their containers.

    Many accounts get a system of their own, because their idle render processes would cost the one account's turns.
    """
    (folder / "many").mkdir()
    with (
        running_as_shipped(folder, keycloak_realm=realm) as system,
        running_as_shipped(folder / "many", keycloak_realm=realm) as shared,
    ):
        yield {
            "ours": OurSystem(system, repeat(accounts[0])),
            MANY_ACCOUNTS: OurSystem(shared, by_zipf(accounts)),
            WAITING: OurSystem(system, repeat(accounts[0] | {"Prefer": f"wait={WAIT_SECONDS}"})),
        }


@dataclass(frozen=True)
class CeleryApp:
    """What it takes to run and call a Celery system.

    That is its Python, its modules in bench/peers/celery, their further variables, and its clients' headers.
    """

    python: str
    gateway: str = "gateway"
    tasks: str = "tasks"
    variables: dict[str, str] = field(default_factory=dict)
    account: Headers = field(default_factory=dict)
    log_level: str = "info"  # the gateway logs each request


# The rival of `running`, which logs no requests either.
PLAIN_APP = CeleryApp(installed.CELERY.command[0], log_level="warning")


class CelerySystem:
    def __init__(self, folder: Path, environment: dict[str, str], concurrency: int, app: CeleryApp) -> None:
        self._account = app.account
        self._redis_url = environment["REDIS_URL"]
        port = free_port()
        self._url = f"http://127.0.0.1:{port}"
        arguments = ["-m", "uvicorn", f"{app.gateway}:api", "--port", str(port), "--log-level", app.log_level]
        self._gateway = Process(arguments, environment, folder / f"celery-{app.gateway}.log", (app.python,))
        arguments = ["-m", "celery", "-A", app.tasks, "worker", "--concurrency", str(concurrency), "-l", "WARNING"]
        self._worker = Process(arguments, environment, folder / f"celery-{app.tasks}.log", (app.python,))

    def wait_until_it_responds(self) -> None:
        def responds() -> bool:
            for process in (self._gateway, self._worker):
                if not process.is_running():
                    raise RuntimeError(f"Celery's part has ended while it started:\n{process.log.read_text()[-2000:]}")
            with suppress(httpx.TransportError), httpx.Client(mounts=DIRECT) as http:
                return http.get(f"{self._url}/health").is_success
            return False

        wait_until(responds, f"Celery's gateway; its log: {self._gateway.log}", 60)

    def pids(self) -> list[int]:
        return [process.pid for process in (self._gateway, self._worker)]

    def stop(self) -> None:
        for process in (self._worker, self._gateway):
            with suppress(Exception):
                process.stop()
            process.kill()

    def clients(self) -> AbstractAsyncContextManager[Clients]:
        return _clients(CELERY, self._url, repeat(self._account), self._redis_url)

    def cpu_seconds(self) -> dict[str, float]:
        return _cpu_seconds([self._gateway], [self._worker])


@contextmanager
def celery(
    folder: Path, concurrency: int, delays_ms: dict[str, int] | None = None, app: CeleryApp = PLAIN_APP
) -> Iterator[System]:
    settings = load()
    with stopped_by_signals(), own_names(settings, delays_ms) as names, _own_buckets(settings, names) as buckets:
        environment = buckets | names | app.variables | {"PYTHONPATH": str(installed.HERE / "celery")}
        system = CelerySystem(folder, environment, concurrency, app)
        try:
            system.wait_until_it_responds()
            yield system
        finally:
            system.stop()


@contextmanager
def rivals(folder: Path, realm: str, account: Headers) -> Iterator[dict[str, System]]:
    """Yields both Celery systems by name, on the same Python as `ours`."""
    with httpx.Client(mounts=DIRECT, timeout=30) as http:
        keys = http.get(f"{load(keycloak_realm=realm).issuer}/protocol/openid-connect/certs").raise_for_status().text
    python = installed.OPTIMIZED_CELERY.command[0]
    # glibc keeps freed memory, as in our render processes. Otherwise a picture's cost depends on the pictures before
    # it.
    variables = {"JWKS": keys, "MALLOC_MMAP_THRESHOLD_": str(32 << 20), "MALLOC_TRIM_THRESHOLD_": str(128 << 20)}
    with (
        celery(folder, 1, app=CeleryApp(python)) as plain,
        celery(folder, 1, app=CeleryApp(python, "same_job_gateway", "same_job_tasks", variables, account)) as same_job,
    ):
        yield {PLAIN_CELERY: plain, SAME_JOB: same_job}


@contextmanager
def _own_buckets(settings: Settings, names: dict[str, str]) -> Iterator[dict[str, str]]:
    keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()
    endpoint = settings.minio_endpoint.removeprefix("http://")
    client = Minio(endpoint, *keys, secure=False, region=settings.minio_region)
    name = names["RABBITMQ_URL"].rpartition("/")[2].replace("_", "-")
    buckets = {"RAW_BUCKET": f"{name}-raw", "PROCESSED_BUCKET": f"{name}-processed"}
    try:
        for bucket in buckets.values():
            client.make_bucket(bucket)
        yield buckets | {"MINIO_ENDPOINT": endpoint, "MINIO_ACCESS_KEY": keys[0], "MINIO_SECRET_KEY": keys[1]}
    finally:
        for bucket in buckets.values():
            stored = client.list_objects(bucket, recursive=True)
            for error in client.remove_objects(bucket, (DeleteObject(str(one.object_name)) for one in stored)):
                raise RuntimeError(f"{error.name} could not be removed: {error.message}")
            client.remove_bucket(bucket)

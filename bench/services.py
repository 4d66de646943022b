"""Names of a benchmark's own on the real services, which nobody else uses and which are gone afterwards.

A database, a virtual host and a number of Redis. The object store's buckets are everybody's: of them, the objects are
removed that belong to images of the benchmark's database. Not for use in a running event loop.
"""

import asyncio
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from pathlib import Path
from urllib.parse import urlsplit, urlunsplit
from uuid import uuid4

import asyncpg
import httpx
import redis
from minio import Minio
from minio.deleteobjects import DeleteObject
from pydantic import SecretStr

from bench.delay_proxy import delayed
from bench.processes import listening
from common.adapters.sql.connections.database import Database
from common.config.settings import Settings
from common.ports.blob_store import Bucket
from common.runtime.connections import DIRECT
from common.wiring import migrate, sql_stores
from tests.support.polling import wait_until
from tests.support.running.stack import Process, free_port
from tests.support.servers.programs import services_path

# The tests use the higher numbers.
REDIS_NUMBERS = range(12, 0, -1)
# The longest that a benchmark runs. After this time, a number that was never released is free again.
TAKEN_SECONDS = 3600
TAKEN = "taken-by-benchmark"
# Assumed for a cloud, and not measured in one.
FAR_MS = {"postgres": 2, "rabbitmq": 2, "redis": 1, "minio": 50}
NEAR_MS = dict.fromkeys(FAR_MS, 0)


class NotRunning(Exception):
    pass


def addresses(settings: Settings) -> dict[str, tuple[str, int]]:
    """Host and port, by service."""
    urls = {
        "postgres": (settings.postgres_url.get_secret_value(), 5432),
        "rabbitmq": (settings.rabbitmq_url.get_secret_value(), 5672),
        "redis": (settings.redis_url.get_secret_value(), 6379),
        "minio": (settings.minio_endpoint, 9000),
    }
    if not settings.api_keys_only:
        urls["keycloak"] = (settings.keycloak_url, 8080)
    parts = {name: (urlsplit(url if "://" in url else f"//{url}"), port) for name, (url, port) in urls.items()}
    return {name: (split.hostname or "localhost", split.port or port) for name, (split, port) in parts.items()}


def server_processes(settings: Settings) -> dict[str, int]:
    """By service.

    Raises NotRunning.
    """
    found = {}
    for name, (host, port) in addresses(settings).items():
        pid = listening(port)
        if pid is None:
            raise NotRunning(
                f"{name}: no process here that this user may look at listens on {host}:{port}; "
                "scripts/services up --native"
            )
        found[name] = pid
    return found


@contextmanager
def own_database(settings: Settings) -> Iterator[str]:
    """Returns the URL of an empty database.

    Raises NotRunning.
    """
    server_processes(settings)
    name = f"bench_{uuid4().hex[:12]}"
    postgres = settings.postgres_url.get_secret_value()
    own = urlunsplit(urlsplit(postgres)._replace(path=f"/{name}"))
    with ExitStack() as stack:
        _execute(postgres, f"CREATE DATABASE {name}")
        stack.callback(_execute, postgres, f"DROP DATABASE {name} WITH (FORCE)")
        yield own


@contextmanager
def own_names(
    settings: Settings, delays_ms: dict[str, int] | None = None, other_migrate: Callable[[str], None] | None = None
) -> Iterator[dict[str, str]]:
    """Returns POSTGRES_URL of a migrated database, RABBITMQ_URL, REDIS_URL and S3_PREFIX.

    Raises NotRunning.

    With `delays_ms`, such as FAR_MS, the URLs and MINIO_ENDPOINT lead through a proxy.
    `other_migrate` gets the database's URL, and gives it another commit's schema.
    """
    with own_database(settings) as own, ExitStack() as stack:
        name = urlsplit(own).path[1:]
        rabbitmq = settings.rabbitmq_url.get_secret_value()
        if other_migrate:
            other_migrate(own)
        else:
            migrate(settings.model_copy(update={"postgres_url": SecretStr(own)}))
        asyncio.run(postpone_sweep(own, timedelta(seconds=settings.sweep_interval_seconds)))
        _manage(settings, "PUT", f"vhosts/{name}")
        stack.callback(_manage, settings, "DELETE", f"vhosts/{name}")
        redis_url = stack.enter_context(_own_number(settings.redis_url.get_secret_value()))
        names = {
            "POSTGRES_URL": own,
            "RABBITMQ_URL": urlunsplit(urlsplit(rabbitmq)._replace(path=f"/{name}")),
            "REDIS_URL": redis_url,
        }
        if delays_ms:
            ports = stack.enter_context(delayed(addresses(settings), delays_ms))
            names = {key: _at_port(url, ports[key.removesuffix("_URL").lower()]) for key, url in names.items()}
            names["MINIO_ENDPOINT"] = f"127.0.0.1:{ports['minio']}"
        yield names | {"S3_PREFIX": stack.enter_context(own_prefix(settings))}


def _at_port(url: str, port: int) -> str:
    parts = urlsplit(url)
    login, at, _ = parts.netloc.rpartition("@")
    return urlunsplit(parts._replace(netloc=f"{login}{at}127.0.0.1:{port}"))


async def postpone_sweep(database: str, every: timedelta) -> None:
    """Otherwise the first worker would begin with a sweep."""
    sql = Database(database, 1, 10)
    store = sql_stores(sql)
    try:
        await store.upkeep.claim_chore("sweep", every)
    finally:
        await sql.close()


def _execute(url: str, statement: str) -> None:
    async def run() -> None:
        connection = await asyncpg.connect(url)
        try:
            await connection.execute(statement)
        finally:
            await connection.close()

    asyncio.run(run())


def _manage(settings: Settings, method: str, path: str) -> None:
    """RabbitMQ's own API."""
    parts = urlsplit(settings.rabbitmq_url.get_secret_value())
    address = os.environ.get("RABBITMQ_MANAGEMENT_URL", f"http://{parts.hostname}:15672")
    with httpx.Client(mounts=DIRECT, auth=(parts.username or "guest", parts.password or "guest"), timeout=60) as http:
        http.request(method, f"{address}/api/{path}").raise_for_status()


@contextmanager
def _own_number(url: str) -> Iterator[str]:
    """An empty one."""
    for number in REDIS_NUMBERS:
        own = urlunsplit(urlsplit(url)._replace(path=f"/{number}"))
        with redis.Redis.from_url(own, protocol=2) as client:
            if client.set(TAKEN, 1, nx=True, ex=TAKEN_SECONDS):
                if client.dbsize() == 1:
                    try:
                        yield own
                        return
                    finally:
                        client.flushdb()
                client.delete(TAKEN)
    raise NotRunning("Redis: all its numbers are in use")


@contextmanager
def own_redis(folder: Path) -> Iterator[str]:
    """Starts a Redis server, and returns its URL.

    Stacks that run at once need one each, because all numbers share the channels.
    """
    if not (program := shutil.which("redis-server", path=services_path())):
        raise NotRunning("redis-server isn't installed; scripts/services up --native")
    port = free_port()
    server = Process(["--bind", "127.0.0.1", "--port", str(port), "--save", ""], {}, folder / "redis.log", [program])
    try:
        wait_until(lambda: listening(port), "Redis to listen", 30)
        yield f"redis://127.0.0.1:{port}/0"
    finally:
        server.kill()


@contextmanager
def own_postgres(folder: Path) -> Iterator[str]:
    """Starts a PostgreSQL server with enough connections for dozens of workers, and returns its URL.

    Its log goes to `folder`.
    """
    if not (initdb := shutil.which("initdb", path=services_path())):
        raise NotRunning("PostgreSQL isn't installed; scripts/services up --native")
    programs = Path(initdb).parent
    port = str(free_port())
    as_user = []
    with tempfile.TemporaryDirectory(prefix="bench-") as data:
        if os.geteuid() == 0:  # PostgreSQL refuses to run as root
            as_user = ["setpriv", "--reuid=nobody", "--keep-groups"]
            shutil.chown(data, "nobody")
        options = ["--no-sync", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C"]
        subprocess.run([*as_user, initdb, *options, data], check=True, stdout=subprocess.DEVNULL, cwd=data)
        options = ["-D", data, "-k", data, "-h", "127.0.0.1", "-p", port, "--fsync=off", "--max_connections=500"]
        server = Process(options, {}, folder / "postgres.log", [*as_user, str(programs / "postgres")])
        try:
            probe = [str(programs / "pg_isready"), "--quiet", "-h", "127.0.0.1", "-p", port, "-U", "postgres"]
            wait_until(lambda: subprocess.call(probe) == 0, f"PostgreSQL to start; its log: {server.log}", 60)
            yield f"postgresql://postgres@127.0.0.1:{port}/postgres"
        finally:
            server.stop()


@contextmanager
def own_prefix(settings: Settings) -> Iterator[str]:
    """Returns a value for S3_PREFIX, and afterwards removes the objects under it."""
    client = _object_store(settings)
    prefix = f"bench-{uuid4().hex}"
    try:
        yield prefix
    finally:
        for bucket in filter(client.bucket_exists, Bucket):
            _remove(
                client,
                bucket,
                [str(one.object_name) for one in client.list_objects(bucket, f"{prefix}/", recursive=True)],
            )


def _object_store(settings: Settings) -> Minio:
    scheme, _, address = settings.minio_endpoint.rpartition("://")
    keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()
    return Minio(address, *keys, secure=scheme == "https", region=settings.minio_region)


def _remove(client: Minio, bucket: str, keys: list[str]) -> None:
    for error in client.remove_objects(bucket, [DeleteObject(key) for key in keys]):
        raise NotRunning(f"minio: {error.name} could not be removed: {error.message}")

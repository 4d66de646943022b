"""Opens the adapters that the settings ask for, as one `Ports`.

A new adapter is added here.
"""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING, cast

from common.adapters.configured_sources import ConfiguredSources
from common.adapters.shared_bucket import GuardedBlobStore
from common.config.settings import Settings
from common.domain.sources.source import Source
from common.ports import Ports
from common.ports.blob_store import BlobStore
from common.ports.broker import Broker, DeadLetters, QueueGauge
from common.ports.issuer import TokenVerifier
from common.ports.work_limits import RateLimiter
from common.runtime.connections import trusting
from common.wiring.database import (
    configured_stores,
    database_url,
    is_folder_outdated,
    migrate,
    migrate_with_rollback_file,
    sql_stores,
)
from common.wiring.login import discover_issuer, open_dev_issuer, open_login, with_api_keys
from common.wiring.sources import open_budgets, open_origins
from common.wiring.web import WebClientOnUse, open_downloader

if TYPE_CHECKING:
    from common.adapters.dev_issuer import DevIssuer
    from common.adapters.redis import RedisClient

__all__ = [
    "database_url",
    "discover_issuer",
    "is_folder_outdated",
    "migrate",
    "migrate_with_rollback_file",
    "open_blobs",
    "open_broker",
    "open_dev_issuer",
    "open_ports",
    "sql_stores",
]

# The service works without Redis, so a request doesn't wait long for it.
REDIS_SECONDS = 1.0


@asynccontextmanager
async def open_ports(
    settings: Settings,
    issuer: DevIssuer | None = None,
    *,
    sources: Collection[Source] = (),
    shares_keys: bool = False,
    for_worker: bool = False,
) -> AsyncIterator[Ports]:
    """Opens all ports, and closes them at the end.

    Waits for no connection, so this works while services are unavailable.

    `issuer`: the standalone mode's token issuer, if it is open already. `shares_keys`: the issuer's keys are stored in
    the database, and read from there if the issuer is unavailable. That is for gateways: `doctor` must notice the
    outage.
    `sources`: the sources as the gateway serves them. Only those get an origin and a budget. Workers need none.
    `for_worker`: leaves out what only requests need, which is the issuer, the rate limit and imports.
    """
    async with AsyncExitStack() as stack:
        if settings.is_standalone:
            yield _one_process(settings, sources, issuer or open_dev_issuer(settings), stack)
        elif settings.mode == "server":
            yield _one_process(settings, sources, None, stack, shares_keys)
        else:
            yield _distributed(settings, sources, stack, shares_keys, for_worker)


def _one_process(
    settings: Settings,
    sources: Collection[Source],
    issuer: DevIssuer | None,
    stack: AsyncExitStack,
    shares_keys: bool = False,
) -> Ports:
    from common.adapters.copied_folder import is_copy
    from common.adapters.disk_reserve import ReservingBlobStore
    from common.adapters.memory import (
        MemoryQueue,
        MemoryRenderCalls,
        MemorySelectionStore,
        MemoryStatusCache,
        MemoryStatusNotifier,
    )
    from common.adapters.sql.accounts.issuer_keys import SqlIssuerKeyStore
    from common.adapters.sql.connections.database import Database
    from common.adapters.watched_writes import WatchedBlobStore

    database = Database(database_url(settings), 1, settings.service_timeout_seconds)
    stack.push_async_callback(database.close)
    queue = MemoryQueue()
    notifier = MemoryStatusNotifier()
    tokens: TokenVerifier | None = None
    discovery = None
    if issuer:
        from common.adapters.keycloak import KeycloakTokenVerifier

        tokens = KeycloakTokenVerifier(settings.issuer, settings.keycloak_client_id, issuer)
    elif settings.has_issuer:
        tokens, discovery = open_login(settings, stack, SqlIssuerKeyStore(database) if shares_keys else None)
    verifier = with_api_keys(tokens, database, stack)
    is_on_disk = settings.files_are_on_this_disk
    watched = WatchedBlobStore(_blobs(settings, stack))
    stack.push_async_callback(watched.finish_trial)
    reserving = ReservingBlobStore(cast(BlobStore, watched), settings.data_dir / "images.db", is_on_disk=is_on_disk)
    blobs = cast(BlobStore, reserving)

    async def is_clone() -> bool:
        return is_copy(settings.data_dir)

    stores = configured_stores(settings, database)
    return Ports(
        **vars(stores),
        blobs=blobs
        if is_on_disk
        else cast(BlobStore, GuardedBlobStore(blobs, stores.ownership, stores.upkeep.now, is_clone)),
        queue=queue,
        messages=queue,
        gauge=queue,
        dead_letters=queue,
        cache=MemoryStatusCache(notifier),
        notifier=notifier,
        renders=MemoryRenderCalls(),
        selections=MemorySelectionStore(),
        tokens=verifier,
        known_keys=verifier,
        discovery=discovery,
        limiter=_limiter_in_memory(*settings.rate) if settings.rate else None,
        web=WebClientOnUse(settings, stack),
        downloader=open_downloader(settings, stack) if settings.import_hosts else None,
        sources=ConfiguredSources(sources),
        origins=open_origins(settings, sources, stack),
        budgets=open_budgets(sources, _limiter_in_memory),
    )


def _distributed(
    settings: Settings, sources: Collection[Source], stack: AsyncExitStack, shares_keys: bool, for_worker: bool
) -> Ports:
    from common.adapters.redis import RedisClient, RedisSelectionStore, RedisStatusCache, RedisStatusNotifier
    from common.adapters.redis.cluster_mode import warn_of_cluster_mode
    from common.adapters.redis.render_queue import RedisCallQueue
    from common.adapters.render_calls.gateway_side import RemoteRenderCalls
    from common.adapters.sql.accounts.issuer_keys import SqlIssuerKeyStore
    from common.adapters.sql.connections.database import Database
    from common.adapters.sql.jobs.render_queue import SqlCallQueue
    from common.adapters.sql.schema.database_id import is_in_another_place

    limit = settings.service_timeout_seconds
    ca_file = settings.tls_ca_file
    database = Database(database_url(settings), settings.postgres_pool_size, limit, ca_file)
    stack.push_async_callback(database.close)
    queue = open_broker(settings)
    stack.push_async_callback(queue.close)
    redis = RedisClient(settings.redis_url.get_secret_value(), min(limit, REDIS_SECONDS), ca_file)
    stack.push_async_callback(redis.aclose, close_connection_pool=True)
    redis_for_files = RedisClient(settings.redis_url.get_secret_value(), min(limit, REDIS_SECONDS), ca_file)
    stack.push_async_callback(redis_for_files.aclose, close_connection_pool=True)
    if shares_keys or for_worker:
        # A gateway or a worker is starting.
        warning = asyncio.create_task(warn_of_cluster_mode(settings.redis_url.get_secret_value(), limit, ca_file))
        stack.push_async_callback(asyncio.wait, [warning])
        stack.callback(warning.cancel)
    notifier = RedisStatusNotifier(redis)
    stack.push_async_callback(notifier.close)
    blobs = _blobs(settings, stack)
    # A call may wait for others, and has two attempts. It deletes only the file that it has stored, so needs no guard.
    renders = RemoteRenderCalls(
        RedisCallQueue(redis_for_files), SqlCallQueue(database), blobs, 60 + 2 * settings.render_seconds
    )
    stack.push_async_callback(renders.close)
    keys = SqlIssuerKeyStore(database) if shares_keys else None
    tokens, discovery = (None, None) if for_worker or not settings.has_issuer else open_login(settings, stack, keys)
    verifier = with_api_keys(tokens, database, stack)
    stores = configured_stores(settings, database)
    return Ports(
        **vars(stores),
        blobs=cast(
            BlobStore,
            GuardedBlobStore(blobs, stores.ownership, stores.upkeep.now, partial(is_in_another_place, database)),
        ),
        queue=queue,
        messages=queue,
        gauge=queue if isinstance(queue, QueueGauge) else None,
        dead_letters=queue if isinstance(queue, DeadLetters) else None,
        cache=RedisStatusCache(redis),
        notifier=notifier,
        renders=renders,
        selections=RedisSelectionStore(redis_for_files),
        tokens=verifier,
        known_keys=verifier,
        discovery=discovery,
        web=WebClientOnUse(settings, stack),
        downloader=open_downloader(settings, stack) if settings.import_hosts and not for_worker else None,
        limiter=_limiter_in_redis(redis, *settings.rate) if settings.rate and not for_worker else None,
        # A worker serves no source, but must keep the originals of their watermarks.
        sources=ConfiguredSources(settings.declared_sources() if for_worker else sources),
        origins=open_origins(settings, sources, stack),
        budgets=open_budgets(sources, partial(_limiter_in_redis, redis)),
    )


def open_broker(settings: Settings) -> Broker:
    """Imports only the chosen broker's library.

    The caller closes the result.
    """
    limit = settings.service_timeout_seconds
    ca_file = settings.tls_ca_file
    match settings.broker:
        case "rabbitmq":
            from common.adapters.rabbitmq import RabbitMqQueue

            return RabbitMqQueue(
                settings.rabbitmq_url.get_secret_value(), limit, ca_file, declares=settings.rabbitmq_declare
            )
        case "redis":
            from common.adapters.redis_streams import RedisQueue

            return RedisQueue(settings.redis_url.get_secret_value(), min(limit, 1.0), ca_file)
        case "kafka":
            from common.adapters.kafka import Cluster, KafkaQueue, SaslCredentials

            user = settings.kafka_username
            password = settings.kafka_password
            cluster = Cluster(
                brokers=settings.kafka_brokers,
                topic=settings.kafka_topic,
                group_id=settings.kafka_group_id,
                time_limit_seconds=limit,
                tls=trusting(ca_file) if settings.kafka_tls else None,
                credentials=SaslCredentials(user, password.get_secret_value(), settings.kafka_sasl_mechanism)
                if user and password
                else None,
            )
            return KafkaQueue(cluster)


def _limiter_in_redis(redis: RedisClient, count: int, window_seconds: int) -> RateLimiter:
    from common.adapters.redis.rate_limiter import RedisRateLimiter

    return RedisRateLimiter(redis, count, window_seconds)


def _limiter_in_memory(count: int, window_seconds: int) -> RateLimiter:
    from common.adapters.rate_limiter import WindowRateLimiter

    return WindowRateLimiter(count, window_seconds)


@asynccontextmanager
async def open_blobs(settings: Settings) -> AsyncIterator[BlobStore]:
    """Opens the object store without the other ports."""
    async with AsyncExitStack() as stack:
        yield _blobs(settings, stack)


def _blobs(settings: Settings, stack: AsyncExitStack) -> BlobStore:
    if settings.storage_type == "local":
        from common.adapters.files.store import FileBlobStore

        return FileBlobStore(settings.storage_path)
    from common.adapters.minio import MinioBlobStore
    from common.adapters.threads import THREADS

    is_proxied = settings.minio_upload_endpoint == "proxy"
    blobs = MinioBlobStore(
        settings.minio_endpoint,
        settings.minio_access_key.get_secret_value() if settings.uses_minio_keys else None,
        settings.minio_secret_key.get_secret_value() if settings.uses_minio_keys else None,
        settings.s3_region,
        settings.service_timeout_seconds,
        # A worker fetches and stores many pictures for each render process, beside its deletions.
        concurrency=THREADS + 16 * settings.worker_processes,
        public_endpoint=settings.minio_public_endpoint,
        upload_endpoint=settings.minio_endpoint if is_proxied else settings.minio_upload_endpoint,
        upload_proxy=settings.base_url if is_proxied else None,
        locations=settings.s3_locations,
        addressing_style=settings.s3_addressing_style,
        ca_file=settings.tls_ca_file,
    )
    stack.push_async_callback(blobs.close)
    return blobs

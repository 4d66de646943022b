"""Opens the adapters that the settings ask for, as one `Ports`. A new adapter is added here."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar, cast

from common.config.own_files import own_folders, own_prefixes, private_folders, store_of
from common.config.settings import Settings
from common.config.storage import SHARED_BUCKET
from common.domain.webhook import RESPONSE_TIMEOUT_SECONDS
from common.ports import Ports, Stores
from common.ports.blob_store import BlobStore
from common.ports.broker import Broker, DeadLetters, QueueGauge
from common.ports.downloader import Downloader
from common.ports.issuer_discovery import Endpoints, IssuerDiscovery
from common.ports.issuer_key_store import IssuerKeyStore
from common.ports.origin import Origin
from common.ports.rate_limiter import RateLimiter
from common.ports.token_verifier import TokenVerifier
from common.ports.web_client import WebClient
from common.runtime.tls import trusting

if TYPE_CHECKING:
    from common.adapters.api_keys import ApiKeyVerifier
    from common.adapters.dev_issuer import DevIssuer
    from common.adapters.sql.database import Database

T = TypeVar("T")


@asynccontextmanager
async def open_ports(settings: Settings, issuer: DevIssuer | None = None, *, shares_keys: bool = False) -> AsyncIterator[Ports]:
    """Opens all ports, and closes them at the end. Connects to nothing yet, so this works while services are unavailable.

    `issuer`: the embedded mode's token issuer, if it is open already. `shares_keys`: the issuer's keys are stored in the
    database, and read from there if the issuer is unavailable. That is for gateways: `doctor` must notice the outage."""
    async with AsyncExitStack() as stack:
        if settings.mode == "embedded":
            yield _embedded(settings, issuer or open_dev_issuer(settings), stack)
        elif settings.mode == "server":
            yield _embedded(settings, None, stack, shares_keys)
        else:
            yield _distributed(settings, stack, shares_keys)


def _embedded(settings: Settings, issuer: DevIssuer | None, stack: AsyncExitStack, shares_keys: bool = False) -> Ports:
    from common.adapters.handover import MemoryHandover
    from common.adapters.keycloak import KeycloakTokenVerifier
    from common.adapters.memory import MemoryQueue, MemoryStatusCache, MemoryStatusNotifier
    from common.adapters.shared_bucket import SharedBlobStore
    from common.adapters.sql.database import Database
    from common.adapters.sql.issuer_keys import SqlIssuerKeyStore

    database = Database(database_url(settings), 1, settings.service_timeout_seconds)
    stack.push_async_callback(database.close)
    queue = MemoryQueue()
    tokens: TokenVerifier | None = None
    discovery = None
    if issuer:
        tokens = KeycloakTokenVerifier(settings.issuer, settings.keycloak_client_id, issuer)
    elif settings.has_issuer:
        tokens, discovery = _login(settings, stack, SqlIssuerKeyStore(database) if shares_keys else None)
    verifier = _with_api_keys(tokens, database, stack)
    blobs = _blobs(settings, stack)
    is_shared = settings.storage_type == "s3" and (settings.data_dir / SHARED_BUCKET).exists()
    return Ports(
        **vars(sql_stores(database)),
        blobs=cast(BlobStore, SharedBlobStore(blobs)) if is_shared else blobs,
        shares_blobs=is_shared,
        queue=queue,
        messages=queue,
        gauge=queue,
        dead_letters=queue,
        cache=MemoryStatusCache(),
        notifier=MemoryStatusNotifier(),
        handover=MemoryHandover(),
        tokens=verifier,
        known_keys=verifier,
        discovery=discovery,
        limiter=_limiter_in_memory(*settings.rate) if settings.rate else None,
        web=_web(settings, stack),
        downloader=_downloader(settings, stack) if settings.import_hosts else None,
        origins=_origins(settings, stack),
        budgets=_budgets(settings, _limiter_in_memory),
    )


def _distributed(settings: Settings, stack: AsyncExitStack, shares_keys: bool) -> Ports:
    from common.adapters.redis import RedisClient, RedisHandover, RedisRateLimiter, RedisStatusCache, RedisStatusNotifier
    from common.adapters.sql.database import Database
    from common.adapters.sql.issuer_keys import SqlIssuerKeyStore

    limit, ca_file = settings.service_timeout_seconds, settings.tls_ca_file
    database = Database(database_url(settings), settings.postgres_pool_size, limit, ca_file)
    stack.push_async_callback(database.close)
    queue = open_broker(settings)
    stack.push_async_callback(queue.close)
    redis = RedisClient(settings.redis_url.get_secret_value(), min(limit, 1.0), ca_file)
    stack.push_async_callback(redis.aclose, close_connection_pool=True)
    redis_for_files = RedisClient(settings.redis_url.get_secret_value(), min(limit, 1.0), ca_file)
    stack.push_async_callback(redis_for_files.aclose, close_connection_pool=True)
    notifier = RedisStatusNotifier(redis)
    stack.push_async_callback(notifier.close)
    tokens, discovery = _login(settings, stack, SqlIssuerKeyStore(database) if shares_keys else None)
    verifier = _with_api_keys(tokens, database, stack)
    return Ports(
        **vars(sql_stores(database)),
        blobs=_blobs(settings, stack),
        queue=queue,
        messages=queue,
        gauge=queue if isinstance(queue, QueueGauge) else None,
        dead_letters=queue if isinstance(queue, DeadLetters) else None,
        cache=RedisStatusCache(redis),
        notifier=notifier,
        handover=RedisHandover(redis_for_files),
        tokens=verifier,
        known_keys=verifier,
        discovery=discovery,
        web=_web(settings, stack),
        downloader=_downloader(settings, stack) if settings.import_hosts else None,
        limiter=RedisRateLimiter(redis, *settings.rate) if settings.rate else None,
        origins=_origins(settings, stack),
        budgets=_budgets(settings, partial(RedisRateLimiter, redis)),
    )


def sql_stores(database: Database) -> Stores:
    """Composes the stores on one database. The caller closes the database."""
    from common.adapters.sql import api_keys, dispatch, events, images, jobs, keys, listing, renditions, tickets, upkeep, webhooks
    from common.adapters.sql.owners import OwnerLimiter
    from common.adapters.sql.published import PublishedBatch

    limiter, published = OwnerLimiter(database), PublishedBatch(database)
    return Stores(
        images=images.SqlImageStore(database, limiter, published),
        renditions=renditions.SqlRenditionStore(database, limiter),
        keys=keys.SqlKeyStore(database),
        catalog=listing.SqlCatalog(database, published),
        jobs=jobs.SqlJobStore(database),
        dispatch=dispatch.SqlDispatchStore(database, published),
        tickets=tickets.SqlTicketStore(database),
        events=events.SqlEventLog(database),
        webhooks=webhooks.SqlWebhookStore(database),
        upkeep=upkeep.SqlUpkeep(database),
        api_keys=api_keys.SqlApiKeyStore(database),
    )


def open_broker(settings: Settings) -> Broker:
    """Imports only the chosen broker's library. The caller closes the result."""
    limit, ca_file = settings.service_timeout_seconds, settings.tls_ca_file
    match settings.broker:
        case "rabbitmq":
            from common.adapters.rabbitmq import RabbitMqQueue

            return RabbitMqQueue(settings.rabbitmq_url.get_secret_value(), limit, ca_file, declares=settings.rabbitmq_declare)
        case "redis":
            from common.adapters.redis_streams import RedisQueue

            return RedisQueue(settings.redis_url.get_secret_value(), min(limit, 1.0), ca_file)
        case "kafka":
            from common.adapters.kafka import Account, Cluster, KafkaQueue

            user, password = settings.kafka_username, settings.kafka_password
            cluster = Cluster(
                brokers=settings.kafka_brokers,
                topic=settings.kafka_topic,
                group_id=settings.kafka_group_id,
                time_limit_seconds=limit,
                tls=trusting(ca_file) if settings.kafka_tls else None,
                account=Account(user, password.get_secret_value(), settings.kafka_sasl_mechanism) if user and password else None,
            )
            return KafkaQueue(cluster)


def _with_api_keys(tokens: TokenVerifier | None, database: Database, stack: AsyncExitStack) -> ApiKeyVerifier:
    from common.adapters.api_keys import ApiKeyVerifier
    from common.adapters.sql.api_keys import SqlApiKeyStore

    verifier = ApiKeyVerifier(SqlApiKeyStore(database), tokens)
    stack.push_async_callback(verifier.close)
    return verifier


def _login(
    settings: Settings, stack: AsyncExitStack, store: IssuerKeyStore | None = None
) -> tuple[TokenVerifier, IssuerDiscovery | None]:
    from common.adapters.keycloak import KeycloakTokenVerifier, RemoteJwks
    from common.adapters.oidc import DiscoveredJwks, OidcTokenVerifier

    times = settings.jwks_refresh_seconds, settings.jwks_cooldown_seconds, settings.service_timeout_seconds
    roles, owner = settings.oidc_roles_claim, settings.oidc_owner_claim
    if settings.oidc_issuer:
        found = DiscoveredJwks(settings.oidc_issuer, *times, ca_file=settings.tls_ca_file, store=store)
        stack.push_async_callback(found.close)
        return OidcTokenVerifier(settings.oidc_issuer, settings.oidc_audience, found, roles, owner_claim=owner), found
    keys = RemoteJwks(settings.jwks_url, *times, ca_file=settings.tls_ca_file, store=store)
    stack.push_async_callback(keys.close)
    return KeycloakTokenVerifier(settings.issuer, settings.keycloak_client_id, keys, roles_claim=roles, owner_claim=owner), None


async def discover_issuer(settings: Settings) -> Endpoints:
    """Returns the addresses of the issuer of tokens, without opening the other ports. Raises Unavailable."""
    async with AsyncExitStack() as stack:
        _, discovery = _login(settings, stack)
        return await discovery.endpoints() if discovery else Endpoints.of_realm(settings.issuer)


def _limiter_in_memory(count: int, window_seconds: int) -> RateLimiter:
    from common.adapters.rates import WindowRateLimiter

    return WindowRateLimiter(count, window_seconds)


def _web(settings: Settings, stack: AsyncExitStack) -> WebClient:
    from common.adapters.web import HttpWebClient

    web = HttpWebClient(settings.private_hosts, RESPONSE_TIMEOUT_SECONDS, settings.tls_ca_file)
    stack.push_async_callback(web.close)
    return web


def _downloader(settings: Settings, stack: AsyncExitStack) -> Downloader:
    from common.adapters.web_download import HttpDownloader

    downloader = HttpDownloader(settings.import_hosts, settings.import_seconds, settings.tls_ca_file)
    stack.push_async_callback(downloader.close)
    return downloader


class _OpenedOnUse(Mapping[str, T]):
    """Opens each value when it is first read. So a worker, which reads none, imports nothing for them."""

    def __init__(self, names: Iterable[str], open_one: Callable[[str], T]) -> None:
        self._values: dict[str, T | None] = dict.fromkeys(names)
        self._open_one = open_one

    def __getitem__(self, name: str) -> T:
        if (value := self._values[name]) is None:
            value = self._values[name] = self._open_one(name)
        return value

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)


def _budgets(settings: Settings, limiter: Callable[[int, int], RateLimiter]) -> Mapping[str, RateLimiter]:
    public = (name for name, source in settings.sources.items() if source.public)
    return _OpenedOnUse(public, lambda name: limiter(settings.sources[name].new_per_minute, 60))


def _origins(settings: Settings, stack: AsyncExitStack) -> Mapping[str, Origin]:
    return _OpenedOnUse((name for name, source in settings.sources.items() if source.origin), partial(_origin, settings, stack))


def _origin(settings: Settings, stack: AsyncExitStack, name: str) -> Origin:
    source, limit, ca_file = settings.sources[name], settings.import_seconds, settings.tls_ca_file
    origin: FolderOrigin | S3Origin | WebOrigin
    if source.folder:
        from common.adapters.origins.folder import FolderOrigin

        folders = own_folders(source, settings, settings.embedded_dir) + private_folders(source, settings.sources.values())
        origin = FolderOrigin(source.folder, limit, folders)
    elif source.bucket:
        from common.adapters.origins.s3 import S3Origin

        store, hidden = store_of(source, settings), own_prefixes(source, settings)
        keys = store.minio_access_key.get_secret_value(), store.minio_secret_key.get_secret_value()
        account = keys if store.uses_minio_keys else None
        origin = S3Origin(
            store.minio_endpoint,
            account,
            store.s3_region,
            source.bucket,
            limit,
            ca_file,
            hidden,
            missing=source.missing,
            is_own_store=store.minio_endpoint == settings.minio_endpoint,
        )
    else:
        from common.adapters.origins.web import WebOrigin

        origin = WebOrigin(
            source.address or "",
            limit,
            source.login,
            settings.import_hosts,
            ca_file,
            missing=source.missing,
            hides=settings.named_sources[name].hides,
        )
    stack.push_async_callback(origin.close)
    return origin


@asynccontextmanager
async def open_blobs(settings: Settings) -> AsyncIterator[BlobStore]:
    """Opens the object store without the other ports."""
    async with AsyncExitStack() as stack:
        yield _blobs(settings, stack)


def _blobs(settings: Settings, stack: AsyncExitStack) -> BlobStore:
    if settings.storage_type == "local":
        from common.adapters.files import FileBlobStore

        return FileBlobStore(settings.storage_path)
    from common.adapters.minio import MinioBlobStore

    is_proxied = settings.minio_upload_endpoint == "proxy"
    blobs = MinioBlobStore(
        settings.minio_endpoint,
        settings.minio_access_key.get_secret_value() if settings.uses_minio_keys else None,
        settings.minio_secret_key.get_secret_value() if settings.uses_minio_keys else None,
        settings.s3_region,
        settings.service_timeout_seconds,
        public_endpoint=settings.minio_public_endpoint,
        upload_endpoint=settings.minio_endpoint if is_proxied else settings.minio_upload_endpoint,
        upload_proxy=settings.base_url if is_proxied else None,
        locations=settings.s3_locations,
        ca_file=settings.tls_ca_file,
    )
    stack.push_async_callback(blobs.close)
    return blobs


def database_url(settings: Settings) -> str:
    """Returns a URL for the SQL adapter: `sqlite:///PATH` in the embedded mode, else `postgresql://…`."""
    if settings.is_one_process:
        return f"sqlite:///{(settings.data_dir / 'images.db').absolute()}"
    return settings.postgres_url.get_secret_value()


def open_dev_issuer(settings: Settings) -> DevIssuer:
    """Opens the embedded mode's token issuer, which uses Keycloak's URLs."""
    from common.adapters.dev_issuer import DevIssuer

    return DevIssuer(
        settings.keycloak_public_url or settings.keycloak_url,
        settings.keycloak_realm,
        settings.keycloak_client_id,
        settings.data_dir / "issuer.pem",
    )


def migrate_with_copy(settings: Settings) -> Path | None:
    """Upgrades the database in DATA_DIR if it is older than this program. Returns its copy from before, unless it is new."""
    from common.adapters.sql.copy_aside import copy_aside, revision_of
    from common.adapters.sql.migrate import head_revision

    database = settings.data_dir / "images.db"
    revision = revision_of(database)
    if revision is not None and revision >= head_revision():
        return None
    copy = copy_aside(database, revision) if revision else None
    migrate(settings)
    return copy


def migrate(settings: Settings) -> None:
    """Upgrades the database to this program's revision."""
    from common.adapters.sql.migrate import upgrade

    upgrade(database_url(settings), settings.tls_ca_file)

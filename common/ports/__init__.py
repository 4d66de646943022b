"""The ports: what the use cases need from other services, and what every adapter in common/adapters promises.

Any method may raise `Unavailable` if the service behind it doesn't answer in time. A library's own exception comes through only if
it shows a bug in this program. `check()` returns if the service can do its work now. Otherwise it raises `Unavailable` or
`NotMigrated`, or `WrongConfiguration` if only an operator can correct the cause.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from common.ports.blob_store import BlobStore
from common.ports.broker import DeadLetters, JobQueue, JobSource, QueueGauge
from common.ports.downloader import Downloader
from common.ports.event_log import EventLog
from common.ports.image_store import ImageStore, Upkeep
from common.ports.issuer_discovery import IssuerDiscovery
from common.ports.origin import Origin
from common.ports.rate_limiter import RateLimiter
from common.ports.status_cache import StatusCache
from common.ports.status_notifier import StatusNotifier
from common.ports.token_verifier import TokenVerifier
from common.ports.web_client import WebClient
from common.ports.webhook_store import WebhookStore


@dataclass(frozen=True, slots=True, kw_only=True)
class Ports:
    """What `common.wiring.open_ports` opens. Nothing connects before its first use."""

    images: ImageStore
    upkeep: Upkeep
    events: EventLog
    blobs: BlobStore
    queue: JobQueue
    jobs: JobSource
    cache: StatusCache
    notifier: StatusNotifier
    tokens: TokenVerifier
    webhooks: WebhookStore
    web: WebClient
    gauge: QueueGauge | None = None
    dead_letters: DeadLetters | None = None
    discovery: IssuerDiscovery | None = None  # only with an issuer other than Keycloak
    limiter: RateLimiter | None = None
    downloader: Downloader | None = None  # only with IMPORT_HOSTS
    origins: Mapping[str, Origin] = field(default_factory=dict)  # by the names of the sources that have one
    budgets: Mapping[str, RateLimiter] = field(default_factory=dict)  # of unsigned requests, by the names of public sources

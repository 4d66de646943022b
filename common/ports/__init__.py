"""The ports: what the use cases need from other services, and what every adapter in common/adapters promises.

Any method may raise `Unavailable` if the service behind it doesn't respond in time. A library's own exception comes
through only if it shows a bug in this program. `check()` returns if the service can do its work now. Otherwise it
raises `Unavailable` or `NotMigrated`, or `WrongConfiguration` if only an operator can correct the cause.

The SQL stores have one implementation, so they have no ports. Outside the adapters, import them for annotations only:
render processes and client commands must not load SQLAlchemy.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from common.ports.blob_store import BlobStore
from common.ports.broker import DeadLetters, JobQueue, JobSource, QueueGauge
from common.ports.issuer import IssuerDiscovery, TokenVerifier
from common.ports.known_api_keys import KnownApiKeys
from common.ports.origin import Origin
from common.ports.render_calls import RenderCalls
from common.ports.selection_store import SelectionStore
from common.ports.source_list import SourceList
from common.ports.status_cache import StatusCache, StatusNotifier
from common.ports.web_client import Downloader, WebClient
from common.ports.work_limits import RateLimiter

if TYPE_CHECKING:
    from common.adapters.sql.accounts.api_keys import ApiKeyStore
    from common.adapters.sql.accounts.audit import AuditLog
    from common.adapters.sql.accounts.names import NameStore
    from common.adapters.sql.accounts.quotas import QuotaStore
    from common.adapters.sql.accounts.store import AccountStore
    from common.adapters.sql.accounts.tickets import TicketStore
    from common.adapters.sql.events.log import EventLog
    from common.adapters.sql.events.webhooks import WebhookStore
    from common.adapters.sql.health import DatabaseHealth
    from common.adapters.sql.images.changing.originals import OriginalStore
    from common.adapters.sql.images.changing.retention import RetentionStore
    from common.adapters.sql.images.embedded import EmbeddedStore
    from common.adapters.sql.images.hiding.hidden_files import HiddenFileStore
    from common.adapters.sql.images.keys.image_keys import ImageKeyStore
    from common.adapters.sql.images.listing.catalog import Catalog
    from common.adapters.sql.images.pictures.remakes import RemakeStore
    from common.adapters.sql.images.pictures.renditions import RenditionStore
    from common.adapters.sql.images.store import ImageStore
    from common.adapters.sql.jobs.dispatch import DispatchStore
    from common.adapters.sql.jobs.reports import ReportStore
    from common.adapters.sql.jobs.store import JobStore
    from common.adapters.sql.jobs.upkeep import Upkeep
    from common.adapters.sql.ownership import Ownership
    from common.adapters.sql.sources.paths import PathStore
    from common.adapters.sql.sources.variants import VariantStore


@dataclass(frozen=True, kw_only=True)
class Stores:
    """The stores on the database.

    They share its rows, and these rules:

    Times are given as durations from now and measured by the database's clock, because the clocks of workers differ.
    A write that takes a `fence` succeeds only while the job has that fence and isn't final. Otherwise it changes
    nothing and returns None (or False). Each change that readers can see adds 1 to the version.
    A deleted image has no jobs. Only `take_due_deletions`, `scan_deletions` and `remove` find its deletions.
    """

    images: ImageStore
    originals: OriginalStore
    retention: RetentionStore
    renditions: RenditionStore
    remakes: RemakeStore
    embedded: EmbeddedStore
    variants: VariantStore
    keys: ImageKeyStore
    hidden_files: HiddenFileStore
    paths: PathStore
    catalog: Catalog
    jobs: JobStore
    dispatch: DispatchStore
    tickets: TicketStore
    events: EventLog
    webhooks: WebhookStore
    upkeep: Upkeep
    ownership: Ownership
    health: DatabaseHealth
    api_keys: ApiKeyStore
    accounts: AccountStore
    quotas: QuotaStore
    reports: ReportStore
    audit: AuditLog
    names: NameStore


@dataclass(frozen=True, kw_only=True)
class Ports(Stores):
    """What `common.wiring.open_ports` opens.

    Nothing connects before its first use.
    """

    blobs: BlobStore
    queue: JobQueue
    messages: JobSource
    cache: StatusCache
    notifier: StatusNotifier
    renders: RenderCalls
    selections: SelectionStore
    tokens: TokenVerifier
    web: WebClient
    sources: SourceList

    # Absent if the tokens' verifier keeps no API keys in memory.
    known_keys: KnownApiKeys | None = None
    # Absent if the broker can't count its waiting messages.
    gauge: QueueGauge | None = None
    # Absent if the broker can't hand back the messages that it has set aside.
    dead_letters: DeadLetters | None = None
    # Present only if tokens come from an issuer other than Keycloak.
    discovery: IssuerDiscovery | None = None
    # Limits the rate of requests. Absent if the operator has set no limit.
    limiter: RateLimiter | None = None
    # Fetches pictures that clients import by URL. Present only with IMPORT_HOSTS.
    downloader: Downloader | None = None

    # Where each source's files come from, by the source's name. A source without an origin has no entry.
    origins: Mapping[str, Origin] = field(default_factory=dict)
    # The rate limits for unsigned requests: one for each public source, and one for each upload preset.
    budgets: Mapping[str, RateLimiter] = field(default_factory=dict)

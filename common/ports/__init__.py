"""The ports: what the use cases need from other services, and what every adapter in common/adapters promises.

Any method may raise `Unavailable` if the service behind it doesn't respond in time. A library's own exception comes
through only if it shows a bug in this program. `check()` returns if the service can do its work now. Otherwise it
raises `Unavailable` or `NotMigrated`, or `WrongConfiguration` if only an operator can correct the cause.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from common.ports.account_store import AccountStore
from common.ports.api_key_store import ApiKeyStore, KnownApiKeys
from common.ports.audit_log import AuditLog
from common.ports.blob_store import BlobStore
from common.ports.broker import DeadLetters, JobQueue, JobSource, QueueGauge
from common.ports.catalog import Catalog
from common.ports.dispatch_store import DispatchStore
from common.ports.embedded_store import EmbeddedStore
from common.ports.event_log import EventLog
from common.ports.hidden_file_store import HiddenFileStore
from common.ports.image_key_store import ImageKeyStore
from common.ports.image_store import ImageStore
from common.ports.issuer import IssuerDiscovery, TokenVerifier
from common.ports.job_store import JobStore
from common.ports.name_store import NameStore
from common.ports.origin import Origin
from common.ports.path_store import PathStore
from common.ports.quota_store import QuotaStore
from common.ports.remake_store import RemakeStore
from common.ports.render_calls import RenderCalls
from common.ports.rendition_store import RenditionStore
from common.ports.report_store import ReportStore
from common.ports.selection_store import SelectionStore
from common.ports.source_list import SourceList
from common.ports.status_cache import StatusCache, StatusNotifier
from common.ports.ticket_store import TicketStore
from common.ports.upkeep import Upkeep
from common.ports.variant_store import VariantStore
from common.ports.web_client import Downloader, WebClient
from common.ports.webhook_store import WebhookStore
from common.ports.work_limits import RateLimiter


@dataclass(frozen=True, kw_only=True)
class Stores:
    """The ports to the database.

    They share its rows, and these rules:

    Times are given as durations from now and measured by the database's clock, because the clocks of workers differ.
    A write that takes a `fence` succeeds only while the job has that fence and isn't final. Otherwise it changes
    nothing and returns None (or False). Each change that readers can see adds 1 to the version.
    A deleted image has no jobs. Only `take_due_deletions`, `scan_deletions` and `remove` find its deletions.
    """

    images: ImageStore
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

"""The metrics and the logger.

Logs never contain a token, a secret or a picture's bytes, and metrics' labels have no ids.
"""

import math
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from itertools import chain

import structlog
from prometheus_client import Counter, Gauge, Histogram

from common.domain.images.image import Original, Priority
from common.domain.images.rendition import FailureCode, ImageStatus
from common.domain.jobs.job import Job
from common.observability import tracing
from common.observability.logger import log as log


def _from_zero[M: (Counter, Gauge, Histogram)](metric: M, *values: str) -> M:
    """Creates the series for these label values at once, so that rates are right from the first event on."""
    for value in values:
        metric.labels(value)
    return metric


def _counter(name: str, meaning: str, **label: Iterable[str]) -> Counter:
    """Returns a counter whose series all start at zero.

    `label`: the name of the only label, with all its values.
    """
    return _from_zero(Counter(name, meaning, label), *chain(*label.values()))


def _histogram(
    name: str, meaning: str, buckets: Sequence[float] = Histogram.DEFAULT_BUCKETS, **label: Iterable[str]
) -> Histogram:
    return _from_zero(Histogram(name, meaning, label, buckets=buckets), *chain(*label.values()))


def _unknown(gauge: Gauge, *values: str) -> Gauge:
    """Sets NaN until a worker measures the value, because 0 would look like a measurement.

    Gateways never measure it.
    """
    for each in [gauge.labels(value) for value in values] or [gauge]:
        each.set(math.nan)
    return gauge


def _system_wide(name: str, meaning: str, labels: Sequence[str] = ()) -> Gauge:
    """Creates a gauge of the whole system, whose value is the same from every worker."""
    return Gauge(name, meaning, labels, multiprocess_mode="max")


FAILURES = tuple(FailureCode)
UNFINISHED = tuple(status for status in ImageStatus if not status.is_final)
# From how long a picture takes on an idle system to a backlog that lasts all night.
LONG = (0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 21600)

HTTP_REQUESTS = Counter("image_processor_http_requests_total", "HTTP requests handled", ["method", "route", "status"])
HTTP_SECONDS = Histogram(
    "image_processor_http_request_seconds",
    "Time from request to the end of the response, without the wait that it asked for",
    ["method", "route"],
)
UPLOADS = Counter("image_processor_uploads_total", "Uploads accepted", ["content_type"])
UPLOAD_BYTES = Counter("image_processor_upload_bytes_total", "Bytes of accepted uploads")
PUBLISH_DEFERRED = Counter("image_processor_publish_deferred_total", "Uploads whose publish was left to the dispatcher")
CACHE_READS = _counter(
    "image_processor_cache_reads_total", "Status reads by cache result", result=["hit", "miss", "unavailable"]
)
CACHE_LOST_INVALIDATIONS = Counter(
    "image_processor_cache_lost_invalidations_total",
    "Failed cache invalidations; readers may see an old state for a few seconds",
)
LOST_NOTIFICATIONS = Counter(
    "image_processor_lost_notifications_total", "Failed notifications of final states to waiting readers"
)
LOST_RESULTS = Counter("image_processor_lost_results_total", "Results that requests found missing or damaged")
OLD_KEY_LINKS = Counter(
    "image_processor_old_key_links_total", "Requests signed with one of LINK_KEYS other than the first"
)
WAITS = _counter(
    "image_processor_waits_total",
    "Reads that waited for a final state, by how that ended",
    result=["woken", "polled", "over", "declined"],
)
WAIT_SECONDS = Histogram("image_processor_wait_seconds", "Time that a read waited for a final state", buckets=LONG)
EVENT_STREAMS = Gauge("image_processor_event_streams", "Open event streams", multiprocess_mode="livesum")
EVENTS_SENT = Counter("image_processor_events_sent_total", "Events sent on streams")
DELETED = Counter("image_processor_deleted_total", "Images deleted, with everything that belonged to them")
EXPIRED = Counter("image_processor_expired_total", "Images deleted because they were kept for long enough")
KEYS_EXPIRED = Counter("image_processor_expired_keys_total", "Idempotency keys deleted because they had expired")
SWEPT = _counter(
    "image_processor_swept_objects_total",
    "Objects removed because no row names them",
    bucket=["raw-images", "processed-images"],
)
SWEEPS = _counter(
    "image_processor_sweeps_total", "Runs of the sweeper by how they ended", result=["done", "doubtful", "unavailable"]
)
ROWS_WITHOUT_OBJECT = _system_wide(
    "image_processor_rows_without_object", "Final images whose objects are gone, at the last sweep"
)
SOURCE_FETCHES = Counter(
    "image_processor_source_fetches_total", "First fetches from origins by how they ended", ["source", "result"]
)
SOURCE_REVALIDATIONS = Counter(
    "image_processor_source_revalidations_total",
    "Requests to origins about stale copies by how they ended",
    ["source", "result"],
)
SOURCE_EVICTIONS = Counter(
    "image_processor_source_evictions_total", "Sizes that were deleted to make room for new ones", ["source"]
)
SOURCE_RENDER_SECONDS = Counter(
    "image_processor_source_render_seconds_total",
    "Time that render processes spent on a source's new sizes",
    ["source"],
)
SOURCE_SENT_BYTES = Counter(
    "image_processor_source_sent_bytes_total", "Bytes of the pictures and files that a source sent", ["source"]
)
SOURCE_HANDOVERS = _counter(
    "image_processor_source_handovers_total",
    "New small sizes by whether the gateway got them from the worker",
    result=["taken", "missed"],
)
RATE_LIMITED = Counter(
    "image_processor_rate_limited_total", "Requests refused because they were over their account's rate"
)
RATE_UNKNOWN = Counter(
    "image_processor_rate_unknown_total", "Requests let through because the rate could not be looked up"
)
RENDERS_SHED = Counter(
    "image_processor_renders_shed_total", "New pictures that were refused or given up before a worker was free"
)
UPLOADS_SHED = Counter("image_processor_uploads_shed_total", "Uploads refused because too many were under way")
QUOTA_USED = Histogram(
    "image_processor_quota_used_ratio",
    "How much of MAX_STORED_BYTES an account has used, at each upload and with it; above 1 the upload was refused",
    buckets=(0.5, 0.75, 0.9, 1),
)
REPLAYED = Counter(
    "image_processor_replayed_uploads_total", "Uploads that returned an earlier upload's image by their idempotency key"
)
PROCESSED = _counter(
    "image_processor_processed_total",
    "Attempts by how they ended",
    outcome=["completed", "retried", "fenced", "not-claimed", *FAILURES],
)
PROCESS_SECONDS = _histogram(
    "image_processor_process_seconds",
    "Time by stage of processing one image",
    stage=["fetch", "render", "put", "complete"],
)
ATTEMPTS = _histogram(
    "image_processor_attempts",
    "Attempts that an image had when it became final",
    (1, 2, 3, 4, 5, 10, 20, 50, 100, 200),
    status=["completed", "failed"],
)
QUEUE_SECONDS = _histogram(
    "image_processor_queue_seconds", "Time from an upload to its first attempt", LONG, priority=Priority
)
TURNAROUND_SECONDS = _histogram(
    "image_processor_turnaround_seconds", "Time from an upload to its final state", LONG, status=["completed", "failed"]
)
# The reason for a retry after an error in this program. Others are failure codes and names of services.
PROGRAM_ERROR = "program-error"
RETRIES = _counter(
    "image_processor_retries_total",
    "Attempts that will be repeated, by what ended them",
    reason=[
        PROGRAM_ERROR,
        FailureCode.ATTEMPTS_EXHAUSTED,
        FailureCode.MEMORY_LIMIT,
        FailureCode.SOURCE_MISSING,
        "object store",
        "database",
        "renderer",
        "disk of the worker",
    ],
)
LEASES_LOST = Counter("image_processor_leases_lost_total", "Leases that ended while their worker was still at work")
POOL_RESTARTS = Counter(
    "image_processor_pool_restarts_total", "Idle render processes and fork servers replaced because they were killed"
)
CHILDREN_LOST = _counter(
    "image_processor_children_lost_total",
    "Render processes that ended with their picture",
    reason=["time-limit", "crashed", "hung"],
)
CHILDREN_KEPT = Gauge(
    "image_processor_children_kept", "Idle render processes kept for their owners", multiprocess_mode="livesum"
)
CHILDREN_USED = _counter(
    "image_processor_children_used_total",
    "Renders by whether their process was reused or new",
    process=["reused", "new"],
)
UNFIT = Gauge(
    "image_processor_worker_unfit",
    "1 while this worker can't use its store or temporary folder",
    multiprocess_mode="livesum",
)
IN_PROGRESS = Gauge("image_processor_in_progress", "Images being processed now", multiprocess_mode="livesum")
DISPATCHED = _counter(
    "image_processor_dispatched_total",
    "Due images by what the dispatcher did",
    outcome=["published", "given-up", "dead-letter", "unavailable"],
)
DELIVERIES = _counter(
    "image_processor_deliveries_total",
    "Messages that workers received, by outcome",
    outcome=["ack", "requeue", "reject"],
)
DEAD_LETTERS = _counter(
    "image_processor_dead_letters_total", "Failed images; on RabbitMQ, each has a dead letter", code=FAILURES
)
PUBLISHES = _counter(
    "image_processor_publishes_total",
    "Messages sent to the broker, by its response",
    result=["confirmed", "refused", "unroutable", "timed-out", "blocked", "unavailable"],
)
PUBLISH_SECONDS = Histogram("image_processor_publish_seconds", "Time until the broker confirmed a message")
WEBHOOK_DELIVERIES = _counter(
    "image_processor_webhook_deliveries_total",
    "Attempts to send an event to a webhook, by how they ended",
    outcome=["delivered", "retried", "failed"],
)
# These are about the whole system, and the same from every worker. They are NaN while the database or the broker is
# unavailable.
BACKLOG = _unknown(_system_wide("image_processor_backlog", "Jobs that are not final yet", ["status"]), *UNFINISHED)
OLDEST_SECONDS = _unknown(
    _system_wide(
        "image_processor_oldest_seconds", "Time since the upload of the oldest image that is not final", ["status"]
    ),
    *UNFINISHED,
)
DISPATCH_LAG_SECONDS = _unknown(
    _system_wide("image_processor_dispatch_lag_seconds", "For how long the most overdue image has been due")
)
QUEUE_DEPTH = _unknown(
    _system_wide("image_processor_queue_depth", "Messages that wait in a queue", ["queue"]), *Priority, "dead"
)
# This one is 0 while the database is unavailable, because autoscalers need a number.
WORKERS_WANTED = _unknown(
    _system_wide("image_processor_workers_wanted", "Workers that the busy and the waiting work need")
)
UNDELIVERED_SECONDS = _unknown(
    _system_wide(
        "image_processor_webhook_undelivered_seconds", "Age of the oldest event that a webhook is still to get"
    )
)
STORE_UNCLAIMED = _unknown(_system_wide("image_processor_store_unclaimed", "1 while deletions wait for claim-bucket"))
JWKS_FETCHES = _counter(
    "image_processor_jwks_fetches_total", "Fetches of the realm's keys by how they ended", result=["ok", "failed"]
)
JWKS_KEYS = Gauge(
    "image_processor_jwks_keys", "The issuer's keys with which tokens can be checked", multiprocess_mode="max"
)
LOOP_LAG_SECONDS = Histogram(
    "image_processor_event_loop_lag_seconds",
    "How late the event loop was",
    buckets=(0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5),
)


def count_source_from_zero(name: str) -> None:
    """Creates a source's series at once, so that rates are right from the first event on."""
    for result in ("missing", "refused", "failed"):
        SOURCE_FETCHES.labels(name, result)
        SOURCE_REVALIDATIONS.labels(name, result)
    SOURCE_FETCHES.labels(name, "stored")
    for result in ("unchanged", "changed"):
        SOURCE_REVALIDATIONS.labels(name, result)
    for counter in (SOURCE_EVICTIONS, SOURCE_RENDER_SECONDS, SOURCE_SENT_BYTES):
        counter.labels(name)


def current_request_id() -> str | None:
    """Returns the id of the running request, or None in a command."""
    return structlog.contextvars.get_contextvars().get("request_id")


def about(subject: Job | Original) -> AbstractContextManager[None]:
    """Adds the image's id, and that of the request that uploaded it, to every log line inside the `with` block."""
    original = subject.original if isinstance(subject, Job) else subject
    return structlog.contextvars.bound_contextvars(request_id=original.request_id, image_id=str(original.id))


_STAGE_SECONDS = {name: PROCESS_SECONDS.labels(name) for name in ("fetch", "render", "put", "complete")}


@contextmanager
def stage(name: str) -> Iterator[None]:
    """Measures and traces one stage of making a picture."""
    began = time.perf_counter()
    try:
        with tracing.span(name):
            yield
    finally:
        _STAGE_SECONDS[name].observe(time.perf_counter() - began)

"""What happens around every request.

That is its id, log line and metrics, CORS, refusals by its headers, and a response to any error.

This is plain ASGI, so that bodies are streamed. Logs and metrics never contain a token, a query or a body.
"""

import asyncio
import re
import time
from collections.abc import Container, Mapping
from contextlib import AbstractContextManager
from functools import cache, lru_cache
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

import structlog
from prometheus_client import Counter, Histogram
from starlette.datastructures import Headers
from starlette.middleware import Middleware
from starlette.middleware.cors import CORSMiddleware
from starlette.requests import ClientDisconnect
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from common.config.settings import Settings
from common.domain.accounts.erasure import WRITER, Writer
from common.domain.accounts.principal import pseudonym
from common.domain.accounts.ticket import TICKET_PREFIX
from common.domain.confirmed_reads import confirmed_reads
from common.domain.ids import uuid7
from common.domain.sources.cloudinary import API_PREFIX
from common.errors import HeadersTooLarge, ImageNotFound, ImageProcessorError, OriginFailed, Unavailable
from common.observability.probes import METRICS, PROBES
from common.observability.telemetry import HTTP_REQUESTS, HTTP_SECONDS, SOURCE_SENT_BYTES, log
from common.observability.timings import Timings
from common.observability.tracing import NO_SPAN, Span, is_tracing, mark_failed, span
from gateway.dialects.imgproxy.info import INFO
from gateway.dialects.url_parser import IMGPROXY, THUMBOR, UrlParser
from gateway.http.any_origin import AnyOrigin
from gateway.http.forwarded import is_forwarded_to
from gateway.http.head_limits import MAX_ADDRESS_BYTES, MAX_CLOUD_ADDRESS_BYTES, MAX_HEADER_BYTES, MAX_HEADERS
from gateway.http.hosts import HostRoots, SharedRoot, host_name
from gateway.http.loopback import LOOPBACK_ORIGIN, wrong_host
from gateway.http.metrics_port import has_public_url, is_on_port, metrics_port_of
from gateway.http.public_path import PublicPath, path_of
from gateway.problems import METHODS, PICTURES, drop_traceback, internal_problem, problem_of

READINESS = "/health/ready"
PRIVATE = METRICS, READINESS
# These headers are parsed, and a kilobyte can take some milliseconds in which nobody else is served. The limit is for
# all of them.
PARSED = ("Accept", "Content-Type", "If-Match", "If-Modified-Since", "If-None-Match", "If-Range", "Prefer", "Range")
MAX_PARSED_BYTES = 2 * 1024
_PARSED = frozenset(name.lower().encode() for name in PARSED)
# A preflight response repeats the names of headers. nginx treats a gateway as broken if a response's head is too long.
MAX_REPEATED_BYTES = 1024
_NO_SNIFFING = b"x-content-type-options", b"nosniff"
_REQUEST_ID = re.compile(rb"[A-Za-z0-9._-]{1,128}")
# No id is that long. It may be a link's signature, or a token in the wrong place, which must not be logged.
# A ticket, and a signature of imgproxy, thumbor or Cloudinary, is left out however short it is.
# So is the text in a link.
_LONG_SEGMENT = re.compile(
    rf"[^/]{{43,}}|(?:(?<={TICKET_PREFIX})|(?<=^{IMGPROXY})(?!{INFO})|(?<=^{IMGPROXY}{INFO})|(?<=^{THUMBOR})"
    r"|(?<=/s--)|(?<=/text:))[^/]+"
)
_sent_bytes_of = cache(SOURCE_SENT_BYTES.labels)


def middleware(settings: Settings, url_parser: UrlParser) -> list[Middleware]:
    """The outermost comes first.

    CORS is outside everything that responds with an error, so that pages can read the errors too.
    """
    is_server = settings.mode == "server"
    cors = [Middleware(Cors, **_cors(settings.cors_origins, settings.is_standalone))] if settings.cors_origins else []
    hosts = url_parser.hosts
    hides_probes = is_server or settings.hide_metrics
    # With a public URL, the route of /metrics asks for an admin, who may come through a proxy.
    probes = (READINESS,) if has_public_url(settings) else PRIVATE
    # The paths that HostRoots makes of /metrics.
    metrics_at_hosts = {root + METRICS.removeprefix("/"): host for host, root in hosts.items()}
    shared_root = (
        [Middleware(SharedRoot, IMGPROXY, url_parser.imgproxy_path_pattern)] if is_server and settings.sources else []
    )
    public_path = path_of(settings.base_url)
    return [
        Middleware(RequestRecord, url_parser.imgproxy.path_prefix),
        *([Middleware(HostRoots, hosts, "/health")] if hosts else []),
        *shared_root,
        # Before every layer that decides by the path. What is left of the path may be one of imgproxy's.
        *([Middleware(PublicPath, public_path, PRIVATE), *shared_root] if public_path else []),
        Middleware(AnyOrigin, TICKET_PREFIX, API_PREFIX, read_only=PICTURES),
        *cors,
        Middleware(
            Guard,
            loopback_only=settings.is_standalone,
            picture_hosts=hosts,
            not_forwarded=probes if hides_probes else (),
            hidden_metrics=metrics_at_hosts if hides_probes else {},
            metrics_port=metrics_port_of(settings),
        ),
    ]


def _cors(origins: list[str], is_standalone: bool) -> dict[str, Any]:
    """Pages send tokens themselves, so cookies aren't needed.

    In the standalone mode, `*` means every origin on this machine.
    """
    own = LOOPBACK_ORIGIN if is_standalone and "*" in origins else None
    return {
        "allow_origins": [origin for origin in origins if origin != "*"] if own else origins,
        "allow_origin_regex": own,
        "allow_methods": ["*"],
        "allow_headers": ["*"],
        "expose_headers": ["*"],
    }


class Cors(CORSMiddleware):
    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Leaves out pictures and tickets, which are for every origin.

        Caches couldn't share pictures that depend on the origin.
        """
        is_open = scope["type"] == "http" and scope["path"].startswith((*PICTURES, TICKET_PREFIX))
        await (self.app if is_open else super().__call__)(scope, receive, send)

    def preflight_response(self, request_headers: Headers) -> Response:
        """Tells a page of another origin nothing, which the browser takes for a refusal.

        Starlette's error isn't a problem.
        """
        response = super().preflight_response(request_headers)
        is_short = len(response.headers.get("Access-Control-Allow-Headers", "")) <= MAX_REPEATED_BYTES
        return (
            response
            if response.status_code == 200 and is_short
            else Response(status_code=204, headers={"Vary": "Origin"})
        )


class RequestRecord:
    """Gives each request an id, a log line, metrics and a Writer.

    `imgproxy_prefix` isn't logged, so that a signature is found.
    """

    def __init__(self, app: ASGIApp, imgproxy_prefix: str = "") -> None:
        self._app = app
        self._before_signature = IMGPROXY + imgproxy_prefix

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        request_id = _request_id(scope)
        state = scope.setdefault("state", {})
        state["request_id"] = request_id
        status: int | None = None

        async def send_with_id(message: Message) -> None:
            nonlocal status
            timings: Timings | None = state.get("timings")
            if message["type"] == "http.response.start":
                status = message["status"]
                message["headers"] = [*message["headers"], (b"x-request-id", request_id.encode()), _NO_SNIFFING]
                if timings:
                    message["headers"] += timings.headers(time.perf_counter() - started)
            elif timings and timings.format:
                timings.sent_bytes += len(message.get("body", b""))
            await send(message)

        started = time.perf_counter()
        may_write = scope["method"] not in ("GET", "HEAD")
        # A repeated change may find that it is done already, and say so.
        with _span(scope, request_id) as traced, confirmed_reads(enabled=may_write):
            bound = structlog.contextvars.bind_contextvars(request_id=request_id)
            writer = WRITER.set(Writer() if may_write else None)
            try:
                await self._app(scope, receive, send_with_id)
            finally:
                WRITER.reset(writer)
                path = scope["path"][:2000].replace(self._before_signature, IMGPROXY, 1)
                _record(scope, _logged_path(path), traced, status, time.perf_counter() - started)
                structlog.contextvars.reset_contextvars(**bound)


def _request_id(scope: Scope) -> str:
    given: list[bytes] = [value for name, value in scope["headers"] if name == b"x-request-id"]
    return given[0].decode() if len(given) == 1 and _REQUEST_ID.fullmatch(given[0]) else str(uuid7())


def _span(scope: Scope, request_id: str) -> AbstractContextManager[Span]:
    """Continues the client's trace if it sent one.

    Probes aren't traced.
    """
    if not is_tracing() or scope["path"] in PROBES:
        return NO_SPAN
    return span(scope["method"], "server", Headers(scope=scope).get("traceparent"), request_id=request_id)


def _record(scope: Scope, path: str, traced: Span, status: int | None, seconds: float) -> None:
    """Counts by route template, because paths contain ids.

    `status` is None if the client disconnected before the response.
    """
    # Mounted applications have no route, only the path where they are mounted.
    route = getattr(scope.get("route"), "path", None) or scope.get("root_path") or "unmatched"
    method = scope["method"] if scope["method"] in METHODS else "other"
    # Every pair of method and route makes /metrics longer and slower for good.
    counted = "other" if status == HTTPStatus.METHOD_NOT_ALLOWED else method
    requests, times = _series(counted, route, status)
    requests.inc()
    times.observe(seconds - scope["state"].get("waited_seconds", 0.0))
    level = log.debug if route in PROBES and status == 200 else log.info
    if traced.is_recording():
        _describe(traced, method, route, path, status)
    more = _by_path(timings) if (timings := scope["state"].get("timings")) else {}
    if steps := scope["state"].get("steps"):
        more["steps"] = steps.without_words
    if caller := scope["state"].get("caller"):
        more["account"] = pseudonym(caller.subject)
        if caller.person:
            more["person"] = pseudonym(caller.person)
        if caller.key_name:
            more["key_name"] = more["account"] if caller.key_name == caller.subject else caller.key_name
    if reason := scope["state"].get("refusal"):
        more["reason"] = reason
    level(
        "request", method=method, route=route, path=path, status=status, milliseconds=round(seconds * 1000, 1), **more
    )


def _by_path(timings: Timings) -> dict[str, object]:
    """Counts the bytes that a source has sent, and returns the further fields of the log line."""
    fields: dict[str, object] = {"source": timings.source}
    if timings.format:
        _sent_bytes_of(timings.source).inc(timings.sent_bytes)
        fields["format"], fields["bytes"] = timings.format, timings.sent_bytes
    for stage, milliseconds in timings.milliseconds.items():
        fields[f"{stage}_milliseconds"] = milliseconds
    return fields


@lru_cache(maxsize=512)
def _logged_path(path: str) -> str:
    return quote(_LONG_SEGMENT.sub("...", path)[:500])


@cache
def _series(method: str, route: str, status: int | None) -> tuple[Counter, Histogram]:
    return HTTP_REQUESTS.labels(method, route, str(status or "none")), HTTP_SECONDS.labels(method, route)


def _describe(traced: Span, method: str, route: str, path: str, status: int | None) -> None:
    """Follows OpenTelemetry's conventions (https://opentelemetry.io/docs/specs/semconv/http/http-spans/)."""
    traced.update_name(f"{method} {route}")
    traced.set_attributes({"http.request.method": method, "http.route": route, "url.path": path})
    if status is not None:
        traced.set_attribute("http.response.status_code", status)
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            mark_failed(traced)


class Guard:
    """Refuses requests whose headers are too long, or whose host is wrong in the standalone mode.

    It does so before anything parses them.

    Responds to unexpected errors with a 500, and logs their traceback. `not_forwarded`: paths that get 404 through a
    proxy. `hidden_metrics`: paths, each with the host of pictures under which it gets 404.
    `metrics_port`: the port on which everything but /metrics gets 404.
    """

    def __init__(
        self,
        app: ASGIApp,
        *,
        loopback_only: bool,
        picture_hosts: Container[str] = (),
        not_forwarded: Container[str] = (),
        hidden_metrics: Mapping[str, str] | None = None,
        metrics_port: int | None = None,
    ) -> None:
        self._app = app
        self._loopback_only = loopback_only
        self._picture_hosts = picture_hosts
        self._not_forwarded = not_forwarded
        self._hidden_metrics = hidden_metrics or {}
        self._metrics_port = metrics_port

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        checks_host = self._loopback_only and host_name(scope) not in self._picture_hosts
        refusal: ImageProcessorError | None = _too_long(scope) or (wrong_host(scope) if checks_host else None)
        refusal = refusal or self._refusal_of_path(scope)
        if refusal is not None:
            await problem_of(scope, refusal)(scope, receive, send)
            return
        # Nothing uses cookies, but FastAPI would parse them, which can take milliseconds.
        scope["headers"] = [header for header in scope["headers"] if header[0] != b"cookie"]
        has_begun = False

        async def watched_send(message: Message) -> None:
            nonlocal has_begun
            has_begun = True
            await send(message)

        try:
            await self._app(scope, receive, watched_send)
        except ClientDisconnect:
            log.info("client went away")
        except asyncio.CancelledError:
            # The gateway is stopping, and this request took too long. uvicorn only waits for the task to end.
            if not has_begun:
                stopping = Unavailable("gateway", "it is stopping")
                await problem_of(scope, stopping)(scope, receive, send)
        # the last place that can respond, and log the error with the request's id
        except Exception as error:  # noqa: BLE001
            if has_begun:
                # The response has no end, so uvicorn closes the connection, and the client notices.
                _log_cut_response(error)
            else:
                log.error("unhandled error", exc_info=error)
                drop_traceback(error)
                await internal_problem(scope)(scope, receive, send)

    def _refusal_of_path(self, scope: Scope) -> ImageNotFound | None:
        if is_on_port(scope, self._metrics_port):
            return None if scope["path"] == METRICS else ImageNotFound("This port serves only /metrics.")
        if is_forwarded_to(scope, self._not_forwarded):
            return ImageNotFound("This address isn't served through a proxy. Ask the server directly.")
        host = self._hidden_metrics.get(scope["path"])
        if host is not None and host == host_name(scope):
            return ImageNotFound("A host of pictures has no metrics. Use the gateway's metrics port.")
        return None


def _log_cut_response(error: Exception) -> None:
    # Starlette wraps an error that it has a handler for. Behind RouterBypass, nothing does.
    reason = error if isinstance(error, ImageProcessorError) else error.__cause__
    if isinstance(reason, ImageProcessorError):
        log.warning("answer cut short", reason=reason.reason if isinstance(reason, OriginFailed) else repr(reason))
    else:
        log.error("unhandled error in the middle of an answer", exc_info=error)


def _too_long(scope: Scope) -> HeadersTooLarge | None:
    headers = scope["headers"]
    all_bytes = parsed_bytes = 0
    for name, value in headers:
        all_bytes += len(name) + len(value)
        if name in _PARSED:
            parsed_bytes += len(value)
    if len(headers) > MAX_HEADERS or all_bytes > MAX_HEADER_BYTES:
        return HeadersTooLarge(f"A request may have {MAX_HEADERS} headers, with {MAX_HEADER_BYTES} bytes in all.")
    max_address_bytes = MAX_CLOUD_ADDRESS_BYTES if scope["path"].startswith(API_PREFIX) else MAX_ADDRESS_BYTES
    if len(scope.get("raw_path") or scope["path"]) + len(scope["query_string"]) > max_address_bytes:
        return HeadersTooLarge(f"The address of a request may have {max_address_bytes} bytes.")
    if parsed_bytes > MAX_PARSED_BYTES:
        return HeadersTooLarge(f"The headers {', '.join(PARSED)} may have {MAX_PARSED_BYTES} bytes together.")
    return None

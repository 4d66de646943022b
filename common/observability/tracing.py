"""OpenTelemetry traces: one trace follows an image from the upload to its result.

Traces are off unless OTEL_EXPORTER_OTLP_ENDPOINT is set, and then cost almost nothing. The row and the message carry
the trace's `traceparent` (https://www.w3.org/TR/trace-context/), so that a worker can continue it. Spans contain ids,
sizes and times, and never a token, a secret or a part of a picture. While the collector is unavailable, spans are lost,
and everything else goes on.
"""

import os
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import TYPE_CHECKING, Literal

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.trace import Span as Span  # exported, because no other module may import OpenTelemetry
from opentelemetry.trace import SpanKind, StatusCode, Tracer
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from common.errors import WrongConfiguration
from common.runtime.distribution import installed_version

if TYPE_CHECKING:
    from opentelemetry.sdk.trace import TracerProvider

NAME = "image_processor"
# For sending the last spans when the program stops.
FLUSH_SECONDS = 3
Kind = Literal["internal", "server", "producer", "consumer"]
Attribute = str | int | float | bool

_W3C = TraceContextTextMapPropagator()
NO_SPAN = nullcontext(trace.INVALID_SPAN)
_tracer: Tracer | None = None


@contextmanager
def exporting(endpoint: str | None, program: str) -> Iterator[None]:
    """Sends spans to the collector at `endpoint` (OTLP over HTTP) inside the `with` block.

    With None, there are no traces.

    The SDK's variables work as usual: OTEL_SERVICE_NAME, OTEL_RESOURCE_ATTRIBUTES, OTEL_TRACES_SAMPLER and so on.
    Raises WrongConfiguration if the SDK refuses one.
    """
    if endpoint is None:
        yield
        return
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
    from opentelemetry.sdk.resources import SERVICE_NAME, SERVICE_VERSION, Resource
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor

    named = {} if "OTEL_SERVICE_NAME" in os.environ else {SERVICE_NAME: f"image-processor-{program}"}
    try:
        resource = Resource.create({**named, SERVICE_VERSION: installed_version()})
        provider = TracerProvider(resource=resource, shutdown_on_exit=False)
        provider.add_span_processor(
            BatchSpanProcessor(OTLPSpanExporter(f"{endpoint}/v1/traces", timeout=FLUSH_SECONDS))
        )
    except ValueError as error:
        raise WrongConfiguration(
            "OTEL_…", f"one of these variables is refused by OpenTelemetry's SDK: {error}"
        ) from None
    try:
        with recording(provider):
            yield
    finally:
        # In a thread that is abandoned after the limit, because the SDK waits long for a collector that is unavailable.
        sending = threading.Thread(target=provider.shutdown, daemon=True)
        sending.start()
        sending.join(FLUSH_SECONDS)


@contextmanager
def recording(provider: TracerProvider) -> Iterator[None]:
    """Gives all spans inside the `with` block to the provider."""
    global _tracer  # one for the process, like the logger and the metrics
    before = _tracer
    _tracer = provider.get_tracer(NAME)
    try:
        yield
    finally:
        _tracer = before


def is_tracing() -> bool:
    return _tracer is not None


def span(
    name: str, kind: Kind = "internal", parent: str | None = None, **attributes: Attribute
) -> AbstractContextManager[Span]:
    """Opens a span for the `with` block.

    If an error ends the block, the span gets its type. `parent`: a `traceparent`; the default is the span that is open,
    and without one a new trace begins.
    """
    return NO_SPAN if _tracer is None else _opened(_tracer, name, kind, parent, attributes)


@contextmanager
def _opened(
    tracer: Tracer, name: str, kind: Kind, parent: str | None, attributes: dict[str, Attribute]
) -> Iterator[Span]:
    # Otherwise the SDK records the text of exceptions, and databases put whole rows into theirs.
    with tracer.start_as_current_span(
        name,
        _continued(parent),
        SpanKind[kind.upper()],
        attributes,
        record_exception=False,
        set_status_on_exception=False,
    ) as opened:
        try:
            yield opened
        except BaseException as error:
            opened.set_attribute("error.type", type(error).__name__)
            opened.set_status(StatusCode.ERROR)
            raise


def mark_failed(span: Span) -> None:
    """For errors that aren't raised through the span's `with` block."""
    span.set_status(StatusCode.ERROR)


def traceparent() -> str | None:
    """Returns the open span's `traceparent`, or None."""
    if _tracer is None:
        return None
    carrier: dict[str, str] = {}
    _W3C.inject(carrier)
    return carrier.get("traceparent")


def ids() -> dict[str, str]:
    """Returns the open span's ids, for log lines."""
    if _tracer is None:
        return {}
    opened = trace.get_current_span().get_span_context()
    if not opened.is_valid:
        return {}
    return {"trace_id": trace.format_trace_id(opened.trace_id), "span_id": trace.format_span_id(opened.span_id)}


def _continued(parent: str | None) -> Context | None:
    """Ignores a malformed `traceparent`."""
    return None if parent is None else _W3C.extract({"traceparent": parent}, Context())

"""Spans: off by default, trees by the calls or by `traceparent`, whatever that says.

The log names the one that is open.
"""

import json
import threading

import pytest
import structlog
from opentelemetry.sdk.trace import TracerProvider

from common.config.settings import load
from common.observability import tracing
from common.observability.log_output import configure_logging
from tests.support.api.gateway import running
from tests.support.spans import recorded, tree


def test_without_a_collector_there_are_none() -> None:
    assert load().otel_exporter_otlp_endpoint is None
    with tracing.exporting(None, "gateway"), tracing.span("work", "server", "nonsense", size=1) as span:
        assert not span.is_recording()
        assert tracing.traceparent() is None
        assert tracing.ids() == {}


@pytest.mark.slow
def test_a_program_stops_while_its_last_spans_still_wait_for_the_collector(monkeypatch: pytest.MonkeyPatch) -> None:
    shut_down = TracerProvider.shutdown
    may_end = threading.Event()
    has_ended = threading.Event()

    def held(provider: TracerProvider) -> None:
        may_end.wait()
        shut_down(provider)
        has_ended.set()

    monkeypatch.setattr(TracerProvider, "shutdown", held)
    monkeypatch.setattr(tracing, "FLUSH_SECONDS", 0.01)
    try:
        # There is no span, so nothing is sent.
        with tracing.exporting("http://collector.invalid", "gateway"):
            pass
    finally:
        may_end.set()
    has_ended.wait()


def test_a_span_continued_by_traceparent_joins_the_same_trace() -> None:
    with recorded() as recorder:
        with tracing.span("request", "server"), tracing.span("publish", "producer"):
            parent = tracing.traceparent()
        # a worker, elsewhere and later
        with tracing.span("other", "consumer"), tracing.span("process", "consumer", parent), tracing.span("claim"):
            pass

    spans = recorder.of("request")
    assert tree(spans) == {"request": {"publish": {"process": {"claim": {}}}}}
    # and what was only open at the time is not
    assert [span.name for span in recorder.of("other")] == ["other"]


@pytest.mark.parametrize("text", ["", "nonsense", "00-0-0-01", f"00-{'0' * 32}-{'0' * 16}-01", "é\n\0", "-" * 1000])
def test_an_invalid_traceparent_begins_a_new_trace(text: str) -> None:
    with recorded() as recorder, tracing.span("process", "consumer", text):
        pass
    assert tree(recorder.spans()) == {"process": {}}


def test_an_error_is_in_a_span_by_its_type_alone() -> None:
    with recorded() as recorder, pytest.raises(ValueError, match="private"), tracing.span("commit row"):
        raise ValueError("Failing row contains (private.jpg)")

    (span,) = recorder.exporter.get_finished_spans()
    assert "private" not in span.to_json()
    assert (span.status.is_ok, span.attributes and span.attributes["error.type"]) == (False, "ValueError")


def test_lines_in_the_log_name_the_open_span(capsys: pytest.CaptureFixture[str]) -> None:
    configure_logging("info", "json")
    log = structlog.get_logger()
    with recorded() as recorder:
        with tracing.span("process"):
            log.info("inside")
        log.info("outside")

    inside, outside = (json.loads(line) for line in capsys.readouterr().err.splitlines())
    (span,) = recorder.spans()
    assert (inside["trace_id"], inside["span_id"]) == (span.trace, span.id)
    assert "trace_id" not in outside


async def test_a_request_is_a_span_by_its_route() -> None:
    with recorded() as recorder:
        async with running() as world:
            await world.get("/api/v1/images/{}", "01936c2e-0000-7000-8000-000000000000")
            await world.http.get("/nowhere")
            await world.get("/health")

    assert [span.name for span in recorder.spans()] == ["GET /api/v1/images/{id}", "GET unmatched"]

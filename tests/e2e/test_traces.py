"""Real processes send their spans to a collector, as one tree; and go on without one."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from common.config.settings import Settings
from tests.e2e.conftest import own_services
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Stack, free_port
from tests.support.servers.trace_collector import Collector
from tests.support.spans import Tree, tree

pytestmark = pytest.mark.slow

PICTURE = photo_jpeg(640, 480)


@pytest.fixture
def collector() -> Iterator[Collector]:
    collector = Collector()
    yield collector
    collector.close()


@pytest.fixture(params=["standalone", "services"])
def traced(request: pytest.FixtureRequest, settings: Settings, tmp_path: Path) -> Iterator[Stack]:
    """Services of its own: nobody else's worker takes its pictures."""
    if request.param == "standalone":
        stack = ForkedStack(tmp_path, {}, None)
        try:
            yield stack
        finally:
            stack.close()
        return
    with own_services(settings) as addresses:
        stack = ForkedStack(tmp_path, addresses, settings.issuer)
        try:
            yield stack
        finally:
            stack.close()


def test_programs_send_one_tree_to_a_collector(traced: Stack, collector: Collector) -> None:
    # given a worker that is ready, and sends no second message if this machine is slow
    traced.environment |= {"OTEL_EXPORTER_OTLP_ENDPOINT": collector.url, "DISPATCH_INTERVAL_SECONDS": "600"}
    traced.start()
    wait_until(lambda: "worker started" in traced.log(), "the worker to start", 60)
    user = traced.as_user()

    # when
    image_id = traced.upload(user, PICTURE).json()["id"]
    traced.final(user, image_id)
    assert traced.http.get("/health/ready").is_success
    traced.stop()

    # then all has arrived by the time that they have ended
    (trace,) = {span.trace for span in collector.spans if span.name == "POST /api/v1/upload"}
    process: Tree = {"claim": {}, "fetch": {}, "render": {}, "put": {}, "complete": {}}
    assert tree(span for span in collector.spans if span.trace == trace) == {
        "POST /api/v1/upload": {"store original": {}, "commit row": {}, "publish": {"process": process}}
    }
    programs = (
        {"image-processor-standalone"}
        if traced.is_one_process
        else {"image-processor-gateway", "image-processor-worker"}
    )
    assert collector.services[trace] == programs
    # and probes are in no trace
    assert not [span.name for span in collector.spans if "health" in span.name]
    # and lines in the log can be found by it
    lines = [json.loads(line) for line in traced.log().splitlines() if image_id in line]
    assert {line["trace_id"] for line in lines if line["event"] in ("upload accepted", "image completed")} == {trace}


@pytest.mark.parametrize("traced", ["standalone"], indirect=True)
def test_an_unavailable_collector_delays_nothing(traced: Stack) -> None:
    # given
    port = free_port()
    traced.environment |= {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{port}", "OTEL_BSP_SCHEDULE_DELAY": "100"}
    traced.start()
    user = traced.as_user()

    # when
    image_id = traced.upload(user, PICTURE).json()["id"]
    final = traced.final(user, image_id)
    wait_until(lambda: "Failed to export" in traced.log(), "the log to tell that spans were given up")
    traced.final(user, image_id)  # so that a span waits at the stop
    codes = traced.stop()

    # then
    assert final["status"] == "completed"
    assert set(codes) == {0}
    # and it is told in lines of the log's own form
    told = [json.loads(line) for line in traced.log().splitlines() if "opentelemetry" in line]
    assert {line["level"] for line in told} == {"warning", "error"}
    assert [line for line in told if f"port={port}" in line["event"] and "refused" in line["event"]]
    assert not [line for line in told if "exception" in line]

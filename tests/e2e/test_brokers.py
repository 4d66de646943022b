"""The stories in which the broker matters, on Kafka and Redis; and the move to one of them.

All other tests use RabbitMQ.
"""

import json
import signal
import socket
from collections import Counter
from contextlib import closing, contextmanager
from uuid import uuid4

import httpx
import pytest

from tests.e2e.conftest import own_services
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.repeats import repeats
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedProcess, ForkedStack
from tests.support.running.stack import free_port
from tests.support.servers.brokers import broker_environment
from tests.support.servers.trace_collector import Collector

pytestmark = pytest.mark.slow

PICTURE = photo_jpeg(320, 240)
# So that a backlog lasts until its worker gets a signal.
LARGE = photo_jpeg(1600, 1200)
# STALE_SECONDS stays at ten minutes, so it rescues no image here.
QUICK = {"WORKER_PROCESSES": "1", "LEASE_SECONDS": "5", "MEASURE_INTERVAL_SECONDS": "0.5", "RATE_LIMIT": "off"}


class Installation(ForkedStack):
    def start_worker(self):
        self.worker_port = free_port()
        environment = self.environment | {"WORKER_PORT": str(self.worker_port)}
        self.workers.append(ForkedProcess(["worker"], environment, self.folder / f"worker-{self.worker_port}.log"))

    def ask_worker(self, path):
        try:
            return self.http.get(f"http://127.0.0.1:{self.worker_port}{path}").text
        except httpx.TransportError:
            return "{}"

    def wait_for_worker(self):
        wait_until(
            lambda: json.loads(self.ask_worker("/health/ready")).get("status") == "ok", "the worker to be ready", 90
        )

    def accept(self, count, picture=PICTURE):
        responses = [
            self.upload(self.as_user(), picture, priority=("high", "normal", "low")[each % 3]) for each in range(count)
        ]
        return [response.raise_for_status().json()["id"] for response in responses]

    def backlog(self, count):
        """Leaves the workers paused."""
        self.signal_workers(signal.SIGSTOP)
        return self.accept(count, LARGE)

    def signal_workers(self, number):
        for worker in self.workers:
            worker.send(number)

    def outcomes(self, ids):
        return Counter(self.final(self.as_user(), each)["status"] for each in ids)

    def confirmed_publishes(self):
        return float(
            self.http.get("/metrics")
            .text.partition('image_processor_publishes_total{result="confirmed"} ')[2]
            .split()[0]
        )

    def command(self, *arguments):
        ended = run_command(*arguments, environment=self.environment)
        assert ended.returncode == 0, ended
        return ended.stdout


@contextmanager
def installed(folder, settings, more):
    # In the buckets that all tests share, the sweep would log an error about the others' objects.
    more = more | {"STORAGE_TYPE": "local", "STORAGE_PATH": str(folder / "pictures")}
    with (
        own_services(settings) as services,
        closing(Installation(folder, services | QUICK | more, settings.issuer)) as stack,
    ):
        stack.start_worker()
        stack.start_gateway()
        stack.wait_for_worker()
        yield stack


@pytest.fixture(scope="module")
def collector():
    with closing(Collector()) as running:
        yield running


@pytest.fixture(scope="class", params=["kafka", "redis"])
def installation(request, settings, collector, tmp_path_factory):
    """RABBITMQ_URL names a socket to which nobody may connect."""
    with socket.create_server(("127.0.0.1", 0)) as unused, broker_environment(request.param, settings) as broker:
        more = {"RABBITMQ_URL": f"amqp://127.0.0.1:{unused.getsockname()[1]}/"} | broker
        more |= {"OTEL_EXPORTER_OTLP_ENDPOINT": collector.url, "OTEL_BSP_SCHEDULE_DELAY": "200"}
        with installed(tmp_path_factory.mktemp(request.param), settings, more) as stack:
            yield stack
        unused.setblocking(False)
        with pytest.raises(BlockingIOError):
            unused.accept()


class TestOnEachBroker:
    def test_uploads_complete_and_probes_metrics_and_doctor_agree(self, installation):
        before = installation.confirmed_publishes()

        assert installation.outcomes(installation.accept(6)) == {"completed": 6}

        assert installation.http.get("/health/ready").json()["checks"]["queue"] == "ok"
        wait_until(lambda: installation.confirmed_publishes() == before + 6, "six publishes to be counted")
        empty = 'image_processor_queue_depth{queue="low"} 0.0'
        wait_until(lambda: empty in installation.ask_worker("/metrics"), "the queue to be measured")
        found = {each["what"]: each for each in map(json.loads, installation.command("doctor", "--json").splitlines())}
        assert found["queue"]["level"] == "ok"

    def test_the_trace_and_the_request_id_reach_the_worker(self, installation, collector):
        request_id = uuid4().hex
        before = set(collector.services)
        installation.upload(installation.as_user() | {"X-Request-ID": request_id}, PICTURE)

        def is_joined():
            spans = [
                span
                for span in collector.spans
                if span.trace not in before and len(collector.services[span.trace]) == 2
            ]
            return {span.id for span in spans if span.name == "publish"} & {
                span.parent for span in spans if span.name == "process"
            }

        wait_until(is_joined, "the worker's span below the gateway's")
        wait_until(
            lambda: request_id in installation.workers[0].log.read_text(), "the request's id in the worker's log"
        )

    def test_a_failed_image_is_listed_and_tried_again(self, installation):
        user = installation.as_user()
        image_id = installation.upload(user, PICTURE[: len(PICTURE) // 2] + PICTURE[-2:]).json()["id"]
        assert installation.outcomes([image_id]) == {"failed": 1}
        counted = 'image_processor_dead_letters_total{code="corrupt-image"}'
        wait_until(lambda: f"{counted} 1.0" in installation.ask_worker("/metrics"), "the failure to be counted")
        assert image_id in installation.command("failed", "list")

        installation.command("failed", "retry", "--yes", image_id)

        wait_until(lambda: f"{counted} 2.0" in installation.ask_worker("/metrics"), "the image to fail again")

    def test_the_next_worker_finishes_the_backlog_of_a_killed_one(self, installation):
        ids = installation.backlog(18)
        worker = installation.workers[0]
        worker.send(signal.SIGCONT)
        installation.outcomes(ids[:1])

        installation.workers.pop().kill()
        installation.start_worker()

        assert installation.outcomes(ids + installation.accept(1)) == {"completed": 19}
        assert installation.workers.pop().stop() == 0
        assert "Traceback" not in installation.log()
        assert '"level": "error"' not in installation.log()


@pytest.mark.parametrize("broker", ["redis", *repeats("kafka")])
def test_an_installation_with_a_backlog_moves_from_rabbitmq_to_another_broker(broker, settings, tmp_path):
    """The steps are those of docs/operations/brokers.md."""
    with broker_environment(broker, settings) as new, installed(tmp_path, settings, {}) as stack:
        ids = stack.backlog(18)

        stack.environment |= new
        stack.command("doctor")

        stack.signal_workers(signal.SIGTERM)
        stack.signal_workers(signal.SIGCONT)
        assert stack.workers.pop().wait() == 0
        assert stack.http.get(f"/api/v1/images/{ids[-1]}", headers=stack.as_user()).json()["status"] == "queued"
        stack.start_worker()
        # The old gateway still publishes to RabbitMQ, which nobody reads.
        ids += stack.accept(3)

        assert stack.gateway.stop() == 0
        stack.start_gateway()
        ids += stack.accept(3)

        assert stack.outcomes(ids) == {"completed": 24}
        assert "0 uploaded, 0 queued, 0 processing" in stack.command("doctor")

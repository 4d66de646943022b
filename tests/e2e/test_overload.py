"""More than can be done now: uploads are taken or told to come back, in bounded memory.

On the real services, with a database and queues of their own.
"""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import asyncpg
import httpx
import pytest
from prometheus_client.parser import text_string_to_metric_families

from common.config.settings import Settings
from tests.e2e.conftest import management, own_services
from tests.support.chaos.proxy import Proxy
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.rows.stored_rows import STATUS
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Process, Stack

pytestmark = pytest.mark.slow

SMALL = photo_jpeg(64, 48)
CLIENTS = 8
# Of a gateway or worker, from its start to the end of the test.
MAY_GROW_BYTES = 100 << 20


class Overload:
    """A gateway, workers when they are asked for, and what they are doing."""

    def __init__(self, stack: Stack, settings: Settings) -> None:
        self.stack = stack
        self.settings = settings
        self.database = stack.environment["POSTGRES_URL"]
        self.vhost = urlsplit(stack.environment["RABBITMQ_URL"]).path[1:]
        self._loop = asyncio.Runner(loop_factory=asyncio.new_event_loop)
        self._connection = self._loop.run(asyncpg.connect(self.database))
        assert stack.gateway is not None
        self.gateway: Process = stack.gateway
        self.user = stack.as_user()
        self._earlier_ids = [row["id"] for row in self._loop.run(self._connection.fetch("SELECT id FROM renditions"))]
        assert stack.upload(self.user, SMALL, priority="low").status_code == 202  # connects everything
        self._at_first = resident_bytes(self.gateway)

    def close(self) -> None:
        """Leaves the gateway without a worker, as the next test expects it."""
        self._loop.run(self._connection.close())
        self._loop.close()
        while self.stack.workers:
            worker = self.stack.workers.pop()
            worker.stop()
            worker.log.rename(worker.log.with_stem(f"worker-ended-{worker.pid}"))

    @property
    def gateway_grew_bytes(self) -> int:
        return resident_bytes(self.gateway) - self._at_first

    def upload(self, count: int, content: bytes = SMALL, clients: int = CLIENTS, **form: str) -> list[httpx.Response]:
        """Sends uploads from several clients at once."""
        with ThreadPoolExecutor(clients) as pool:
            return list(pool.map(lambda _: self.stack.upload(self.user, content, **form), range(count)))

    def start_worker(self) -> None:
        """Returns once it works.

        The tests' time limits are then for the images and not for the start of a program.
        """
        log = self.stack.start_worker().log
        wait_until(lambda: "worker started" in log.read_text(), "the worker to start", 90)

    def limit_queue(self, queue: str, messages: int) -> None:
        policy = {
            "pattern": f"^{queue}$".replace(".", "[.]"),
            "apply-to": "queues",
            "definition": {"max-length": messages},
        }
        management(self.settings, "PUT", f"policies/{self.vhost}/full", **policy)

    def lift_limits(self) -> None:
        management(self.settings, "DELETE", f"policies/{self.vhost}/full")

    def rows(self) -> list[asyncpg.Record]:
        """The status of each of this test's images."""
        return self._loop.run(
            self._connection.fetch(f"SELECT {STATUS} AS status FROM renditions WHERE id <> ALL($1)", self._earlier_ids)  # noqa: S608
        )

    def wait_until_done(self, seconds: float) -> None:
        wait_until(
            lambda: {row["status"] for row in self.rows()} == {"completed"}, "all images to be completed", seconds
        )

    def completed_at_least(self, count: int) -> bool:
        return [row["status"] for row in self.rows()].count("completed") >= count

    def publishes(self, result: str) -> float:
        text = self.stack.http.get("/metrics").text
        samples = (sample for family in text_string_to_metric_families(text) for sample in family.samples)
        expected = "image_processor_publishes_total", {"result": result}
        return sum(sample.value for sample in samples if (sample.name, sample.labels) == expected)


def resident_bytes(process: Process) -> int:
    line = next(
        line for line in Path(f"/proc/{process.pid}/status").read_text().splitlines() if line.startswith("VmRSS")
    )
    return int(line.split()[1]) * 1024


@contextmanager
def running_gateway(settings: Settings, folder: Path, **more: str) -> Iterator[Stack]:
    with own_services(settings) as environment:
        environment |= {"RATE_LIMIT": "off", "WORKER_PROCESSES": "1", "DISPATCH_INTERVAL_SECONDS": "0.2"}
        with closing(ForkedStack(folder, environment | more, settings.issuer)) as stack:
            stack.start_gateway()
            yield stack


@pytest.fixture(scope="module")
def shared_gateway(settings: Settings, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with running_gateway(settings, tmp_path_factory.mktemp("overload")) as stack:
        yield stack


@pytest.fixture
def overload(shared_gateway: Stack, settings: Settings) -> Iterator[Overload]:
    with closing(Overload(shared_gateway, settings)) as overload:
        yield overload


def test_a_full_queue_keeps_nobody_from_uploading_and_nothing_else_from_going_on(overload: Overload) -> None:
    # given: no room in the queue of normal priority
    overload.limit_queue("images.normal", 1)

    def refused() -> bool:
        overload.upload(5)
        return overload.publishes("refused") > 0

    wait_until(refused, "the queue to be full")
    # when
    timed_out = overload.publishes("timed-out")
    responses = overload.upload(40)
    # then all are taken, and none waits for the queue
    assert {response.status_code for response in responses} == {202}
    assert overload.publishes("timed-out") == timed_out
    # and what is of another priority is done, while those of the full queue trickle through
    overload.start_worker()
    [high] = overload.upload(1, priority="high")
    assert overload.stack.final(overload.user, high.json()["id"], 20)["status"] == "completed"
    # and once there is room, everything is done
    overload.lift_limits()
    overload.wait_until_done(60)


def test_images_without_a_message_do_not_wait_beside_an_idle_worker(overload: Overload) -> None:
    overload.upload(10)
    for queue in ("images.normal", "images.low"):
        management(overload.settings, "DELETE", f"queues/{overload.vhost}/{queue}/contents")

    overload.start_worker()

    overload.wait_until_done(30)


def test_hundreds_of_waiting_images(overload: Overload) -> None:
    # when
    responses = overload.upload(300, processing="flip")
    # then all are taken, and none has waited for a worker
    assert {response.status_code for response in responses} == {202}
    assert not overload.completed_at_least(1)
    assert overload.gateway_grew_bytes < MAY_GROW_BYTES
    # and reads still succeed
    links = [response.json()["links"]["status"] for response in responses[::20]]
    for link in [*links, "/api/v1/images?limit=100"]:
        assert overload.stack.http.get(link, headers=overload.user).status_code == 200
    # and a worker takes no more than it can do
    worker = overload.stack.start_worker()
    wait_until(lambda: overload.completed_at_least(50), "the first images to be completed", 60)
    at_first = resident_bytes(worker)
    overload.wait_until_done(120)
    assert resident_bytes(worker) - at_first < MAY_GROW_BYTES
    assert overload.gateway_grew_bytes < MAY_GROW_BYTES


def test_a_store_that_stops_responding(settings: Settings, tmp_path: Path) -> None:
    store = urlsplit(f"//{settings.minio_endpoint.rpartition('/')[2]}")
    with Proxy(store.port or 9000, store.hostname or "127.0.0.1") as proxy:
        slow = {
            "MINIO_ENDPOINT": f"127.0.0.1:{proxy.port}",
            "SERVICE_TIMEOUT_SECONDS": "4",
            "MAX_CONCURRENT_UPLOADS": "6",
        }
        with running_gateway(settings, tmp_path, **slow) as stack, closing(Overload(stack, settings)) as overload:
            # given
            proxy.freeze()
            # when
            responses = overload.upload(60, photo_jpeg(640, 480), clients=30)
            # then each is told to come back: those that are too many at once
            assert {response.status_code for response in responses} == {503}
            assert all(int(response.headers["Retry-After"]) > 0 for response in responses)
            wait_until(lambda: "too many uploads: the queue is full" in stack.log(), "a refusal without a wait")
            wait_until(lambda: "the store was silent for 2.0 s" in stack.log(), "a refusal by the store's timeout")
            assert overload.gateway_grew_bytes < MAY_GROW_BYTES
            # and reads go on
            assert stack.http.get("/api/v1/images", headers=overload.user).status_code == 200

            # when it is only slow
            proxy.heal()
            proxy.delay(0.3)
            responses = overload.upload(30, clients=15)
            # then all wait for their slot
            assert {response.status_code for response in responses} == {202}

            # and what was taken is done, and nothing else was kept
            taken = sum(response.status_code == 202 for response in responses)
            proxy.heal()
            stack.start_worker()
            overload.wait_until_done(60)
            assert len(overload.rows()) == 1 + taken

"""A gateway of two processes: one port, one set of numbers, and uploads that survive a stop."""

import os
import shutil
import signal
import socket
import ssl
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import certifi
import httpx
import pytest
from prometheus_client.multiprocess import MultiProcessCollector
from prometheus_client.parser import text_string_to_metric_families

from bench import processes
from common.config.settings import Settings
from common.ports.blob_store import IN_MEMORY_BYTES
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedProcess
from tests.support.running.stack import Process, Stack
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

REQUESTS = "image_processor_http_requests_total"
ROUTE = "/api/v1/images/{id}"
# Without this, httpx loads the CAs for each request, which takes much longer than the request.
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


class Two(Stack):
    """`start_gateway` starts a gateway of two processes, whose temporary files are in the folder."""

    def __init__(self, folder: Path, environment: dict[str, str], issuer: str) -> None:
        super().__init__(folder, environment | {"GATEWAY_PROCESSES": "2", "TMPDIR": str(folder)}, issuer)

    def start_gateway(self) -> None:
        before = self.starts()
        super().start_gateway()
        self.wait_for_starts(before + 2)

    def starts(self) -> int:
        return self.log().count('"gateway started"')

    def wait_for_starts(self, count: int) -> None:
        wait_until(lambda: self.starts() >= count, f"{count} processes to have started", 60)

    @property
    def parent(self) -> Process:
        assert self.gateway is not None
        return self.gateway

    def children(self) -> set[int]:
        """The processes that serve.

        Python's multiprocessing starts one more, which doesn't.
        """
        started = processes.tree(self.parent.pid) - {self.parent.pid}
        return {pid for pid in started if "spawn_main" in " ".join(processes.command(pid))}

    def counted_by(self, pid: int) -> float:
        """How many requests this process has counted itself."""
        files = [str(file) for file in self.folder.glob(f"image-processor-*/counter_{pid}.db")]
        families = MultiProcessCollector.merge(files)  # type: ignore[no-untyped-call]  # the library's
        return float(
            sum(one.value for family in families for one in family.samples if one.labels.get("route") == ROUTE)
        )

    def ask_until_all_have_responded(self) -> int:
        """Sends requests, each on its own connection, until every process has served some.

        Returns how many there were.
        """
        before = {pid: self.counted_by(pid) for pid in self.children()}
        asked = 0
        with ThreadPoolExecutor(12) as threads:

            def crowd() -> bool:
                nonlocal asked
                responses = threads.map(
                    lambda _: httpx.get(f"{self.url}/api/v1/images/{uuid4()}", timeout=30, verify=TLS), range(24)
                )
                assert {response.status_code for response in responses} == {401}
                asked += 24
                return all(self.counted_by(pid) > count for pid, count in before.items())

            wait_until(crowd, "all processes to have answered")
        # A process counts a request after it has sent the response.
        wait_until(
            lambda: sum(self.counted_by(pid) - count for pid, count in before.items()) >= asked, "all to be counted"
        )
        return asked

    def refused(self) -> float:
        """How many requests were refused, by `/metrics`."""
        text = httpx.get(f"{self.url}/metrics", timeout=30, verify=TLS).raise_for_status().text
        samples = [sample for family in text_string_to_metric_families(text) for sample in family.samples]
        assert not any("pid" in sample.labels for sample in samples)
        return sum(one.value for one in samples if one.name == REQUESTS and one.labels["status"] == "401")


@pytest.fixture(scope="module")
def shared(
    migrated_environment: dict[str, str], settings: Settings, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Two]:
    with closing(Two(tmp_path_factory.mktemp("two"), migrated_environment, settings.issuer)) as stack:
        yield stack


@pytest.fixture
def two(shared: Two) -> Two:
    """Starts it again after a test that has stopped it."""
    if not (shared.gateway and shared.gateway.is_running()):
        shared.start_gateway()
    return shared


def test_every_process_reports_for_all(two: Two) -> None:
    before = two.refused()

    asked = two.ask_until_all_have_responded()

    # whichever of them is asked
    assert {two.refused() - before for _ in range(20)} == {asked}


def test_a_public_gateway_has_its_metrics_on_their_own_port(migrated_environment, settings, tmp_path):
    port = free_port()
    public = {"PUBLIC_URL": "https://images.example.com", "LINK_KEYS": uuid4().hex * 2, "METRICS_PORT": str(port)}
    with closing(Two(tmp_path, migrated_environment | public, settings.issuer)) as two:
        two.start_gateway()

        assert httpx.get(f"{two.url}/metrics", verify=TLS).status_code == 404
        assert REQUESTS in httpx.get(f"http://127.0.0.1:{port}/metrics", timeout=30, verify=TLS).text


def test_metrics_return_after_a_cleaner(two: Two) -> None:
    starts = two.starts()
    old = two.children()

    for folder in list(two.folder.glob("image-processor-*")):
        shutil.rmtree(folder)

    two.wait_for_starts(starts + 2)
    wait_until(lambda: not old & two.children(), "the old processes to end")
    assert two.ask_until_all_have_responded() == two.refused()


def test_a_killed_process_is_replaced_and_no_number_goes_back(two: Two) -> None:
    # given
    two.ask_until_all_have_responded()
    before = two.refused()
    starts = two.starts()
    victim = min(two.children())

    # when
    os.kill(victim, signal.SIGKILL)

    # then the other one responds
    assert httpx.get(f"{two.url}/health", timeout=30, verify=TLS).status_code == 200
    two.wait_for_starts(starts + 1)
    assert len(two.children()) == 2
    assert f"Child process [{victim}] died" in two.log()
    # and nothing is forgotten
    asked = two.ask_until_all_have_responded()
    assert two.refused() - before == asked


def test_a_process_that_cannot_start_again_is_tried_again_and_without_their_parent_all_end(
    migrated_environment: dict[str, str], settings: Settings, tmp_path: Path
) -> None:
    authorities = tmp_path / "ca.pem"
    authorities.write_text(Path(certifi.where()).read_text())
    stack = Two(tmp_path, migrated_environment | {"TLS_CA_FILE": str(authorities)}, settings.issuer)
    try:
        stack.start_gateway()

        # when a process ends while a file that it needs is missing
        unavailable = authorities.rename(tmp_path / "away.pem")
        os.kill(min(stack.children()), signal.SIGKILL)
        wait_until(lambda: "gateway process failed" in stack.log(), "the new process to fail", 60)

        # then the other one responds, and it starts once the file is back
        assert httpx.get(f"{stack.url}/health", timeout=30, verify=TLS).status_code == 200
        unavailable.rename(authorities)
        stack.wait_for_starts(3)

        # and when their parent is killed, both end
        children = stack.children()
        assert len(children) == 2
        stack.kill()
        wait_until(lambda: not [pid for pid in children if processes.command(pid)], "the children to end")
        assert not listens(stack.port)
    finally:
        stack.close()


def test_sigterm_lets_uploads_finish(two: Two) -> None:
    # given uploads of which the gateway has all but the end, in temporary files
    user = two.as_user()
    picture = photo_jpeg(640, 480) + bytes(IN_MEMORY_BYTES)
    crowd = 8
    children = two.children()
    go_on = threading.Event()

    def body() -> Iterator[bytes]:
        yield b'--x\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n' + picture[:-100]
        go_on.wait(30)
        yield picture[-100:] + b"\r\n--x--\r\n"

    def upload() -> int:
        headers = user | {"Content-Type": "multipart/form-data; boundary=x"}
        return httpx.post(
            f"{two.url}/api/v1/upload", headers=headers, content=body(), timeout=60, verify=TLS
        ).status_code

    with ThreadPoolExecutor(crowd) as threads:
        uploads = [threads.submit(upload) for _ in range(crowd)]
        wait_until(lambda: len(list(two.folder.rglob("upload-*"))) == crowd, "the gateway to read the uploads")

        # when
        two.parent.send(signal.SIGTERM)
        wait_until(lambda: not listens(two.port), "the gateway to stop listening")
        go_on.set()

        # then
        assert [done.result(60) for done in uploads] == [202] * crowd
    assert two.parent.wait(60) == 0
    assert not [pid for pid in children if Path(f"/proc/{pid}").exists()]
    assert list(two.folder.glob("image-processor-*")) == []


def listens(port: int) -> bool:
    try:
        socket.create_connection(("localhost", port), timeout=5).close()
    except OSError:
        return False
    return True


def test_a_starting_gateway_refuses_connections_so_that_a_proxy_asks_another(migrated_environment, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = free_port()
        database = f"postgresql://a:b@127.0.0.1:{silent.getsockname()[1]}/c"
        process = ForkedProcess(
            ["gateway"], migrated_environment | {"GATEWAY_PORT": str(port), "POSTGRES_URL": database}, tmp_path / "log"
        )
        silent.settimeout(60)
        try:
            with (
                silent.accept()[0],
                pytest.raises(ConnectionRefusedError),
                socket.create_connection(("127.0.0.1", port)),
            ):
                pass
        finally:
            process.kill()


def test_a_startup_error_of_all_processes_is_reported_once(
    migrated_environment: dict[str, str], tmp_path: Path
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        taken = other.getsockname()[1]
        environment = migrated_environment | {
            "GATEWAY_PROCESSES": "2",
            "GATEWAY_PORT": str(taken),
            "LOG_LEVEL": "error",
        }
        process = Process(["gateway"], environment, tmp_path / "log")
        port = process.wait(60), process.log.read_text()
        number = run_command("gateway", environment=environment | {"GATEWAY_PROCESSES": "0"})

    assert port == (2, f"image-processor: GATEWAY_PORT: cannot listen on 127.0.0.1:{taken}: Address already in use\n")
    assert (number.returncode, number.stdout, number.stderr.count("\n")) == (2, "", 1)
    assert number.stderr.startswith("image-processor: GATEWAY_PROCESSES: ")

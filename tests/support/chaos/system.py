"""Gateways and workers as real processes whose services are reached through proxies.

So each can be killed, paused or cut off.

Leaving `running_system` ends every process it started. Its services are the caller's; in them it has a database and a
virtual host of its own, and the whole of the cache and the object store.
"""

import asyncio
import random
import signal
import socket
import ssl
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from urllib.parse import urlsplit
from uuid import uuid4

import httpx
import redis
from prometheus_client.parser import text_string_to_metric_families

from common.config.settings import Settings, load
from tests.support.chaos.forked_module import ForkedModule, can_fork
from tests.support.chaos.inventory import DEAD_LETTERS, Inventory
from tests.support.chaos.ledger import Accepted, Ledger, Row, judge, why_stuck
from tests.support.chaos.proxy import KafkaProxy, Proxy
from tests.support.chaos.samples import Sample
from tests.support.chaos.servers import Servers
from tests.support.polling import wait_until
from tests.support.running.stack import PROGRAM, Process
from tests.support.servers.databases import execute

# Everything that a fault makes anybody wait for is over in seconds.
SHORT = {
    "LEASE_SECONDS": "3",
    "STALE_SECONDS": "5",
    "DISPATCH_INTERVAL_SECONDS": "0.2",
    "SERVICE_TIMEOUT_SECONDS": "2",
    "SHUTDOWN_SECONDS": "10",
    "WORKER_PROCESSES": "1",
    "JWKS_REFRESH_SECONDS": "3",
    "JWKS_COOLDOWN_SECONDS": "1",
    "RATE_LIMIT": "1000000/minute",
    "WEBHOOK_HOSTS": "localhost",
    "LOG_FORMAT": "json",
    "LOG_LEVEL": "info",
}
TOKEN_SECONDS = 120
# By default, each of httpx's clients loads all certificates. A poll would spend half its time on that.
NO_CERTIFICATES = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


class Program(Process):
    """A gateway or a worker on a port of its own, on which it can be started again.

    Its log goes on in the same file.

    `command`: what starts it, if that isn't its kind. `is_usual`: it is the real program, with its system's settings.
    """

    is_usual = False

    def __init__(
        self,
        kind: str,
        environment: dict[str, str],
        log: Path,
        program: Sequence[str] = (PROGRAM,),
        command: str | None = None,
    ) -> None:
        self.kind = kind
        self.command = command or kind
        self.environment = environment
        self.port = int(environment[f"{kind.upper()}_PORT"])
        self.url = f"http://127.0.0.1:{self.port}"
        super().__init__([self.command], environment, log, program)

    def start_again(self, program: Sequence[str] = (PROGRAM,)) -> None:
        super().__init__([self.command], self.environment, self.log, program)

    def children(self) -> list[int]:
        """The processes it has started: of a worker, its fork server."""
        return children_of(self.pid)

    def renderers(self) -> list[int]:
        return [child for server in self.children() for child in children_of(server)]

    def resident_bytes(self) -> int:
        return sum(_resident_bytes(process) for process in (self.pid, *self.renderers()))

    def handles(self, number: signal.Signals) -> bool:
        """Whether it has set its handler yet.

        Until then, the signal ends it.
        """
        status = Path(f"/proc/{self.pid}/status").read_text()
        return bool(int(status.partition("SigCgt:")[2].split()[0], 16) >> (number - 1) & 1)

    def responds(self) -> bool:
        try:
            return (
                httpx.get(f"{self.url}/health", timeout=2, trust_env=False, verify=NO_CERTIFICATES).status_code == 200
            )
        except httpx.TransportError:
            return False


class ForkedProgram(Program, ForkedModule):
    """Starts sooner, but shares memory with the others."""


class System:
    """The gateways and workers of a run, with their services and proxies.

    `proxies`: by service, `keycloak` too.

    `gateways` and `workers` stay the same ones when they are started again.

    `earlier_metrics`: what each program reported before this test, by process id. `forks`: later programs are forked.
    """

    forks = False

    def __init__(
        self, folder: Path, servers: Servers, proxies: dict[str, Proxy], environment: dict[str, str], settings: Settings
    ) -> None:
        self.folder = folder
        self.servers = servers
        self.proxies = proxies
        self.environment = environment
        self.settings = settings
        self.vhost = urlsplit(settings.rabbitmq_url.get_secret_value()).path[1:]
        self.inventory = Inventory(settings)
        self.gateways: list[Program] = []
        self.workers: list[Program] = []
        self.ledger = Ledger(folder / "accepted.jsonl")
        self.http = httpx.Client(timeout=30, trust_env=False)
        self.earlier_metrics: dict[int, str] = {}
        self._tokens: dict[str, tuple[float, str]] = {}

    @property
    def urls(self) -> list[str]:
        return [gateway.url for gateway in self.gateways]

    def start_gateway(self, program: Sequence[str] = (PROGRAM,), **settings: str) -> Program:
        self.start(gateways=[program], **settings)
        return self.gateways[-1]

    def start_worker(self, program: Sequence[str] = (PROGRAM,), **settings: str) -> Program:
        self.start(workers=[program], **settings)
        return self.workers[-1]

    def start(
        self, gateways: Sequence[Sequence[str]] = (), workers: Sequence[Sequence[str]] = (), **settings: str
    ) -> None:
        """Starts all of these programs at once, and waits until each responds.

        `settings`: for these programs only.
        """
        started = [self._begin("gateway", self.gateways, program, settings) for program in gateways]
        started += [self._begin("worker", self.workers, program, settings) for program in workers]
        for program in started:
            self.wait_for(program)

    def _begin(self, kind: str, among: list[Program], program: Sequence[str], settings: dict[str, str]) -> Program:
        port = lasting_port(self.servers, {each.port for each in (*self.gateways, *self.workers)})
        own = self.environment | settings | {f"{kind.upper()}_PORT": str(port)}
        start = ForkedProgram if self.forks and can_fork(program) else Program
        among.append(start(kind, own, self.folder / f"{kind}-{len(among)}.log", program))
        among[-1].is_usual = program == (PROGRAM,) and not settings
        return among[-1]

    def wait_for(self, program: Program) -> None:
        def responses() -> bool:
            assert program.is_running(), f"{program.kind} ended while it started: {program.log}"
            # A worker responds only once the database has.
            return program.responds() or (program.kind == "worker" and not self.servers.postgres.is_up)

        wait_until(responses, f"the {program.kind} to answer; its log: {program.log}", 60)

    def as_user(self, username: str = "user") -> dict[str, str]:
        """A token of the real Keycloak, good for minutes to come."""
        now = time.monotonic()
        if username not in self._tokens or now - self._tokens[username][0] > TOKEN_SECONDS:
            form = {
                "grant_type": "password",
                "client_id": "api-gateway-client",
                "username": username,
                "password": "password",
            }
            response = self.http.post(f"{self.settings.issuer}/protocol/openid-connect/token", data=form)
            assert response.status_code == 200, response.text
            self._tokens[username] = (now, response.json()["access_token"])
        return {"Authorization": f"Bearer {self._tokens[username][1]}"}

    def upload(
        self, picture: bytes, *, gateway: int = 0, key: str | None = None, name: str = "cat.jpg", **form: str
    ) -> httpx.Response:
        headers = self.as_user() | ({"Idempotency-Key": key} if key else {})
        return self.http.post(
            f"{self.gateways[gateway].url}/api/v1/upload", headers=headers, files={"image": (name, picture)}, data=form
        )

    def accept(self, sample: Sample, *, gateway: int = 0, key: str | None = None, **form: str) -> Accepted:
        """An upload that must be taken; `audit` will ask what became of it."""
        name = f"{len(self.ledger.accepted)}.jpg"
        response = self.upload(
            sample.content, gateway=gateway, key=key, name=name, processing=sample.processing, **form
        )
        assert response.status_code == 202, response.text
        return self.ledger.accept(response.json()["id"], name, sample)

    def read(self, path: str, *, gateway: int = 0, **headers: str) -> httpx.Response:
        return self.http.get(self.gateways[gateway].url + path, headers=self.as_user() | headers)

    def metric(self, program: Program, name: str, **labels: str) -> float:
        """The sum of the samples of that name which have these labels among theirs.

        A counter has only this test's share.
        """
        earlier = self.earlier_metrics.get(program.pid, "") if name.endswith("_total") else ""
        return _sum_of(self.http.get(f"{program.url}/metrics").text, name, labels) - _sum_of(earlier, name, labels)

    def audit(self, within_seconds: float) -> None:
        """Checks that everything accepted is final in that time, and as its picture demands.

        Nothing may be left that should not be.
        """
        rows = wait_until_idle(self, within_seconds)
        found = judge(list(self.ledger.accepted.values()), rows, self.ledger.wrong_responses)
        problems = {"lost": found.lost, "stuck": found.stuck, "wrong": found.wrong, "duplicates": found.duplicates}
        assert not any(problems.values()), f"{problems}; logs in {self.folder}"
        self.inventory.sweep()
        assert self.inventory.sweep().superfluous == []
        for entry in self.ledger.accepted.values():
            if (expected := entry.sample.result) is not None and entry.image_id in rows:
                assert self.read(f"/api/v1/images/{entry.image_id}/content").headers["ETag"] == f'"{expected.sha256}"'
        wait_until(lambda: self.waiting_messages() == 0, "the queues to be empty", 20)

    def add_vhost(self) -> None:
        """Its virtual host, which a broker does not have whose data are gone."""
        url = f"{self.servers.rabbitmq.console_url}/api/vhosts/{self.vhost}"

        def added() -> bool:
            try:
                return self.http.put(url, auth=("guest", "guest")).is_success
            except httpx.TransportError:
                return False  # a broker that has just started responds here last

        wait_until(added, "the virtual host to be added")

    def waiting_messages(self) -> int:
        """Jobs, not dead letters."""
        return sum(count for queue, count in self.inventory.messages().items() if queue != DEAD_LETTERS)

    def close(self) -> None:
        for program in (*self.gateways, *self.workers):
            if program.is_running():
                program.send(signal.SIGCONT)
            program.kill()
        self.ledger.close()
        self.http.close()


def _sum_of(metrics: str, name: str, labels: dict[str, str]) -> float:
    # Tests poll this, and parsing the other lines would take most of the time.
    lines = "\n".join(line for line in metrics.splitlines() if line.startswith(name))
    samples = (sample for family in text_string_to_metric_families(lines) for sample in family.samples)
    return sum(sample.value for sample in samples if sample.name == name and labels.items() <= sample.labels.items())


def wait_until_idle(system: System, seconds: float) -> dict[str, Row]:
    """Returns the rows, once none is left to be seen to, or when the time is over."""
    deadline = time.monotonic() + seconds
    while True:
        rows = system.inventory.rows()
        promised = system.ledger.accepted
        if not any(why_stuck(row, is_promised=image_id in promised) for image_id, row in rows.items()):
            return rows
        if time.monotonic() > deadline:
            return rows
        time.sleep(0.5)


@contextmanager
def running_system(
    folder: Path, servers: Servers, *, gateways: int = 1, workers: int = 1, **settings: str
) -> Iterator[System]:
    """Starts gateways and workers behind proxies, and yields their System.

    `settings`: more of them, in capitals as in the environment.

    The usual Keycloak is asked for tokens.
    """
    usual = load()
    name = f"chaos_{uuid4().hex[:12]}"
    with ExitStack() as stack:
        keycloak = urlsplit(usual.keycloak_url)
        upstream = {server.name: server.port for server in servers.all} | {"keycloak": keycloak.port or 8080}
        proxies = {
            each: stack.enter_context((KafkaProxy if each == "kafka" else Proxy)(port))
            for each, port in upstream.items()
        }
        addresses = {
            "postgres": ("postgres_url", servers.postgres.url.rpartition("/")[0] + f"/{name}"),
            "redis": ("redis_url", servers.redis.url),
            "rabbitmq": ("rabbitmq_url", servers.rabbitmq.url + name),
            "kafka": ("kafka_brokers", servers.kafka.url),
            "minio": ("minio_endpoint", servers.minio.url),
        }
        direct = {"broker": servers.broker}
        environment = {"BROKER": servers.broker}
        for server in servers.all:
            variable, url = addresses[server.name]
            direct[variable] = url
            environment[variable.upper()] = url.replace(f":{server.port}", f":{proxies[server.name].port}")
        environment |= {
            "KEYCLOAK_URL": f"http://127.0.0.1:{proxies['keycloak'].port}",
            "KEYCLOAK_PUBLIC_URL": usual.keycloak_url,
        }
        environment["MINIO_UPLOAD_ENDPOINT"] = environment["MINIO_ENDPOINT"]
        system = System(folder, servers, proxies, SHORT | environment | settings, load(**direct))
        stack.callback(system.close)
        _prepare(system, name)
        system.start(gateways=[(PROGRAM,)] * gateways, workers=[(PROGRAM,)] * workers)
        yield system


def _prepare(system: System, name: str) -> None:
    """A migrated database and a virtual host of that name; nothing in the cache and the object store."""
    servers = system.servers
    migrated = urlsplit(servers.postgres.url).path[1:]
    asyncio.run(execute(servers.postgres.url, f"CREATE DATABASE {name} TEMPLATE {migrated}"))
    if servers.broker == "rabbitmq":
        system.add_vhost()
    with redis.Redis.from_url(servers.redis.url) as cache:
        cache.flushall()
    system.inventory.empty()


def lasting_port(servers: Servers, taken: set[int]) -> int:
    """Returns a port that stays free while its program starts.

    It is below Linux's ephemeral ports, in this service set's range.
    """
    first = 30_000 + 900 * (servers.postgres.set.number - 1)
    while True:
        port = random.choice([each for each in range(first, first + 900) if each not in taken])
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port


def children_of(process: int) -> list[int]:
    try:
        return [
            int(child)
            for task in Path(f"/proc/{process}/task").iterdir()
            for child in (task / "children").read_text().split()
        ]
    except OSError:
        return []


def _resident_bytes(process: int) -> int:
    try:
        line = next(
            line for line in Path(f"/proc/{process}/status").read_text().splitlines() if line.startswith("VmRSS")
        )
    except OSError, StopIteration:
        return 0
    return int(line.split()[1]) * 1024

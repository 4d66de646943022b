"""The service as it is run: real gateways and workers over the real services, on names of their own.

Leaving `running` ends every process that it has started, and removes all that they have stored, whatever ended it:
Ctrl-C and SIGTERM, too. Not for use in a running event loop.
"""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cached_property
from pathlib import Path
from types import FrameType
from typing import Any, Literal

import httpx

from bench.services import own_names
from common.config.settings import Settings, load
from common.runtime.connections import DIRECT
from tests.support.polling import wait_until
from tests.support.running.stack import PROGRAM, Process, free_port

# Of the demo realm's, which are good for a few minutes.
TOKEN_SECONDS = 60
START_SECONDS = 60
# One account sends all requests, so the usual limits would stop a benchmark.
FOR_BENCHMARKS = {"RATE_LIMIT": "off", "LOG_FORMAT": "json", "LOG_LEVEL": "warning"}
# The command line that starts `image-processor`.
Command = tuple[str, ...]
THIS_CHECKOUT: Command = (PROGRAM,)


class Program(Process):
    """A gateway or a worker that has responded on its own `url`."""

    def __init__(
        self, kind: Literal["gateway", "worker"], environment: dict[str, str], log: Path, command: Command
    ) -> None:
        port = free_port()
        self.kind = kind
        self.url = f"http://127.0.0.1:{port}"
        super().__init__([kind], environment | {f"{kind.upper()}_PORT": str(port)}, log, command)


class Running:
    def __init__(self, folder: Path, environment: dict[str, str], command: Command = THIS_CHECKOUT) -> None:
        self._command = command
        self._first_environment = dict(environment)
        self.folder = folder
        self.environment = environment
        self.gateways: list[Program] = []
        self.workers: list[Program] = []
        self._http = httpx.Client(mounts=DIRECT, timeout=30)
        self._tokens: dict[str, tuple[float, str]] = {}

    @cached_property
    def settings(self) -> Settings:
        """The settings at the start.

        They are read on demand, because they may name a plugin that this process lacks.
        """
        return load(**{name.lower(): value for name, value in self._first_environment.items()})

    @property
    def gateway_url(self) -> str:
        return self.gateways[0].url

    def start_gateway(self, variables: dict[str, str] | None = None) -> Program:
        return self._start("gateway", self.gateways, variables or {})

    def start_worker(self, variables: dict[str, str] | None = None) -> Program:
        """Returns once it receives messages."""
        return self._start("worker", self.workers, variables or {})

    def as_user(self, user: str = "user") -> dict[str, str]:
        """Headers with a token of Keycloak's that is good for a while."""
        if user not in self._tokens or time.monotonic() - self._tokens[user][0] > TOKEN_SECONDS:
            form = {"grant_type": "password", "client_id": self.settings.keycloak_client_id}
            form |= {"username": user, "password": "password"}
            response = self._http.post(
                f"{self.settings.issuer}/protocol/openid-connect/token", data=form
            ).raise_for_status()
            self._tokens[user] = (time.monotonic(), response.json()["access_token"])
        return {"Authorization": f"Bearer {self._tokens[user][1]}"}

    def stop(self) -> None:
        """Asks all programs to stop at once, and kills any that don't."""
        programs = [*self.gateways, *self.workers]
        for program in programs:
            if program.is_running():
                program.send(signal.SIGTERM)
        for program in programs:
            with suppress(Exception):
                program.wait(15)
            program.kill()
        self._http.close()

    def _start(self, kind: Literal["gateway", "worker"], among: list[Program], variables: dict[str, str]) -> Program:
        program = Program(kind, self.environment | variables, self.folder / f"{kind}-{len(among)}.log", self._command)
        among.append(program)

        def is_ready() -> bool:
            if not program.is_running():
                raise RuntimeError(f"the {kind} ended while it started:\n{program.log.read_text()[-2000:]}")
            try:
                response = self._http.get(f"{program.url}/health/ready")
            except httpx.TransportError:
                return False
            return response.is_success and bool(response.json()["status"] == "ok")

        wait_until(is_ready, f"the {kind} to be ready; its log: {program.log}", START_SECONDS)
        return program


@contextmanager
def running(
    folder: Path,
    command: Command = THIS_CHECKOUT,
    /,
    *,
    gateways: int = 1,
    workers: int = 1,
    delays_ms: dict[str, int] | None = None,
    services: Settings | None = None,
    **settings: Any,
) -> Iterator[Running]:
    """Runs the product on the real services while the block lasts.

    `settings`: by the names that they have in Settings. Logs go to `folder`. Raises NotRunning where a service is not.
    `services`: where they are, if not at their usual addresses.
    """
    addresses = {name: value for name, value in settings.items() if name in ("api_keys_only", "redis_url")}
    services = services or load(**addresses)

    def migrate(url: str) -> None:
        run_command(folder, "migrate", environment={"POSTGRES_URL": url}, command=command)

    with stopped_by_signals(), own_names(services, delays_ms, None if command == THIS_CHECKOUT else migrate) as names:
        environment = FOR_BENCHMARKS | names | {name.upper(): str(value) for name, value in settings.items()}
        system = Running(folder, environment, command)
        try:
            for _ in range(gateways):
                system.start_gateway()
            for _ in range(workers):
                system.start_worker()
            yield system
        finally:
            system.stop()


def run_command(
    folder: Path, *arguments: str, environment: dict[str, str] | None = None, command: Command = THIS_CHECKOUT
) -> str:
    """Runs `image-processor` in the folder, and returns its output."""
    variables = os.environ | (environment or {})
    ended = subprocess.run(
        [*command, *arguments], cwd=folder, env=variables, check=False, capture_output=True, text=True
    )
    if ended.returncode:
        raise RuntimeError(f"`{arguments[0]}` failed:\n{ended.stdout[-2000:]}{ended.stderr[-2000:]}")
    return ended.stdout.strip()


@contextmanager
def stopped_by_signals() -> Iterator[None]:
    """SIGTERM ends this program as Ctrl-C does, so that it takes with it what it has started."""

    def stop(number: int, _: FrameType | None) -> None:
        sys.exit(128 + number)

    before = signal.signal(signal.SIGTERM, stop)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)

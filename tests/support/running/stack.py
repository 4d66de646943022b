"""The service as real processes, in one process or over real services, driven over HTTP as a client would."""

import base64
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import httpx

from tests.support.polling import wait_until
from tests.support.servers.sockets import free_port as free_port

# scripts/release names another installation.
PROGRAM = os.environ.get("TEST_PROGRAM") or str(Path(sys.executable).parent / "image-processor")
TOKEN_SECONDS = 30


class Process:
    """One program with its log in a file.

    Stopped by the id that was started, never by name.
    """

    def __init__(
        self, arguments: list[str], environment: dict[str, str], log: Path, program: Sequence[str] = (PROGRAM,)
    ) -> None:
        self.log = log
        inherited = dict(os.environ)
        if "serve" in arguments:
            inherited.pop("POSTGRES_URL", None)  # it names the tests' own server, and `serve` refuses it
        with log.open("ab") as output:
            self._process = subprocess.Popen(
                [*program, *arguments],
                env=inherited | environment,
                stdout=output,
                stderr=output,
                cwd=log.parent,
                start_new_session=True,
            )

    @property
    def pid(self) -> int:
        return self._process.pid

    def send(self, number: signal.Signals) -> None:
        self._process.send_signal(number)

    def wait(self, seconds: float = 60) -> int:
        return self._process.wait(seconds)

    def is_running(self) -> bool:
        return self._process.poll() is None

    def stop(self) -> int:
        if self.is_running():
            self.send(signal.SIGTERM)
        return self.wait()

    def kill(self) -> None:
        if self.is_running():
            self.send(signal.SIGKILL)
        self.wait()


class Stack:
    """`start_gateway` and `start_worker` are one program in the one-process mode, and several over real services."""

    def __init__(
        self, folder: Path, environment: dict[str, str], issuer: str | None, program: Sequence[str] = (PROGRAM,)
    ) -> None:
        self.program = program
        self.folder = folder
        self.port = free_port()
        self.url = f"http://localhost:{self.port}"
        self.is_one_process = issuer is None
        self.issuer = issuer or f"{self.url}/realms/ImageProcessor"
        # The same on every machine, whatever its number of cores.
        self.environment = {"WORKER_PROCESSES": "1"} | environment
        self.environment |= {"LOG_FORMAT": "json", "LOG_LEVEL": "info", "WEBHOOK_HOSTS": "localhost"}
        if issuer and "/realms/" in issuer:
            self.environment.setdefault("KEYCLOAK_URL", issuer.partition("/realms/")[0])
        self.gateway: Process | None = None
        self.workers: list[Process] = []
        self._tokens: dict[tuple[str, float], str] = {}
        # With a limit on idle connections, httpx may close one that it has just given to another thread.
        self.http = httpx.Client(base_url=self.url, timeout=60, limits=httpx.Limits(max_connections=100))

    def start(self, workers: int = 1) -> None:
        self.start_gateway()
        if not self.is_one_process:
            for _ in range(workers):
                self.start_worker()

    def start_gateway(self) -> None:
        if self.is_one_process:
            arguments = [*self.command(), "--port", str(self.port), "--data", str(self.folder / "data")]
            self.gateway = Process(arguments, self.environment, self.folder / f"{arguments[0]}.log", self.program)
        else:
            environment = self.environment | {"GATEWAY_PORT": str(self.port)}
            self.gateway = Process(["gateway"], environment, self.folder / "gateway.log", self.program)
        wait_until(self._responds, f"the gateway; its log: {self.gateway.log}", 60)

    def command(self) -> list[str]:
        """Of the one-process mode."""
        return ["standalone"]

    def start_worker(self) -> Process:
        environment = self.environment | {"WORKER_PORT": "0"}
        worker = Process(["worker"], environment, self.folder / f"worker-{len(self.workers)}.log", self.program)
        self.workers.append(worker)
        return worker

    def processes(self) -> list[Process]:
        return [*([self.gateway] if self.gateway else []), *self.workers]

    def kill(self) -> None:
        """`kill -9` of everything."""
        for process in self.processes():
            process.kill()
        self.gateway = None
        self.workers = []

    def stop(self) -> list[int]:
        """Returns the exit codes."""
        codes = [process.stop() for process in self.processes()]
        self.gateway = None
        self.workers = []
        return codes

    def close(self) -> None:
        self.kill()
        self.http.close()

    def log(self) -> str:
        return "\n".join(path.read_text() for path in sorted(self.folder.glob("*.log")))

    def _responds(self) -> bool:
        assert self.gateway is not None
        assert self.gateway.is_running(), self.gateway.log.read_text()
        try:
            return self.http.get("/health").status_code == 200
        except httpx.TransportError:
            return False

    def token(self, user: str = "user") -> str:
        form = {"grant_type": "password", "client_id": "api-gateway-client", "username": user, "password": "password"}
        response = self.http.post(f"{self.issuer}/protocol/openid-connect/token", data=form, timeout=30)
        assert response.status_code == 200, response.text
        return str(response.json()["access_token"])

    def account(self, user: str = "user") -> str:
        """Returns the `owner` of the user's images."""
        payload = self.token(user).split(".")[1]
        return str(json.loads(base64.urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))["sub"])

    def as_user(self, user: str = "user") -> dict[str, str]:
        """With a token that is at most TOKEN_SECONDS old.

        Keycloak takes longer to check a password than most tests take.
        """
        key = user, time.monotonic() // TOKEN_SECONDS
        if key not in self._tokens:
            self._tokens[key] = self.token(user)
        return {"Authorization": f"Bearer {self._tokens[key]}"}

    def upload(
        self, headers: dict[str, str], content: bytes, name: str = "cat.jpg", field: str = "image", **form: str
    ) -> httpx.Response:
        return self.http.post("/api/v1/upload", headers=headers, files={field: (name, content)}, data=form)

    def final(self, headers: dict[str, str], image_id: str, seconds: float = 60) -> dict[str, Any]:
        """The image resource once it is completed or failed."""

        def ask() -> dict[str, Any] | None:
            response = self.http.get(f"/api/v1/images/{image_id}", headers=headers)
            assert response.status_code == 200, response.text
            image: dict[str, Any] = response.json()
            return image if image["status"] in ("completed", "failed") else None

        return wait_until(ask, f"{image_id} to be final; logs in {self.folder}", seconds)


class OneServer(Stack):
    """`image-processor serve`.

    Each user is an account of that name with an API key, which is made at its first use.
    """

    def __init__(self, folder: Path, environment: dict[str, str], program: Sequence[str] = (PROGRAM,)) -> None:
        super().__init__(folder, environment, None, program)
        self._keys: dict[str, str] = {}
        self._adding = threading.Lock()

    def command(self) -> list[str]:
        return ["serve", "--url", self.url]

    def account(self, user: str = "user") -> str:
        return user

    def token(self, user: str = "user") -> str:
        with self._adding:
            if user not in self._keys:
                data = self.folder / "data"
                role = "admin" if user == "admin-user" else "user"
                is_ours = self.gateway is not None and self.program == (PROGRAM,)
                self._keys[user] = _store_key(data, user, role) if is_ours else add_key(data, user, role, self.program)
            return self._keys[user]


def _store_key(data: Path, name: str, role: str) -> str:
    """Does what `keys add` does beside a running server, without the seconds that a program takes to start."""
    # Imported here, because small programs use this module too.
    from cli.access.keys.add_api_key import add_api_key
    from cli.installation import run_with_ports, settings_for
    from common.domain.accounts.principal import Role

    # In a thread, because the caller may run an event loop.
    with ThreadPoolExecutor(1) as thread:
        adding = thread.submit(
            run_with_ports, settings_for(data), lambda ports: add_api_key(ports.api_keys, name, name, Role(role))
        )
        return adding.result()


def add_key(data: Path, name: str, role: str = "user", program: Sequence[str] = (PROGRAM,)) -> str:
    command = [*program, "keys", "add", name, "--role", role, "--data", str(data)]
    ended = subprocess.run(command, cwd=data.parent, capture_output=True, text=True, timeout=60, check=False)
    assert ended.returncode == 0, ended.stderr
    return ended.stdout.strip()

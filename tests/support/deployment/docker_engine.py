"""The production stack in containers, under a project name and on ports of its own, driven as an operator would."""

import json
import os
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any
from uuid import uuid4

import httpx

from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.stack import free_port

ROOT = Path(__file__).resolve().parents[3]
FINAL = ("completed", "failed")


def docker(*arguments: str, seconds: float = 120, environment: dict[str, str] | None = None, cwd: Path = ROOT) -> str:
    """Returns standard output.

    Raises AssertionError with both outputs where it fails.
    """
    variables = os.environ | (environment or {})
    ended = subprocess.run(
        ["docker", *arguments], capture_output=True, text=True, timeout=seconds, cwd=cwd, env=variables
    )
    assert ended.returncode == 0, f"docker {' '.join(arguments)}: {ended.stdout[-3000:]}{ended.stderr[-3000:]}"
    return ended.stdout


def engine_is_running() -> bool:
    try:
        subprocess.run(["docker", "info"], capture_output=True, check=True, timeout=20)
        subprocess.run(["docker", "compose", "version"], capture_output=True, check=True, timeout=20)
    except OSError, subprocess.SubprocessError:
        return False
    return True


class ProductionStack:
    def __init__(self, checkout: Path = ROOT) -> None:
        self.checkout = checkout
        self.project = f"image-processor-test-{uuid4().hex[:8]}"
        self.ports = {
            name: free_port()
            for name in (
                "GATEWAY_PORT",
                "KEYCLOAK_PORT",
                "KEYCLOAK_CONSOLE_PORT",
                "RABBITMQ_CONSOLE_PORT",
                "MINIO_CONSOLE_PORT",
                "PROMETHEUS_PORT",
                "GRAFANA_PORT",
            )
        }
        self.keycloak = f"http://localhost:{self.ports['KEYCLOAK_PORT']}"
        self.http = httpx.Client(base_url=f"http://localhost:{self.ports['GATEWAY_PORT']}", timeout=60)
        # In place of the checkout's own.
        self.env_file = Path(tempfile.gettempdir(), f"{self.project}.env")
        self.env_file.touch()
        self.environment = {name: str(port) for name, port in self.ports.items()}
        self.environment |= {"COMPOSE_PROJECT_NAME": self.project, "ENV_FILE": str(self.env_file)}
        # With the usual names, a build would replace the images of every other stack on this engine.
        self.images = {"GATEWAY_IMAGE": f"{self.project}-api", "WORKER_IMAGE": f"{self.project}-worker"}
        self.environment |= self.images
        self.files = ["docker-compose.prod.yml"]

    def compose(self, *arguments: str, seconds: float = 600) -> str:
        files = [f"--env-file={self.env_file}", *(f"--file={file}" for file in self.files)]
        return docker("compose", *files, *arguments, seconds=seconds, environment=self.environment, cwd=self.checkout)

    def script(self, name: str, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
        command = [self.checkout / "scripts" / name, *arguments]
        environment = os.environ | self.environment
        return subprocess.run(
            command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=800
        )

    def up(self, *arguments: str) -> None:
        self.compose("up", "-d", "--wait", *arguments)

    def close(self) -> None:
        self.http.close()
        self.env_file.touch()
        self.compose("--file=compose/kafka.yml", "--profile=observability", "down", "--volumes", "--timeout", "1")
        # a failed build leaves none
        subprocess.run(["docker", "rmi", *self.images.values()], capture_output=True, check=False)
        self.env_file.unlink()

    def containers(self, service: str) -> list[str]:
        return self.compose("ps", "-q", service).split()

    def inspect(self, container: str) -> Any:
        return json.loads(docker("inspect", container))[0]

    def secret(self, name: str) -> str:
        return self.compose("run", "--rm", "-T", "secrets", "show", name).strip()

    def run_python(self, container: str, source: str) -> str:
        return docker("exec", container, "python", "-c", source)

    def completed_by(self, worker: str) -> float:
        """How many pictures this worker has done, by its own metrics."""
        metrics = self.run_python(
            worker, "import urllib.request as r; print(r.urlopen('http://127.0.0.1:3001/metrics').read().decode())"
        )
        name = 'image_processor_processed_total{outcome="completed"} '
        return sum(float(line.removeprefix(name)) for line in metrics.splitlines() if line.startswith(name))

    def token(self, realm: str, client: str, user: str, password: str) -> str:
        form = {"grant_type": "password", "client_id": client, "username": user, "password": password}
        response = httpx.post(f"{self.keycloak}/realms/{realm}/protocol/openid-connect/token", data=form, timeout=30)
        assert response.status_code == 200, response.text
        return str(response.json()["access_token"])

    def as_user(self) -> dict[str, str]:
        password = self.secret("administrator_password")
        return {
            "Authorization": f"Bearer {self.token('ImageProcessor', 'api-gateway-client', 'administrator', password)}"
        }

    def upload(self, headers: dict[str, str], pictures: list[bytes], **form: str) -> list[str]:
        """Returns the images' ids.

        Four at a time, so that the workers have several to choose from.
        """

        def one(picture: bytes) -> str:
            response = self.http.post("/api/v1/upload", headers=headers, files={"image": ("a.jpg", picture)}, data=form)
            assert response.status_code == 202, response.text
            return str(response.json()["id"])

        with ThreadPoolExecutor(4) as threads:
            return list(threads.map(one, pictures))

    def wait_for(self, headers: dict[str, str], ids: list[str], seconds: float = 120) -> list[dict[str, Any]]:
        """Returns the images, all of them completed or failed."""

        def final(image_id: str) -> dict[str, Any] | None:
            response = self.http.get(f"/api/v1/images/{image_id}", headers=headers)
            assert response.status_code == 200, response.text
            image: dict[str, Any] = response.json()
            return image if image["status"] in FINAL else None

        return [wait_until(partial(final, image_id), f"{image_id} to be final", seconds) for image_id in ids]

    def content(self, headers: dict[str, str], image_id: str) -> bytes:
        response = self.http.get(f"/api/v1/images/{image_id}/content", headers=headers)
        assert response.status_code == 200, response.text
        return response.content

    @contextmanager
    def without_outage(self):
        """Uploads pictures and follows their new links meanwhile.

        No request may fail.
        """
        # A token could expire meanwhile.
        api_key = self.compose("exec", "-T", "gateway", "image-processor", "keys", "add", f"traffic-{uuid4().hex[:8]}")
        user = {"Authorization": f"Bearer {api_key.strip()}"}
        photo = photo_jpeg(96, 64)
        stop = Event()

        def use():
            rounds = 0
            while not stop.wait(0.2):
                [image] = self.wait_for(user, self.upload(user, [photo], processing="resize:48"))
                self.http.get(image["result"]["url"]).raise_for_status()
                rounds += 1
            return rounds

        with ThreadPoolExecutor(1) as thread:
            traffic = thread.submit(use)
            try:
                yield
            finally:
                stop.set()
        assert traffic.result() > 0

"""The HEALTHCHECK of each Dockerfile, run against a server on loopback."""

import json
import re
import shutil
import subprocess
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from tests.support.deployment.docker_engine import ROOT


class Health(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(self.server.status if self.path == "/health" else 404)
        self.end_headers()


@pytest.mark.parametrize(
    ("dockerfile", "setting"),
    [("Dockerfile.api", "GATEWAY_PORT"), ("Dockerfile.worker", "WORKER_PORT"), ("Dockerfile.worker", "DATA_DIR")],
)
def test_the_check_needs_only_bash_and_passes_only_on_200(dockerfile, setting, tmp_path):
    command = json.loads(re.search(r"^HEALTHCHECK .*\n +CMD (.*)", (ROOT / dockerfile).read_text(), re.MULTILINE)[1])
    (tmp_path / "bash").symlink_to(shutil.which("bash"))

    def check():
        variables = {"PATH": str(tmp_path), setting: str(server.server_port)}
        if setting == "DATA_DIR":
            variables[setting] = str(tmp_path)
            (tmp_path / "lock").write_text(f"http://localhost:{server.server_port}")
        return subprocess.run(command, env=variables, capture_output=True).returncode

    with HTTPServer(("127.0.0.1", 0), Health) as server:
        for server.status, expected in ((200, 0), (503, 1)):
            Thread(target=server.handle_request, daemon=True).start()
            assert check() == expected
    assert check() == 1


def test_the_guides_wait_needs_no_health_check_and_outlasts_a_start():
    """Podman's builds drop HEALTHCHECK.

    Docker accepts and closes connections to a published port until the program listens.
    """
    command = re.search(r"^curl .*/health\b", (ROOT / "docs/guides/one-server.md").read_text(), re.MULTILINE)[0]

    def start():
        server.get_request()[0].close()
        server.handle_request()

    with HTTPServer(("127.0.0.1", 0), Health) as server:
        server.status = 200
        Thread(target=start, daemon=True).start()
        subprocess.run([*command.replace(":3000", f":{server.server_port}").split(), "--noproxy", "*"], check=True)

"""Runs the proxy of the production stack, nginx/, in a real nginx on loopback."""

import os
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.polling import wait_until
from tests.support.running.stack import Process
from tests.support.servers.programs import missing
from tests.support.servers.sockets import free_port

ROOT = Path(__file__).parents[3]
START = ROOT / "nginx/start"
NGINX = ROOT / "scripts/nginx"


@dataclass(frozen=True)
class Nginx:
    """A running nginx in front of a gateway.

    `port` leads to the gateway.

    `process` is the master, whose children do the work.
    """

    port: int
    keycloak_port: int
    console_port: int
    process: Process

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"


def require_program(*command):
    found = subprocess.run(command, capture_output=True, text=True, check=False)
    if found.returncode:
        missing(found.stderr)


@contextmanager
def nginx_before(gateway_port, folder, *, one_process=False, **variables):
    """Yields an Nginx in front of that port.

    `variables`: those of docs/operations/proxy.md.

    Its limits count by address. A client on loopback can name its own in X-Forwarded-For.

    nginx stores a response after it has sent it. Only with `one_process` is the next request sure to find it in the
    cache.
    """
    require_program(NGINX, "-v")
    port = free_port()
    keycloak_port = free_port()
    console_port = free_port()
    nowhere = f"127.0.0.1:{free_port()}"
    own = Path(variables.get("PROXY_DIR", folder / f"nginx-{port}"))
    environment = {
        "NGINX_PROGRAM": str(NGINX),
        "PROXY_DIR": str(own),
        "PROXY_RESOLVER": nowhere,
        "GATEWAY_LISTEN": f"127.0.0.1:{port}",
        "KEYCLOAK_LISTEN": f"127.0.0.1:{keycloak_port}",
        "KEYCLOAK_CONSOLE_LISTEN": f"127.0.0.1:{console_port}",
        "KEYCLOAK_BIND": "127.0.0.1",
        "GATEWAY_ADDRESS": f"127.0.0.1:{gateway_port}",
        "KEYCLOAK_ADDRESS": nowhere,
        "STORE_ADDRESS": nowhere,
    }
    # Root's nginx would work as nobody, who can't enter a test's folder.
    directives = ("user root root;" if os.getuid() == 0 else "") + ("master_process off;" if one_process else "")
    arguments = ["-g", directives] if directives else []
    process = Process(arguments, environment | variables, own.with_suffix(".log"), [str(START)])
    try:
        wait_until(lambda: (own / "nginx.pid").exists() or not process.is_running(), "nginx to listen")
        assert process.is_running(), process.log.read_text()
        yield Nginx(port, keycloak_port, console_port, process)
    finally:
        process.stop()

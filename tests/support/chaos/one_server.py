"""`serve` as the system of a chaos run.

It is one program with API keys, SQLite, and pictures in its folder or behind a proxy.
"""

import math
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from unittest.mock import patch

from cli.one_process.settings import folder_settings
from tests.support.chaos.inventory import Inventory
from tests.support.chaos.proxy import Proxy
from tests.support.chaos.servers import Servers
from tests.support.chaos.system import SHORT, Program, System, lasting_port
from tests.support.chaos.visitors import OWNER, OWNERS_NAME
from tests.support.polling import wait_until
from tests.support.running.stack import add_key
from worker.upkeep.measure_backlog import QUEUES


class ServeInventory(Inventory):
    """Reads the data folder while the server runs.

    Only the server can count the messages, which are in its memory.
    """

    def __init__(self, system: System) -> None:
        super().__init__(system.settings)
        self._system = system

    def messages(self) -> dict[str, int]:
        server = self._system.gateways[0]

        def depths() -> dict[str, int] | None:
            found = {queue: self._system.metric(server, "image_processor_queue_depth", queue=queue) for queue in QUEUES}
            return (
                None
                if any(map(math.isnan, found.values()))
                else {f"images.{queue}": int(found[queue]) for queue in found}
            )

        return wait_until(depths, "the server to measure its queues")


class ServeSystem(System):
    """The server is its only gateway."""

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self.inventory = ServeInventory(self)
        data = self.settings.data_dir
        self._keys = {"user": add_key(data, "user"), OWNERS_NAME: add_key(data, OWNER)}

    def as_user(self, username: str = "user") -> dict[str, str]:
        return {"Authorization": f"Bearer {self._keys[username]}"}


@contextmanager
def running_serve(folder: Path, servers: Servers, *, workers: int, **settings: str) -> Iterator[System]:
    """Pictures go to a bucket if MinIO is among the servers.

    `workers`: render processes. `settings`: as in the environment.
    """
    data = (folder / "data").absolute()
    port = lasting_port(servers, set())
    own = {"DATA_DIR": str(data), "GATEWAY_PORT": str(port), "PUBLIC_URL": f"http://127.0.0.1:{port}"}
    short = {name: value for name, value in SHORT.items() if not name.startswith("JWKS_")}
    environment = short | own | {"WORKER_PROCESSES": str(workers), "MEASURE_INTERVAL_SECONDS": "1"} | settings
    with ExitStack() as stack:
        proxies = {server.name: stack.enter_context(Proxy(server.port)) for server in servers.all}
        if proxies:
            address = f"127.0.0.1:{proxies['minio'].port}"
            environment |= {"STORAGE_TYPE": "s3", "MINIO_ENDPOINT": address, "MINIO_UPLOAD_ENDPOINT": address}
        server = Program("gateway", environment, folder / "serve.log", command="serve")
        stack.callback(server.kill)
        wait_until(
            lambda: server.responds() or not server.is_running(), f"the server to respond; its log: {server.log}", 60
        )
        assert server.is_running(), server.log.read_text()
        with patch.dict(os.environ, environment):
            system = ServeSystem(folder, servers, proxies, environment, folder_settings(data))
        stack.callback(system.close)
        system.gateways.append(server)
        yield system

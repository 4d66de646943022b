"""One version of the service, in which nothing happens unless a request or an order causes it."""

import asyncio
import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from cli.access.keys.add_api_key import add_api_key
from common.domain.accounts.principal import Role
from tests.support.polling import wait_until
from tests.support.running.stack import OneServer
from tests.support.servers.databases import opened, sqlite_database, wait_for_open_transactions
from tests.support.servers.sockets import free_port

THIS_CODE = Path(__file__).parents[3]
NEVER = "86400"


def code_of(commit: str, folder: Path) -> Path:
    archive = subprocess.check_output(["git", "archive", commit, "--", ":!tests", ":!docs"], cwd=THIS_CODE)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder


def owner_of(seed: int) -> str:
    """Returns the name of the seed's account, and of its source."""
    return f"seed{seed}"


class Service(OneServer):
    """`serve` from the folder `code`, with a source for each seed. Without `postgres_url`, it runs on SQLite."""

    def __init__(self, folder: Path, code: Path, seeds: Iterable[int], postgres_url: str | None = None) -> None:
        self.origin = folder / "origin"
        self.origin.mkdir()
        (self.origin / "readme.txt").write_text("An empty folder would count as unavailable.")
        (folder / "data").mkdir()
        sqlite_url = sqlite_database(folder / "data")
        self._postgres_url = postgres_url
        self._database_url = postgres_url or sqlite_url
        source = {"origin": str(self.origin), "public": True, "key_prefix": "shop/", "new_per_minute": 1_000_000}
        self._orders_port = free_port()
        environment = {
            "PYTHONPATH": os.pathsep.join([str(code), str(code / "client")]),
            "ORDERS_PORT": str(self._orders_port),
            "SAME_POSTGRES_URL": postgres_url or "",
            "SOURCES": json.dumps({owner: source | {"owner": owner} for owner in map(owner_of, seeds)}),
            "LINK_KEYS": "5a" * 32,  # cache tags depend on it
            "RATE_LIMIT": "off",
            "LEASE_SECONDS": "600",
            "DISPATCH_INTERVAL_SECONDS": NEVER,
        }
        super().__init__(folder, environment, (sys.executable, "-P", str(Path(__file__).with_name("program.py"))))

    def start(self, workers: int = 1) -> None:
        super().start(workers)
        self._orders = wait_until(self._connect, f"the worker; logs in {self.folder}")

    def _connect(self):
        try:
            with socket.create_connection(("127.0.0.1", self._orders_port), timeout=60) as connection:
                return connection.makefile("rw")
        except ConnectionRefusedError:
            return None

    def order(self, order: str) -> bool:
        """Lets the worker `claim`, `finish` or `dispatch`, or the gateway `flush` its background work.

        Returns whether the worker then holds a job.
        """
        print(order, file=self._orders, flush=True)
        answer = self._orders.readline()
        assert answer, f"the worker failed to {order}:\n{self.log()[-4000:]}"
        return int(answer) > 0

    def wait_for_events(self) -> None:
        if self._postgres_url:
            asyncio.run(wait_for_open_transactions(self._postgres_url))

    def token(self, user: str = "user") -> str:
        if user not in self._keys:
            self._keys[user] = asyncio.run(self._add_key(user))
        return self._keys[user]

    async def _add_key(self, user: str) -> str:
        async with opened(self._database_url) as stores:
            return await add_api_key(stores.ports["api_keys"], user, user, Role("admin" if user == "admin" else "user"))

    def close(self) -> None:
        super().close()
        if hasattr(self, "_orders"):
            self._orders.close()

"""Starts one commit's code as one system, which shares no data with the others."""

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from bench.fleet import install_pause_step
from bench.running import THIS_CHECKOUT, Command, Running, run_command, running
from bench.server import one_server
from bench.services import own_redis, server_processes
from bench.spike.clients import Request
from bench.spike.requests import LINK_KEY
from common.config.settings import Settings, load
from tests.support.released.beside import program_of
from tests.support.servers.sockets import free_port

OWNER = "shop"
# The owner's two sources.
PICTURES = "pictures"
STALLED = "stalled"


class System(StrEnum):
    SERVE = "serve"
    STACK = "stack"


@dataclass(frozen=True)
class Site:
    """One commit's running system, to which scenarios send their traffic.

    `origin_port`: where the source STALLED expects its origin. `sent_links`: those of the current scenario.
    """

    command: Command
    folder: Path
    url: str
    api_key: str
    origin_port: int
    stack: Running | None
    sent_links: list[Request] = field(default_factory=list)

    @property
    def port(self) -> int:
        return urlsplit(self.url).port or 80


def check_services() -> None:
    """Checks that the full stack's services are up.

    Raises NotRunning.
    """
    server_processes(load(api_keys_only=True))


def check_out(commit: str | None, folder: Path) -> Command:
    """Returns the command that runs a commit's code on this checkout's libraries.

    None means this checkout.
    """
    return program_of(commit, folder) if commit else THIS_CHECKOUT  # type: ignore[no-untyped-call] # tests have no annotations


@contextmanager
def started(system: System, command: Command, folder: Path) -> Iterator[Site]:
    (folder / PICTURES).mkdir(parents=True)
    origin_port = free_port()
    settings = _settings(folder, origin_port)
    with ExitStack() as cleanup:
        if system is System.SERVE:
            stack, url = None, cleanup.enter_context(one_server(folder, command, **settings)).url
            api_key = run_command(folder, "keys", "add", OWNER, "--data", "data", command=command)
        else:
            settings["redis_url"] = cleanup.enter_context(own_redis(folder))
            stack = cleanup.enter_context(running(folder, command, api_keys_only=True, **settings))
            url = stack.gateway_url
            api_key = run_command(folder, "keys", "add", OWNER, environment=stack.environment, command=command)
        yield Site(command, folder, url, api_key, origin_port, stack)


def _settings(folder: Path, origin_port: int) -> dict[str, Any]:
    source = {"owner": OWNER, "public": True, "unsigned": ["pause"], "new_per_minute": 100_000}
    origins = {PICTURES: str(folder / PICTURES), STALLED: f"http://127.0.0.1:{origin_port}/"}
    return {
        "sources": json.dumps({name: source | {"origin": origin} for name, origin in origins.items()}),
        "link_keys": LINK_KEY.hex(),
        "worker_processes": 1,
        "service_timeout_seconds": Settings.model_fields["service_timeout_seconds"].default,
        **install_pause_step(folder),
    }

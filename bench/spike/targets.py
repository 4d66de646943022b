"""Starts a system for a spike, and prepares its requests."""

import json
import os
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from enum import StrEnum
from itertools import repeat
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import httpx

from bench.peer_servers import imgproxy_server
from bench.running import Command, run_command, running, stopped_by_signals
from bench.server import one_server
from bench.spike.clients import Request
from bench.spike.requests import LINK_KEY, get, new_files, new_links, uploads
from common.config.settings import Settings
from common.resources import IMAGES
from common.runtime.connections import DIRECT
from tests.support.deployment.nginx import nginx_before

# Each is the name of an API key's account, and of a source, which has an account of its own.
BUSY, OTHER = ACCOUNTS = "busy", "other"
LINKED_IMAGES = 40
TUNED_QUEUE = 8


class Kind(StrEnum):
    PATH = "path"
    THUMBNAIL = "thumbnail"
    UPLOAD = "upload"
    LINK = "link"


QUERIES = {Kind.PATH: "w=800&fm=webp", Kind.THUMBNAIL: "w=64"}


class System(StrEnum):
    SERVE = "serve"
    STACK = "stack"
    NGINX = "nginx"
    IMGPROXY = "imgproxy"
    IMGPROXY_TUNED = "imgproxy-tuned"

    @property
    def is_ours(self) -> bool:
        return self not in (System.IMGPROXY, System.IMGPROXY_TUNED)


@dataclass(frozen=True)
class Target:
    """A running system, and the requests to send to it.

    `load` makes the spike, and `bystanders` should be served meanwhile.
    """

    port: int
    pids: list[int]
    logs: list[Path]
    load: Iterator[Request]
    bystanders: dict[str, Iterator[Request]]


@contextmanager
def started(system: System, kind: Kind, picture: bytes, command: Command) -> Iterator[Target]:
    with stopped_by_signals(), tempfile.TemporaryDirectory(prefix="bench-") as folder, ExitStack() as cleanup:
        for account in ACCOUNTS:
            Path(folder, account).mkdir()
            Path(folder, account, "0.jpg").write_bytes(picture)
        yield (
            _ours(system, kind, picture, command, Path(folder), cleanup)
            if system.is_ours
            else _imgproxy(system, Path(folder), cleanup)
        )


def _imgproxy(system: System, folder: Path, cleanup: ExitStack) -> Target:
    settings = {"IMGPROXY_REQUESTS_QUEUE_SIZE": str(TUNED_QUEUE)} if system is System.IMGPROXY_TUNED else {}
    url, pid = cleanup.enter_context(imgproxy_server(folder / BUSY, settings))
    load = new_files(folder / BUSY, "/unsafe/w:800/plain/local:///{}@webp")
    return Target(urlsplit(url).port or 80, [pid], [folder / "imgproxy.log"], load, {"probes": repeat(get("/health"))})


def _ours(system: System, kind: Kind, picture: bytes, command: Command, folder: Path, cleanup: ExitStack) -> Target:
    sources = {name: {"origin": str(folder / name), "public": True, "new_per_minute": 100_000} for name in ACCOUNTS}
    settings: dict[str, Any] = {"sources": json.dumps(sources), "link_keys": LINK_KEY.hex(), "max_renditions": 1000}
    if system is System.SERVE:
        usual_timeout = Settings.model_fields["service_timeout_seconds"].default
        server = cleanup.enter_context(one_server(folder, command, service_timeout_seconds=usual_timeout, **settings))
        url, pids, logs = server.url, [server.pid], [folder / "log"]
        where = ["--data", "data"]
        environment = {}
    else:
        stack = cleanup.enter_context(running(folder, command, api_keys_only=True, **settings))
        programs = [*stack.gateways, *stack.workers]
        url, pids, logs = stack.gateway_url, [each.pid for each in programs], [each.log for each in programs]
        where, environment = [], stack.environment

    def requests_of(account: str) -> Iterator[Request]:
        if kind in QUERIES:
            return new_files(folder / account, f"/s/{account}/{{}}?{QUERIES[kind]}")
        key = run_command(folder, "keys", "add", account, *where, environment=environment, command=command)
        if kind is Kind.UPLOAD:
            return uploads(key, picture)
        return new_links(_uploaded(url, key, picture, LINKED_IMAGES if account == BUSY else 1))

    port = urlsplit(url).port or 80
    if system is System.NGINX:
        port = cleanup.enter_context(nginx_before(port, folder)).port
    bystanders: dict[str, Iterator[Request]] = {
        "stored": repeat(get(f"/s/{BUSY}/0.jpg?w=800&fm=webp")),
        "probes": repeat(get("/health/ready")),
        "second_account": requests_of(OTHER),
    }
    return Target(port, pids, logs, requests_of(BUSY), bystanders)


def _uploaded(url: str, key: str, picture: bytes, images: int) -> list[str]:
    with httpx.Client(base_url=url, mounts=DIRECT, headers={"Authorization": f"Bearer {key}"}, timeout=60) as http:
        return [
            http.post(IMAGES, files={"image": picture + os.urandom(8)}).raise_for_status().json()["id"]
            for _ in range(images)
        ]

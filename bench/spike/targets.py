"""Starts a system for a spike, and prepares its requests."""

import hmac
import json
import os
import shutil
import tempfile
from base64 import urlsafe_b64encode
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from enum import StrEnum
from itertools import count, repeat
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import httpx

from bench.peer_servers import imgproxy_server
from bench.running import running, stopped_by_signals
from bench.server import LINKS_OF_A_FILE, one_server, run_command
from bench.spike.clients import Request
from common.config.settings import Settings
from common.resources import IMAGES
from common.runtime.connections import DIRECT
from tests.support.nginx import nginx_before

# Each is the name of an API key's account, and of a source, which has an account of its own.
BUSY, OTHER = ACCOUNTS = "busy", "other"
LINK_KEY = os.urandom(16)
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
    """`load` makes the spike, and `bystanders` should be served meanwhile."""

    port: int
    pids: list[int]
    logs: list[Path]
    load: Iterator[Request]
    bystanders: dict[str, Iterator[Request]]


@contextmanager
def started(system: System, kind: Kind, picture: bytes) -> Iterator[Target]:
    with stopped_by_signals(), tempfile.TemporaryDirectory(prefix="bench-") as folder, ExitStack() as cleanup:
        for account in ACCOUNTS:
            Path(folder, account).mkdir()
            Path(folder, account, "0.jpg").write_bytes(picture)
        yield _ours(system, kind, picture, Path(folder), cleanup) if system.is_ours else _imgproxy(system, Path(folder), cleanup)


def _imgproxy(system: System, folder: Path, cleanup: ExitStack) -> Target:
    settings = {"IMGPROXY_REQUESTS_QUEUE_SIZE": str(TUNED_QUEUE)} if system is System.IMGPROXY_TUNED else {}
    url, pid = cleanup.enter_context(imgproxy_server(folder / BUSY, settings))
    load = _new_files(folder / BUSY, "/unsafe/w:800/plain/local:///{}@webp")
    return Target(urlsplit(url).port or 80, [pid], [folder / "imgproxy.log"], load, {"probes": repeat(_get("/health"))})


def _ours(system: System, kind: Kind, picture: bytes, folder: Path, cleanup: ExitStack) -> Target:
    sources = {name: {"origin": str(folder / name), "public": True, "new_per_minute": 100_000} for name in ACCOUNTS}
    settings: dict[str, Any] = {"sources": json.dumps(sources), "link_keys": LINK_KEY.hex(), "max_renditions": 1000}
    if system is System.SERVE:
        usual_timeout = Settings.model_fields["service_timeout_seconds"].default
        server = cleanup.enter_context(one_server(folder, service_timeout_seconds=usual_timeout, **settings))
        url, pids, logs = server.url, [server.pid], [folder / "log"]
        where, environment = ["--data", "data"], {}
    else:
        stack = cleanup.enter_context(running(folder, api_keys_only=True, **settings))
        programs = [*stack.gateways, *stack.workers]
        url, pids, logs = stack.gateway_url, [each.pid for each in programs], [each.log for each in programs]
        where, environment = [], stack.environment

    def requests_of(account: str) -> Iterator[Request]:
        if kind in QUERIES:
            return _new_files(folder / account, f"/s/{account}/{{}}?{QUERIES[kind]}")
        key = run_command(folder, "keys", "add", account, *where, environment=environment)
        if kind is Kind.UPLOAD:
            return _uploads(key, picture)
        return _new_links(_uploaded(url, key, picture, LINKED_IMAGES if account == BUSY else 1))

    port = urlsplit(url).port or 80
    if system is System.NGINX:
        port = cleanup.enter_context(nginx_before(port, folder)).port
    bystanders: dict[str, Iterator[Request]] = {
        "stored": repeat(_get(f"/s/{BUSY}/0.jpg?w=800&fm=webp")),
        "probes": repeat(_get("/health/ready")),
        "second_account": requests_of(OTHER),
    }
    return Target(port, pids, logs, requests_of(BUSY), bystanders)


def _get(path: str) -> Request:
    return (f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode(),)


def _new_files(folder: Path, path: str) -> Iterator[Request]:
    original = folder / "0.jpg"
    for number in count(1):
        file = folder / f"{number}.jpg"
        if number % LINKS_OF_A_FILE:
            file.hardlink_to(original)
        else:
            original = shutil.copyfile(original, file)
        yield _get(path.format(file.name))


def _uploads(key: str, picture: bytes) -> Iterator[Request]:
    """Eight random bytes behind the picture make each file a new one."""
    boundary = os.urandom(16).hex()
    opening = f'--{boundary}\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n'.encode() + picture
    closing = f"\r\n--{boundary}--\r\n".encode()
    head = (
        f"POST {IMAGES} HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer {key}\r\n"
        f"Content-Type: multipart/form-data; boundary={boundary}\r\nContent-Length: {len(opening) + 8 + len(closing)}\r\n\r\n"
    ).encode()
    return ((head, opening, os.urandom(8) + closing) for _ in count())


def _uploaded(url: str, key: str, picture: bytes, images: int) -> list[str]:
    with httpx.Client(base_url=url, mounts=DIRECT, headers={"Authorization": f"Bearer {key}"}, timeout=60) as http:
        return [http.post(IMAGES, files={"image": picture + os.urandom(8)}).raise_for_status().json()["id"] for _ in range(images)]


def _new_links(image_ids: list[str]) -> Iterator[Request]:
    """The width decides the size, so each height names a new rendition of the same cost."""
    for height in count(800):
        for image_id in image_ids:
            path = f"/{image_id}/resize:800x{height}/format:webp"
            signature = urlsafe_b64encode(hmac.digest(LINK_KEY, path.encode(), "sha256")).rstrip(b"=").decode()
            yield _get(f"/i/{signature}{path}")

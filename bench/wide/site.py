"""A new system with a library, and the fresh inputs that cases take from it."""

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from itertools import count
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

import httpx

from bench.everyday.sites import System
from bench.running import run_command, running
from bench.server import one_server
from bench.services import own_postgres, own_redis, server_processes
from bench.spike.requests import LINK_KEY
from bench.wide.forked import cpu_seconds_of
from common.config.settings import load
from common.runtime.connections import DIRECT
from image_processor_client import Client
from image_processor_client.resources import Image
from tests.support.files.pictures import jpeg_segment, photo_jpeg, with_segments

OWNER = "bench"
CLOUDINARY_LOGIN = "123456", "secret-of-the-benchmark"
RESIZE = "resize:32"
TIMEOUT_SECONDS = 120
FOLDERS = 10
_PICTURE = photo_jpeg(64, 48)
_COMMENT = 0xFE


@dataclass
class Site:
    """A running system.

    `pids`: the programs whose CPU time counts. `environment`: what an operator's command needs.
    `http` and `client` have an admin's key. `forks_seconds`: the CPU time of all calls of `run_forked`.
    """

    folder: Path
    url: str
    api_key: str
    pids: list[int]
    environment: dict[str, str]
    http: httpx.Client
    client: Client
    library_size: int
    forks_seconds: float = 0
    _numbers: Iterator[int] = field(default_factory=count)

    @cached_property
    def library(self) -> list[Image]:
        """Images that all cases share, so none may move or delete them."""
        return self.new_images(self.library_size, "library")

    def new_name(self) -> str:
        return f"n{next(self._numbers)}"

    def new_pictures(self, number: int) -> list[bytes]:
        """Returns small JPEGs that the service hasn't seen."""
        return [with_segments(_PICTURE, jpeg_segment(_COMMENT, self.new_name().encode())) for _ in range(number)]

    def new_folder(self, pictures: int = 0) -> Path:
        """Returns a folder within the origin of the source `files`."""
        folder = Path(mkdtemp(prefix="new", dir=self.folder / "files"))
        for number, picture in enumerate(self.new_pictures(pictures)):
            (folder / f"{number}.jpg").write_bytes(picture)
        return folder

    def new_images(self, number: int, tag: str = "new", processing: str = "none") -> list[Image]:
        """Uploads pictures, whose keys begin with the tag, and waits until they are completed."""
        accepted = [
            self.client.upload(
                picture,
                processing=processing,
                key=f"{tag}/{place % FOLDERS}/{self.new_name()}.jpg",
                filename=f"red chair {place}.jpg",
                tags=[tag, f"product-{place}"],
            )
            for place, picture in enumerate(self.new_pictures(number))
        ]
        return [self.client.wait(image["id"]) for image in accepted]

    def new_rendered(self, number: int, tag: str = "new") -> list[Image]:
        """Returns images with the added rendition `small`."""
        images = self.new_images(number, tag)
        for image in images:
            self.client.add_rendition(image["id"], "small", RESIZE)
        return images

    def run(self, *arguments: str) -> str:
        return run_command(self.folder, *arguments, environment=self.environment)

    def run_forked(self, *arguments: str) -> None:
        self.forks_seconds += cpu_seconds_of(list(arguments), self.environment, self.folder / f"{self.new_name()}.log")


@contextmanager
def started(system: System, folder: Path, library_size: int) -> Iterator[Site]:
    """Raises NotRunning."""
    (folder / "files").mkdir(parents=True)
    (folder / "files/first.jpg").write_bytes(_PICTURE)  # an empty origin counts as unavailable
    settings = _settings(folder)
    with ExitStack() as cleanup:
        if system is System.SERVE:
            server = cleanup.enter_context(one_server(folder, **settings))
            url = server.url
            pids = [server.pid]
            environment = {name.upper(): str(value) for name, value in settings.items()}
        else:
            # On a server of its own, all of PostgreSQL's CPU time is the benchmark's.
            services = load(
                api_keys_only=True,
                postgres_url=cleanup.enter_context(own_postgres(folder)),
                redis_url=cleanup.enter_context(own_redis(folder)),
            )
            stack = cleanup.enter_context(running(folder, services=services, api_keys_only=True, **settings))
            url = stack.gateway_url
            servers = server_processes(services)
            pids = [stack.gateways[0].pid, stack.workers[0].pid, servers["postgres"], servers["redis"]]
            environment = stack.environment
        key = run_command(folder, "keys", "add", "wide", "--account", OWNER, "--role", "admin", environment=environment)
        headers = {"Authorization": f"Bearer {key}"}
        http = httpx.Client(base_url=url, mounts=DIRECT, headers=headers, timeout=TIMEOUT_SECONDS)
        cleanup.enter_context(http)
        client = cleanup.enter_context(Client(url, key))
        yield Site(folder, url, key, pids, environment | {"IMAGE_PROCESSOR_KEY": key}, http, client, library_size)


def _settings(folder: Path) -> dict[str, Any]:
    source = {"owner": OWNER, "public": True, "new_per_minute": 100_000}
    cloudinary_url = f"cloudinary://{':'.join(CLOUDINARY_LOGIN)}@cloud"
    sources = {
        "files": source | {"origin": str(folder / "files")},
        "library": source | {"cloudinary_url": cloudinary_url},
    }
    return {"sources": json.dumps(sources), "link_keys": LINK_KEY.hex(), "worker_processes": 1}

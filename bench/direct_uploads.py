"""The gateway's CPU time for a direct upload of a JPEG, beside an upload of the same file as a form, and its memory
for a small and a large file on each way in."""

import json
import random
import statistics
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx
from PIL import Image
from rich.console import Console
from rich.table import Table

from bench import processes
from bench.results import show, write_results
from bench.running import Running, running
from common.config.settings import load
from common.resources import IMAGES
from common.runtime.connections import DIRECT
from tests.support.direct_uploads import UPLOADS, announcement
from tests.support.pictures import photo_jpeg

MEGABYTES = (0.2, 2, 10)
# The system counts CPU time in hundredths of a second, so one turn has many uploads.
ROUNDS, REPEATS = 3, 20
# The first only warms the gateway up.
MEBIBYTES = (1, 5, 50)
WAYS = ("form", "ticket", "import", "source", "direct, to the store", "direct, to the gateway")


def run(out: Path, *, quick: bool) -> None:
    console, picture = Console(), photo_jpeg(640, 480)
    table = Table("MB", "form", "announce", "complete", "complete / form", title="The gateway's CPU ms", title_justify="left")
    rows: list[dict[str, object]] = []
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as name,
        running(Path(name), workers=0, minio_upload_endpoint=load().minio_endpoint) as system,
    ):
        _turn(system, picture, 3)
        for size in MEGABYTES:
            # The gateway doesn't look at pixels, so padding costs it as much as they would.
            content = picture.ljust(int(size * 1e6), b"\0")
            turns = [_turn(system, content, 10 if quick else REPEATS) for _ in range(1 if quick else ROUNDS)]
            costs = {request: statistics.median(turn[request] for turn in turns) for request in turns[0]}
            table.add_row(f"{size:g}", *(f"{cpu:.1f}" for cpu in costs.values()), f"{costs['complete'] / costs['form']:.2f}")
            rows += [{"megabytes": size, "request": request, "cpu_ms": cpu} for request, cpu in costs.items()]
    show(console, out, "direct", [table, _memory_table(WAYS[:1] if quick else WAYS)])
    console.print(f"Written: {write_results(out, 'direct', rows, x='megabytes', y='cpu_ms', by='request')}")


def _turn(system: Running, content: bytes, count: int) -> dict[str, float]:
    """Returns the CPU milliseconds of each kind of request."""
    costs: dict[str, float] = {}
    user, announced = system.as_user(), announcement(content)

    @contextmanager
    def measuring(request: str) -> Iterator[None]:
        before = processes.cpu_seconds(system.gateways[0].pid)
        yield
        costs[request] = 1000 * (processes.cpu_seconds(system.gateways[0].pid) - before) / count

    with httpx.Client(base_url=system.gateway_url, mounts=DIRECT, timeout=60) as http:
        with measuring("form"):
            images = [http.post(IMAGES, headers=user, files={"image": content}) for _ in range(count)]
        with measuring("announce"):
            uploads = [http.post(UPLOADS, headers=user, json=announced).raise_for_status().json() for _ in range(count)]
        for upload in uploads:
            http.request(**upload["upload"], content=content).raise_for_status()
        with measuring("complete"):
            images += [http.post(upload["links"]["complete"], headers=user) for upload in uploads]
        for image in images:
            http.delete(image.raise_for_status().headers["Location"], headers=user)
    return costs


def _memory_table(ways: tuple[str, ...]) -> Table:
    """Each way has a gateway of its own. The files are PNGs, because the gateway reads all of those for their checksums."""
    table = Table("", *(f"{size} MiB" for size in MEBIBYTES[1:]), title="The gateway's peak resident MB", title_justify="left")
    with tempfile.TemporaryDirectory(prefix="bench-") as name, tempfile.TemporaryDirectory(prefix="bench-") as origin:
        files = [_noise_png(Path(origin), size) for size in MEBIBYTES]
        settings: dict[str, Any] = {
            "max_upload_bytes": "50MB",
            "import_hosts": "127.0.0.1",
            "sources": json.dumps({"a": {"origin": origin, "public": True}}),
        }
        with _served(origin) as url:
            for way in ways:
                endpoint = load().minio_endpoint if way == "direct, to the store" else "off"
                with running(Path(name), workers=int(way == "source"), minio_upload_endpoint=endpoint, **settings) as system:
                    peaks = [_peak_bytes_after(system, way, file, url) for file in files]
                table.add_row(way, *(f"{peak / 1e6:.0f}" for peak in peaks[1:]))
    return table


def _noise_png(folder: Path, mebibytes: int) -> Path:
    side = int((0.99 * (mebibytes << 20) / 3) ** 0.5)
    file = folder / f"{mebibytes}.png"
    Image.frombytes("RGB", (side, side), random.Random(0).randbytes(3 * side * side)).save(file, compress_level=0)  # noqa: S311 - noise
    return file


class _Files(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        """Keeps requests out of the tables."""


@contextmanager
def _served(folder: str) -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Files, directory=folder)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def _peak_bytes_after(system: Running, way: str, file: Path, origin_url: str) -> int:
    user, content = system.as_user(), file.read_bytes()
    with httpx.Client(base_url=system.gateway_url, mounts=DIRECT, timeout=60) as http:

        def here(url: str) -> str:
            """The gateway doesn't know its port as PUBLIC_URL."""
            return url[url.index("/t/") :] if "/t/" in url else url

        if way == "form":
            response = http.post(IMAGES, headers=user, files={"image": content})
        elif way == "ticket":
            response = http.post(here(http.post("/api/v1/tickets", headers=user).json()["url"]), files={"image": content})
        elif way == "import":
            response = http.post(IMAGES, headers=user, json={"url": f"{origin_url}/{file.name}"})
        elif way == "source":
            response = http.get(f"/s/a/{file.name}?w=32")
        else:
            upload = http.post(UPLOADS, headers=user, json=announcement(content)).raise_for_status().json()
            http.put(here(upload["upload"]["url"]), headers=upload["upload"]["headers"], content=content).raise_for_status()
            response = http.post(upload["links"]["complete"], headers=user)
        response.raise_for_status()
    return processes.peak_rss_bytes(system.gateways[0].pid)

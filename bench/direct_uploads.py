"""The gateway's CPU time for a direct upload of a JPEG, beside an upload of the same file as a form."""

import statistics
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
from rich.console import Console
from rich.table import Table

from bench import processes
from bench.results import show, write_results
from bench.running import Running, running
from common.config.settings import load
from common.domain.resources import IMAGES
from common.runtime.loopback import DIRECT
from tests.support.direct_uploads import UPLOADS, announcement
from tests.support.pictures import photo_jpeg

MEGABYTES = (0.2, 2, 10)
# The system counts CPU time in hundredths of a second, so one turn has many uploads.
ROUNDS, REPEATS = 3, 20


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
    show(console, out, "direct", [table])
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

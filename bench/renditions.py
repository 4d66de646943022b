"""What five renditions of one picture cost: as five uploads, as one, and with libvips and sharp from one decode.

The picture has 12 megapixels, once smooth and once with the grain of a camera's sensor, which makes decoding slower. The first
table is of a real worker with its child processes. The second is of rendering alone, which is all that libvips and sharp do.
"""

import statistics
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

import httpx
import numpy as np
from PIL import Image
from rich.console import Console
from rich.table import Table

from bench import processes
from bench.engine import ROUNDS, SECONDS_PER_TURN, Task, Turns
from bench.installed import OURS, PEERS
from bench.results import show, write_results
from bench.running import Running, running
from common.resources import IMAGES
from common.runtime.connections import DIRECT
from tests.support.pictures import jpeg, photo

SIZE = 4000, 3000
GRAIN, QUALITY = 4, 92
FIVE = [f"size{number}=resize:{box}|format:webp" for number, box in enumerate(("2000", "1200", "800", "400", "200x200:fill"))]
UPLOADS = {"worker, five uploads": [[one] for one in FIVE], "worker, one upload": [FIVE]}
# The system counts CPU time in hundredths of a second, so one turn does the work several times.
REPEATS = 3

Costs = dict[str, dict[str, float]]
"""CPU milliseconds, by contender and picture. The first contender is five uploads."""


def run(out: Path, own: Sequence[Path], *, quick: bool) -> None:
    """`own`: further pictures for the worker."""
    console, rounds = Console(), 1 if quick else ROUNDS
    with tempfile.TemporaryDirectory(prefix="bench-") as name:
        pictures = {"smooth": Path(name, "smooth.jpg"), "with grain": Path(name, "grain.jpg")}
        pictures["smooth"].write_bytes(jpeg(photo(*SIZE)))
        pictures["with grain"].write_bytes(jpeg(_with_grain(photo(*SIZE)), quality=QUALITY))
        with running(Path(name), worker_processes=1) as system:
            worker = _of_worker(system, pictures | {path.name: path for path in own}, rounds)
        turns = Turns(Path(name), SECONDS_PER_TURN)
        rendering = _of_rendering(console, turns, pictures, rounds)
    tables = _table("The whole worker", worker), _table("Rendering alone", rendering)
    show(console, out, "renditions", [*tables, "Versions: " + ", ".join(turns.versions.values())])
    rows = [
        {"picture": label, "contender": contender, "cpu_ms": cpu}
        for contender, costs in (worker | rendering).items()
        for label, cpu in costs.items()
    ]
    console.print(f"Written: {write_results(out, 'renditions', rows, x='picture', y='cpu_ms', by='contender')}")


def _of_worker(system: Running, pictures: dict[str, Path], rounds: int) -> Costs:
    costs: Costs = {contender: {} for contender in UPLOADS}
    for label, path in pictures.items():
        turns = [list(_turn(system, path.read_bytes())) for _ in range(rounds)]
        for contender, measured in zip(UPLOADS, zip(*turns, strict=True), strict=True):
            costs[contender][label] = statistics.median(measured)
    return costs


def _turn(system: Running, picture: bytes) -> Iterator[float]:
    """Yields the worker's CPU milliseconds for each way to upload."""
    with httpx.Client(base_url=system.gateway_url, headers=system.as_user(), mounts=DIRECT, timeout=60) as http:
        for uploads in UPLOADS.values():
            before = processes.cpu_seconds(system.workers[0].pid)
            for renditions in uploads * REPEATS:
                image = http.post(IMAGES, files={"image": picture}, data={"rendition": renditions}).raise_for_status().json()
                status = http.get(image["links"]["status"], headers={"Prefer": "wait=30"}).json()["status"]
                if status != "completed":
                    raise RuntimeError(f"the image is {status} when it should be completed")
            yield 1000 * (processes.cpu_seconds(system.workers[0].pid) - before) / REPEATS


def _of_rendering(console: Console, turns: Turns, pictures: dict[str, Path], rounds: int) -> Costs:
    contenders = {"ours, five uploads": (OURS, "five alone"), "ours, one upload": (OURS, "five")}
    others = (peer for peer in PEERS if peer.name in ("libvips", "sharp") and peer.is_installed)
    contenders |= {f"{peer.name}, one decode": (peer, "five") for peer in others}
    pairs = [
        (peer, Task(f"{label}, {steps}", path, steps)) for label, path in pictures.items() for peer, steps in contenders.values()
    ]
    turns.take(console, pairs, rounds=rounds)
    return {
        contender: {label: turns.found[peer.name, f"{label}, {steps}"].cpu for label in pictures}
        for contender, (peer, steps) in contenders.items()
    }


def _table(title: str, costs: Costs) -> Table:
    separate = next(iter(costs.values()))
    table = Table("", *separate, title=f"{title}: CPU ms for five WebPs, and as a part of five uploads", title_justify="left")
    for contender, found in costs.items():
        table.add_row(contender, *(f"{cpu:.0f} ({cpu / separate[label]:.0%})" for label, cpu in found.items()))
    return table


def _with_grain(picture: Image.Image) -> Image.Image:
    grain = np.random.default_rng(1).normal(0, GRAIN, (picture.height, picture.width, 1))
    return Image.fromarray(np.clip(np.asarray(picture) + grain, 0, 255).astype(np.uint8))

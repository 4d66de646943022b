"""Pictures by path that no server has seen, beside thumbor: one alone, and a page of thumbnails.

One server, the full stack and thumbor read the same folder and take turns. docs/reference/performance.md has the method.
"""

import io
import json
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit
from uuid import uuid4

from PIL import Image
from rich.console import Console
from rich.progress import track
from rich.table import Column, Table

from bench import processes
from bench.links import QUALITY, thumbor_server
from bench.results import median_ratio, show, write_results
from bench.running import running
from bench.server import one_server
from bench.services import server_processes
from tests.support.pictures import jpeg, photo

PICTURES = {"12 megapixels": (4000, 3000), "1920 × 1280": (1920, 1280)}
THUMBOR = "thumbor"


@dataclass(frozen=True)
class Visit:
    """A visitor asks for `count` new pictures at once. The first `warm_turns` aren't measured."""

    name: str
    count: int
    width: int
    warm_turns: int
    turns: int


VISITS = Visit("a page of 24 thumbnails", 24, 320, 1, 7), Visit("one picture", 1, 800, 3, 21)


@dataclass(frozen=True)
class Contender:
    """`path`: that of a file with a width. `pids`: its own programs. `services`: the others that work for it."""

    url: str
    path: Callable[[str, int], str]
    pids: list[int]
    services: tuple[int, ...] = ()


@dataclass(frozen=True)
class Turn:
    ms: float
    cpu_ms: float


Turns = dict[str, list[Turn]]


def run(out: Path, *, quick: bool) -> None:
    console, found = Console(), dict[str, Turns]()
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, _started(Path(folder)) as contenders:
        originals = {name: Path(folder) / "pictures" / f"{width}.jpg" for name, (width, _) in PICTURES.items()}
        for name, original in originals.items():
            original.write_bytes(jpeg(photo(*PICTURES[name])))
        for visit, name in track([(visit, name) for visit in VISITS for name in PICTURES], "first requests", console=console):
            turns = found[f"{visit.name}, from {name}"] = {each: [] for each in contenders}
            for number in range(1) if quick else range(-visit.warm_turns, visit.turns):
                for each, contender in contenders.items():
                    turn = _take_turn(contender, originals[name], visit)
                    if number >= 0:
                        turns[each].append(turn)
    tables = _table("Time", found, lambda turn: turn.ms), _table("CPU time", found, lambda turn: turn.cpu_ms)
    show(console, out, "path-first", list(tables))
    rows = [
        {"case": case, "contender": each}
        | {"ms": statistics.median(turn.ms for turn in own), "cpu_ms": statistics.median(turn.cpu_ms for turn in own)}
        for case, turns in found.items()
        for each, own in turns.items()
    ]
    console.print(f"Written: {write_results(out, 'path-first', rows, x='case', y='ms', by='contender')}")


@contextmanager
def _started(folder: Path) -> Iterator[dict[str, Contender]]:
    (pictures := folder / "pictures").mkdir()
    sources = json.dumps({"shop": {"origin": str(pictures), "public": True, "new_per_minute": 100_000}})

    def path(name: str, width: int) -> str:
        return f"/s/shop/{name}?w={width}&q={QUALITY}"

    with (
        running(folder, sources=sources) as stack,
        one_server(folder, sources=sources) as server,
        thumbor_server(folder, pictures / "any.jpg") as thumbor,
    ):
        # Keycloak has no part in a public source.
        services = tuple(pid for name, pid in server_processes(stack.settings).items() if name != "keycloak")
        yield {
            THUMBOR: Contender(thumbor.url, lambda name, width: f"/unsafe/{width}x0/{name}", thumbor.pids),
            "one server": Contender(server.url, path, [server.pid]),
            "the full stack": Contender(stack.gateway_url, path, [stack.gateways[0].pid, stack.workers[0].pid], services),
        }


def _take_turn(contender: Contender, original: Path, visit: Visit) -> Turn:
    """The time lasts until the last byte of the last picture, and the CPU time until the work behind the responses is done."""
    files = [original.with_stem(uuid4().hex) for _ in range(visit.count)]
    for file in files:
        file.hardlink_to(original)
    used = processes.cpu_seconds(*contender.pids, *contender.services)
    with ThreadPoolExecutor(visit.count) as threads:
        began, ended, pictures = zip(
            *threads.map(lambda file: _get(contender.url, contender.path(file.name, visit.width)), files), strict=True
        )
    processes.wait_until_idle(*contender.pids)
    used = processes.cpu_seconds(*contender.pids, *contender.services) - used
    for picture in pictures:
        _check(picture, original, visit.width)
    return Turn(1000 * (max(ended) - min(began)), 1000 * used)


def _get(url: str, path: str) -> tuple[float, float, bytes]:
    """Returns when the request began and ended, and the picture. httpx would take more of the cores that the servers need."""
    began = time.perf_counter()
    with closing(HTTPConnection(urlsplit(url).netloc, timeout=60)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        body = response.read()
        ended = time.perf_counter()
    if response.status != 200:
        raise RuntimeError(f"{path} got {response.status}: {body[:300]!r}")
    return began, ended, body


def _check(picture: bytes, original: Path, width: int) -> None:
    with Image.open(original) as source, Image.open(io.BytesIO(picture)) as result:
        result.load()
        height = source.height * width / source.width
        if result.format != "JPEG" or result.width != width or abs(result.height - height) >= 1:
            raise RuntimeError(f"a {result.format} of {result.size} came for a JPEG of {width} × {height:.0f}")


def _table(title: str, found: dict[str, Turns], measure: Callable[[Turn], float]) -> Table:
    columns = (Column(each, justify="right") for each in next(iter(found.values())))
    table = Table("", *columns, title=f"{title} in ms, and as a multiple of thumbor's", title_justify="left")
    for case, turns in found.items():
        values = {each: [measure(turn) for turn in own] for each, own in turns.items()}
        ratios = {each: f" ({median_ratio(own, values[THUMBOR]):.2f} ×)" for each, own in values.items() if each != THUMBOR}
        table.add_row(case, *(f"{statistics.median(own):,.0f}{ratios.get(each, '')}" for each, own in values.items()))
    return table

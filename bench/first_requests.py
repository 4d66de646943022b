"""Pictures by path that no server has seen, beside thumbor: one alone, and a page of thumbnails.

One server, the full stack and thumbor read the same folder and take turns. bench/README.md has the method.
"""

import json
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from uuid import uuid4

from rich.console import Console
from rich.progress import track
from rich.table import Column, Table

from bench import processes
from bench.peer_servers import thumbor_server
from bench.results import median_ratio, show, write_results
from bench.running import running
from bench.server import one_server
from bench.services import server_processes
from bench.visits import BEHIND_SECONDS, Meter, ask, check, measure_idle
from tests.support.files.pictures import jpeg, photo

PICTURES = {"12 megapixels": (4000, 3000), "1920 × 1280": (1920, 1280)}
THUMBOR = "thumbor"
QUALITY = 85


@dataclass(frozen=True)
class Visit:
    """A visitor asks for `count` new pictures at once.

    The first `warm_turns` aren't measured.
    """

    name: str
    count: int
    width: int
    warm_turns: int
    turns: int


VISITS = Visit("a page of 24 thumbnails", 24, 320, 1, 7), Visit("one picture", 1, 800, 3, 21)


@dataclass(frozen=True)
class Contender:
    """A running system whose first requests are measured.

    `urls` share the requests. `path`: that of a file with a width. `pids`: its own programs. `services`: the others
    that work for it.
    """

    urls: list[str]
    path: Callable[[str, int], str]
    pids: list[int]
    services: tuple[int, ...] = ()


@dataclass(frozen=True)
class Measured:
    """The time of each turn, and the mean CPU time of a turn."""

    ms: list[float]
    cpu_ms: float


Figures = dict[str, Measured]


def run(out: Path, *, quick: bool) -> None:
    console = Console()
    found = dict[str, Figures]()
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, _started(Path(folder)) as contenders:
        originals = {name: jpeg(photo(*size)) for name, size in PICTURES.items()}
        for visit, name in track(
            [(visit, name) for visit in VISITS for name in PICTURES], "first requests", console=console
        ):
            effort = replace(visit, warm_turns=0, turns=1) if quick else visit
            found[f"{visit.name}, from {name}"] = _measure(
                contenders, Path(folder, "pictures"), originals[name], effort
            )
    show(console, out, "path-first", [_table(found)])
    rows = [
        {"case": case, "contender": each, "ms": statistics.median(own.ms), "cpu_ms": own.cpu_ms}
        for case, figures in found.items()
        for each, own in figures.items()
    ]
    console.print(f"Written: {write_results(out, 'path-first', rows, x='case', y='ms', by='contender')}")


@contextmanager
def _started(folder: Path) -> Iterator[dict[str, Contender]]:
    (pictures := folder / "pictures").mkdir()
    sources = json.dumps({"shop": {"origin": str(pictures), "public": True, "new_per_minute": 100_000}})

    def path(name: str, width: int) -> str:
        return f"/s/shop/{name}?w={width}&q={QUALITY}"

    with (
        running(folder, sources=sources, api_keys_only=True) as stack,
        one_server(folder, sources=sources) as server,
        ExitStack() as peers,
    ):
        # A thumbor process renders on one core, so it needs one for each core to have as many as this service.
        thumbors = dict(
            peers.enter_context(thumbor_server(folder / f"thumbor-{core}", pictures, QUALITY))
            for core in os.sched_getaffinity(0)
        )
        services = tuple(server_processes(stack.settings).values())
        yield {
            THUMBOR: Contender([*thumbors], lambda name, width: f"/unsafe/{width}x0/{name}", [*thumbors.values()]),
            "one server": Contender([server.url], path, [server.pid]),
            "the full stack": Contender(
                [stack.gateway_url], path, [stack.gateways[0].pid, stack.workers[0].pid], services
            ),
        }


def _measure(contenders: dict[str, Contender], pictures: Path, original: bytes, visit: Visit) -> Figures:
    """CPU time is counted over all turns, until the work behind the last response is done."""
    for contender in [*contenders.values()] * visit.warm_turns:
        _take_turn(contender, pictures, original, visit)
    meters = {name: Meter(*contender.pids, *contender.services) for name, contender in contenders.items()}
    measure_idle([*meters.values()])
    for meter in meters.values():
        meter.start()
    times: dict[str, list[float]] = {name: [] for name in contenders}
    for _ in range(visit.turns):
        for name, contender in contenders.items():
            times[name].append(_take_turn(contender, pictures, original, visit))
    time.sleep(BEHIND_SECONDS)
    return {name: Measured(times[name], meter.read().total / visit.turns) for name, meter in meters.items()}


def _take_turn(contender: Contender, pictures: Path, original: bytes, visit: Visit) -> float:
    """Returns the milliseconds until the last byte of the last picture."""
    first, *others = files = [pictures / f"{uuid4().hex}.jpg" for _ in range(visit.count)]
    first.write_bytes(original)
    for file in others:
        file.hardlink_to(first)
    ms, bodies = ask(contender.urls, [contender.path(file.name, visit.width) for file in files], visit.count)
    processes.wait_until_idle(*contender.pids)
    for body in bodies:
        check(contender.urls[0], body, original, visit.width)
    return ms


def _table(found: dict[str, Figures]) -> Table:
    ours = [each for each in next(iter(found.values())) if each != THUMBOR]
    columns = (Column(f"{each}, {what}", justify="right") for each in ours for what in ("CPU", "waiting"))
    table = Table("", *columns, title="CPU time and waiting time, divided by thumbor's", title_justify="left")
    for case, figures in found.items():
        theirs = figures[THUMBOR]
        pairs = ((figures[each].cpu_ms / theirs.cpu_ms, median_ratio(figures[each].ms, theirs.ms)) for each in ours)
        table.add_row(case, *(f"{ratio:.2f}" for pair in pairs for ratio in pair))
    return table

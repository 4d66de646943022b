"""CPU time of pictures by path on `serve`, beside imgproxy's, from a folder and from a web server.

Both get the same signed URLs, and take turns. Everything listens on loopback only. bench/README.md has the method.
"""

import hmac
import json
import os
import secrets
import statistics
import tempfile
import threading
import time
from base64 import urlsafe_b64encode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from itertools import product
from pathlib import Path
from typing import Any
from uuid import uuid4

from rich.console import Console
from rich.table import Column, Table

from bench import processes
from bench.imgproxy_cases import CASES, Case, Row, originals, with_name
from bench.installed import IMGPROXY
from bench.peer_servers import imgproxy_server
from bench.pillows import WITHOUT_KERNELS
from bench.ratio_chart import ratio_chart
from bench.results import median_ratio, show, write_results
from bench.running import stopped_by_signals
from bench.server import one_server
from bench.visits import BEHIND_SECONDS, Cpu, Meter, ask, check_alike, measure_idle

OURS = "serve"
STOCK = "serve without the kernels"
RATIO_TITLES = {OURS: "ratio", STOCK: "ratio without the kernels"}
KEY = secrets.token_bytes(32)
SALT = secrets.token_bytes(32)


class Origin(StrEnum):
    FOLDER = "folder"
    WEB = "web"

    @property
    def label(self) -> str:
        return "a folder" if self is Origin.FOLDER else "a web server"


@dataclass(frozen=True)
class Contender:
    name: str
    url: str
    prefix: str
    pid: int
    meter: Meter


@dataclass(frozen=True)
class Turn:
    """What was measured in one turn.

    `cpu` and `size_bytes` are for one picture, and `ms` is the time for all.
    """

    cpu: Cpu
    size_bytes: float
    ms: float


Files = list[Path]
Turns = dict[str, list[Turn]]


def run(out: Path, rows: list[Row], origins: list[Origin], *, turns: int, stock: bool, photos: Path | None) -> None:
    """Measures these rows beside imgproxy.

    Raises NoPhotos if `photos` has none that is large enough.
    """
    console = Console()
    found = {origin: dict[Row, Turns]() for origin in origins}
    with ThreadPoolExecutor(2) as threads:
        wanted = [*{CASES[row].original for row in rows}]
        made = dict(zip(wanted, threads.map(partial(originals, photos=photos), wanted), strict=True))
    with stopped_by_signals(), tempfile.TemporaryDirectory(prefix="bench-") as name, ExitStack() as stack:
        (pictures := Path(name, "pictures")).mkdir()
        addresses = {Origin.FOLDER: "local:///", Origin.WEB: stack.enter_context(_web_server(pictures))}
        contenders = stack.enter_context(_started(pictures, addresses[Origin.WEB], stock=stock))
        # Starts render processes, and loads the codecs.
        for case in {(case.original, case.kind, case.options): case for case in map(CASES.__getitem__, rows)}.values():
            files = _new_files(pictures, replace(case, files=2), made[case.original])
            for origin, contender in product(origins, contenders):
                _visit(contender, addresses[origin], files, replace(case, connections=2, times=1))
        measure_idle([contender.meter for contender in contenders])
        for origin, row in product(origins, rows):
            batches = [_new_files(pictures, CASES[row], made[CASES[row].original]) for _ in range(turns)]
            measured = found[origin][row] = _measure(contenders, addresses[origin], batches, CASES[row])
            console.print(f"{origin}, {row}: {_ratio(measured, OURS):.2f}")
            for file in (file for files in batches for file in files):
                file.unlink()
    _report(console, out, found, [OURS, STOCK] if stock else [OURS])


def _report(console: Console, out: Path, found: dict[Origin, dict[Row, Turns]], names: list[str]) -> None:
    findings = list[Table | str]()
    out.mkdir(parents=True, exist_ok=True)
    for origin, own in found.items():
        # Our cache hits would flatter the mean, because imgproxy does all the work again.
        new = {CASES[row].title: turns for row, turns in own.items() if row not in (Row.STORED, Row.HEIC_AGAIN)}
        ratios = {name: {title: _ratio(turns, name) for title, turns in new.items()} for name in names}
        if new:
            findings.append(_summary(origin, ratios))
            title = "CPU time as a multiple of imgproxy's."
            if STOCK in names:
                title += " Dots: without the kernels."
            chart = ratio_chart(title, ratios[OURS], ratios.get(STOCK, {}))
            (out / f"path-imgproxy-{origin}.svg").write_text(chart, encoding="utf-8")
        findings.append(_table(origin, own, names))
    show(console, out, "path-imgproxy", findings)
    results = [
        {"case": f"{row}, {origin}", "contender": name} | _medians(own) | {"ratio": _ratio(measured, name)}
        for origin in found
        for row, measured in found[origin].items()
        for name, own in measured.items()
    ]
    console.print(f"Written: {write_results(out, 'path-imgproxy', results, x='case', y='cpu_ms', by='contender')}")


def _new_files(pictures: Path, case: Case, contents: list[bytes]) -> Files:
    files = [pictures / f"{uuid4().hex}.{case.original.kind.lower()}" for _ in range(case.files)]
    for number, file in enumerate(files):
        file.write_bytes(with_name(contents[number % len(contents)], case.original, file.name))
    return files


def _measure(contenders: list[Contender], address: str, batches: list[Files], case: Case) -> Turns:
    """The work that follows the last response is shared among the turns."""
    earlier = replace(case, width=case.earlier or case.width, times=1)
    if case.earlier and not case.is_just_shown:
        for contender, files in product(contenders, batches):
            if contender.name != IMGPROXY:
                _visit(contender, address, files, earlier)
        time.sleep(BEHIND_SECONDS)
    turns: Turns = {contender.name: [] for contender in contenders}
    for contender in contenders:
        contender.meter.start()
    for files in batches:
        visits = {}
        for contender in contenders:
            if case.is_just_shown and contender.name != IMGPROXY:
                _visit(contender, address, files, earlier)
                processes.wait_until_idle(contender.pid)
                contender.meter.start()
            visits[contender.name] = _visit(contender, address, files, case)
            processes.wait_until_idle(contender.pid)
        for contender in contenders:
            ms, bodies = visits[contender.name]
            for body, theirs in set(zip(bodies, visits[IMGPROXY][1], strict=True)):
                # Each server has its own detector, so an automatic crop may lie elsewhere.
                check_alike(
                    f"{contender.name}, {case.title}",
                    body,
                    theirs,
                    case.width,
                    case.kind,
                    colours="g:sm" not in case.options,
                )
            turns[contender.name].append(
                Turn(_add(Cpu(0, 0), contender.meter.read(), len(bodies)), statistics.mean(map(len, bodies)), ms)
            )
            contender.meter.start()
    time.sleep(BEHIND_SECONDS)
    for contender in contenders:
        behind = contender.meter.read()
        count = len(batches) * case.files * case.times
        turns[contender.name] = [replace(turn, cpu=_add(turn.cpu, behind, count)) for turn in turns[contender.name]]
    return turns


def _add(cpu: Cpu, shared: Cpu, pictures: int) -> Cpu:
    """Adds one picture's part of `shared`."""
    return Cpu(cpu.main + shared.main / pictures, cpu.children + shared.children / pictures)


def _visit(contender: Contender, address: str, files: Files, case: Case) -> tuple[float, list[bytes]]:
    options = "/".join(filter(None, [f"rs:fit:{case.width}:0", case.options, f"f:{case.kind.lower()}"]))
    paths = [contender.prefix + _signed(f"/{options}/plain/{address}{file.name}") for file in files * case.times]
    return ask([contender.url], paths, case.connections)


def _signed(path: str) -> str:
    return "/" + urlsafe_b64encode(hmac.digest(KEY, SALT + path.encode(), "sha256")).decode().rstrip("=") + path


@contextmanager
def _started(pictures: Path, web: str, *, stock: bool) -> Iterator[list[Contender]]:
    folder = pictures.parent
    signing = {"IMGPROXY_KEY": KEY.hex(), "IMGPROXY_SALT": SALT.hex()}
    origins = {Origin.FOLDER: str(pictures), Origin.WEB: web}
    sources = json.dumps({name: {"origin": origin, "new_per_minute": 100_000} for name, origin in origins.items()})
    environments: dict[str, dict[str, str]] = {OURS: {}}
    if stock:
        places = [str(WITHOUT_KERNELS), os.environ.get("PYTHONPATH")]
        environments[STOCK] = {"PYTHONPATH": os.pathsep.join(filter(None, places))}
    with ExitStack() as stack:
        contenders = []
        for number, (name, environment) in enumerate(environments.items()):
            (own := folder / f"server-{number}").mkdir()
            server = stack.enter_context(one_server(own, sources=sources, **signing, **environment))
            contenders.append(Contender(name, server.url, "/imgproxy", server.pid, Meter(server.pid)))
        allowed = {"IMGPROXY_ALLOW_LOOPBACK_SOURCE_ADDRESSES": "true", "IMGPROXY_ALLOW_SECURITY_OPTIONS": "true"}
        url, pid = stack.enter_context(imgproxy_server(pictures, signing | allowed))
        yield [*contenders, Contender(IMGPROXY, url, "", pid, Meter(pid))]


class _Files(SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def copyfile(self, source: Any, outputfile: Any) -> None:
        self.connection.sendfile(source)

    def log_message(self, *_: Any) -> None:
        pass


class _WebServer(ThreadingHTTPServer):
    request_queue_size = 128


@contextmanager
def _web_server(pictures: Path) -> Iterator[str]:
    """Yields its address.

    It runs in this process, so its CPU time counts for no contender.
    """
    with _WebServer(("127.0.0.1", 0), partial(_Files, directory=str(pictures))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/"
        finally:
            server.shutdown()


def _ratio(turns: Turns, name: str) -> float:
    return median_ratio(*([turn.cpu.total for turn in turns[each]] for each in (name, IMGPROXY)))


def _medians(turns: list[Turn]) -> dict[str, float]:
    values = ((turn.cpu.total, turn.cpu.main, turn.cpu.children, turn.size_bytes, turn.ms) for turn in turns)
    names = "cpu_ms", "main_ms", "render_ms", "bytes", "turn_ms"
    return dict(zip(names, map(statistics.median, zip(*values, strict=True)), strict=True))


def _summary(origin: Origin, ratios: dict[str, dict[str, float]]) -> Table:
    headings = "geometric mean", "lowest", "highest"
    columns = (Column(each, justify="right") for each in headings)
    table = Table(
        "", *columns, title=f"CPU time of new pictures from {origin.label}, to imgproxy's", title_justify="left"
    )
    for name, own in ratios.items():
        values = [*own.values()]
        figures = statistics.geometric_mean(values), min(values), max(values)
        table.add_row(RATIO_TITLES[name], *(f"{each:.2f}" for each in figures))
    return table


def _table(origin: Origin, found: dict[Row, Turns], names: list[str]) -> Table:
    titles = ["imgproxy", "ours", *(RATIO_TITLES[name] for name in names), "ratio of bytes"]
    title = f"CPU ms for each picture, from {origin.label}"
    table = Table("", *(Column(each, justify="right") for each in titles), title=title, title_justify="left")
    for row, turns in found.items():
        theirs = _medians(turns[IMGPROXY])
        ours = _medians(turns[OURS])
        times = theirs["cpu_ms"], ours["cpu_ms"]
        ratios = [*(_ratio(turns, name) for name in names), ours["bytes"] / theirs["bytes"]]
        table.add_row(CASES[row].title, *(f"{each:.1f}" for each in times), *(f"{each:.2f}" for each in ratios))
    return table

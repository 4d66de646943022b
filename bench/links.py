"""What pictures behind links cost, compared with thumbor and imgproxy: the first request for a new size, and later ones.

All make JPEGs of quality 85 from one picture of 12 megapixels. This service has it in its object store, and the others as a file.
imgproxy keeps no results, so it makes a picture anew for each request that no cache serves.
Stored links are also compared with a bare FastAPI route that sends the same bytes on the same server (bench/empty_route.py).
They take turns, so that other load on the machine meets all. Each listens on loopback only.
"""

import shutil
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import httpx
from prometheus_client.parser import text_string_to_metric_families
from rich.console import Console
from rich.table import Table

from bench import load, processes
from bench.empty_route import PATH as BARE
from bench.empty_route import empty_route
from bench.installed import IMGPROXY, NGINX, THUMBOR
from bench.load import Plan
from bench.results import show, write_results
from bench.running import Running, running
from common.domain.link import link_path
from common.resources import IMAGES
from common.runtime.connections import DIRECT
from tests.support.pictures import jpeg, photo
from tests.support.polling import wait_until
from tests.support.stack import Process, free_port

SIZE, QUALITY = (4000, 3000), 85
# Each first request is for a width of its own, from this one on. A picture of 800 pixels has about 40 KB.
FIRST_WIDTH, WIDTH = 801, 800
CONNECTIONS = 16
# The comparison with the bare route has this many times the turns, because the machine's speed drifts.
MORE_TURNS = 3
STAGES = {
    "queue": "commit the row, send the message, claim",
    "fetch": "fetch the original and check its digest",
    "render": "render",
    "put": "store the result",
    "complete": "complete the row",
}


@dataclass(frozen=True)
class Effort:
    firsts: int
    turns: int
    seconds: float


FULL, QUICK = Effort(40, 3, 1.5), Effort(2, 1, 0.5)


@dataclass
class Server:
    """`path`: that of the picture with a width. `pids`: the processes that make and serve it. Of first requests, `first_ms` is the
    time to the first byte, and of others `again_ms` the time to the last, and `cached_ms` the same through nginx."""

    name: str
    url: str
    path: Callable[[int], str]
    pids: list[int]
    first_ms: list[float] = field(default_factory=list)
    first_cpu_ms: list[float] = field(default_factory=list)
    per_cpu_second: list[float] = field(default_factory=list)
    again_ms: list[float] = field(default_factory=list)
    cached_ms: list[float] = field(default_factory=list)


def run(out: Path, *, quick: bool) -> None:
    console, effort = Console(), QUICK if quick else FULL
    with tempfile.TemporaryDirectory(prefix="bench-") as name, ExitStack() as stack:
        folder = Path(name)
        picture = folder / "pictures" / "12mp.jpg"
        picture.parent.mkdir()
        picture.write_bytes(jpeg(photo(*SIZE)))
        system = stack.enter_context(running(folder, rate_limit="off"))
        servers = [linked(system, picture.read_bytes())]
        if THUMBOR.is_installed:
            servers.append(stack.enter_context(thumbor_server(folder, picture)))
        if shutil.which(IMGPROXY):
            servers.append(stack.enter_context(_imgproxy(picture)))
        with httpx.Client(mounts=DIRECT, timeout=60) as http:
            for server in servers:  # may load programs and make connections
                http.get(f"{server.url}{server.path(WIDTH)}").raise_for_status()
            before = _stage_seconds(http, system)
            _measure_first(http, servers, effort)
            timeline = _timeline(_stage_seconds(http, system), before, servers[0].first_ms)
        for _ in range(effort.turns):
            for server in servers:
                _measure_again(server, effort.seconds)
        shares = _shares_of_bare_route(system, servers[0], effort)
        if NGINX.is_installed:
            for server in servers:
                with _cache(folder, server) as url:
                    plan = Plan(url=url, paths=[server.path(WIDTH)], headers={}, connections=1, seconds=effort.seconds)
                    load.run(plan)
                    server.cached_ms = [load.run(plan).p50_ms for _ in range(effort.turns)]
    show(console, out, "links", [_table(servers), _shares_table(shares), timeline])
    rows = [
        {"server": server.name, "measure": name, "value": statistics.median(values)}
        for server in servers
        for name, values in vars(server).items()
        if name.endswith(("_ms", "_second")) and values
    ]
    rows += [{"server": "ours", "measure": f"to_bare_route_at_{level}", "value": share} for level, share in shares.items()]
    console.print(f"Written: {write_results(out, 'links', rows, x='measure', y='value', by='server')}")


def _measure_first(http: httpx.Client, servers: list[Server], effort: Effort) -> None:
    """One request at a time."""
    for number in range(effort.firsts):
        for server in servers:
            used, began = processes.cpu_seconds(*server.pids), time.perf_counter()
            with http.stream("GET", f"{server.url}{server.path(FIRST_WIDTH + number)}") as response:
                seconds = time.perf_counter() - began
                response.raise_for_status().read()
            server.first_ms.append(1000 * seconds)
            server.first_cpu_ms.append(1000 * (processes.cpu_seconds(*server.pids) - used))


def _stage_seconds(http: httpx.Client, system: Running) -> dict[str, float]:
    """Returns the time of each stage so far, from the worker's metrics."""
    found = dict.fromkeys(STAGES, 0.0)
    for family in text_string_to_metric_families(http.get(f"{system.workers[0].url}/metrics").text):
        for sample in family.samples:
            if sample.name in ("image_processor_queue_seconds_sum", "image_processor_process_seconds_sum"):
                found[sample.labels.get("stage", "queue")] += sample.value
    return found


def _timeline(after: dict[str, float], before: dict[str, float], first_ms: list[float]) -> Table:
    spent = {title: 1000 * (after[stage] - before[stage]) / len(first_ms) for stage, title in STAGES.items()}
    spent["the rest: HTTP, queries, reading the result back"] = statistics.mean(first_ms) - sum(spent.values())
    table = Table("", title="Where the time of our first request goes", title_justify="left")
    table.add_column("mean ms", justify="right")
    for title, milliseconds in spent.items():
        table.add_row(title, f"{milliseconds:.1f}")
    return table


def _measure_again(server: Server, seconds: float) -> None:
    plan = Plan(url=server.url, paths=[server.path(WIDTH)], headers={}, connections=1, seconds=seconds)
    load.run(replace(plan, requests=3))
    server.per_cpu_second.append(per_cpu_second(server, seconds))
    server.again_ms.append(load.run(plan).p50_ms)


def per_cpu_second(server: Server, seconds: float) -> float:
    plan = Plan(url=server.url, paths=[server.path(WIDTH)], headers={}, connections=CONNECTIONS, seconds=seconds)
    used = processes.cpu_seconds(*server.pids)
    said = load.run(plan)
    if list(said.statuses) != ["200"]:
        raise RuntimeError(f"{server.name} responded with {said.statuses}")
    return said.responses / (processes.cpu_seconds(*server.pids) - used)


def _shares_of_bare_route(system: Running, ours: Server, effort: Effort) -> dict[str, float]:
    """Returns a gateway's rate of stored links divided by the bare route's, by log level. At `info`, each request logs a line."""
    system.environment["LOG_LEVEL"] = "info"
    gateways = {"warning": system.gateways[0], "info": system.start_gateway()}
    servers = [Server(level, gateway.url, ours.path, [gateway.pid]) for level, gateway in gateways.items()]
    stored = system.folder / "stored.jpg"
    for server in servers:  # also fills the caches
        stored.write_bytes(httpx.get(f"{server.url}{server.path(WIDTH)}", trust_env=False).raise_for_status().content)
    shares: dict[str, list[float]] = {level: [] for level in gateways}
    with empty_route(system, stored) as process:
        bare = Server("the bare route", process.url, lambda _: BARE, [process.pid])
        for _ in range(effort.turns * MORE_TURNS):
            bare_rate = per_cpu_second(bare, effort.seconds)
            for server in servers:
                shares[server.name].append(per_cpu_second(server, effort.seconds) / bare_rate)
    return {level: statistics.median(values) for level, values in shares.items()}


def _shares_table(shares: dict[str, float]) -> Table:
    table = Table("", title="Stored links a second, to a bare route on the same server", title_justify="left")
    table.add_column("ratio, by CPU time", justify="right")
    for level, share in shares.items():
        table.add_row(f"LOG_LEVEL={level}", f"{share:.2f}")
    return table


def linked(system: Running, picture: bytes) -> Server:
    with httpx.Client(base_url=system.gateway_url, headers=system.as_user(), mounts=DIRECT, timeout=60) as http:
        image_id = http.post(IMAGES, files={"image": picture}).raise_for_status().json()["id"]
        status = http.get(f"{IMAGES}/{image_id}/status", headers={"Prefer": "wait=30"}).json()["status"]
    if status != "completed":
        raise RuntimeError(f"the image is {status} when it should be completed")

    def path(width: int) -> str:
        return link_path(system.settings.signing_keys[0], image_id, f"resize:{width}")

    return Server("ours", system.gateway_url, path, [system.gateways[0].pid, system.workers[0].pid])


@contextmanager
def thumbor_server(folder: Path, picture: Path) -> Iterator[Server]:
    """Keeps results in files."""
    port = free_port()
    settings = {
        "LOADER": "thumbor.loaders.file_loader",
        "FILE_LOADER_ROOT_PATH": str(picture.parent),
        "STORAGE": "thumbor.storages.no_storage",
        "RESULT_STORAGE": "thumbor.result_storages.file_storage",
        "RESULT_STORAGE_FILE_STORAGE_ROOT_PATH": str(folder / "thumbor"),
        "RESULT_STORAGE_STORES_UNSAFE": True,
        "QUALITY": QUALITY,
    }
    configuration = folder / "thumbor.conf"
    configuration.write_text("".join(f"{name} = {value!r}\n" for name, value in settings.items()), encoding="utf-8")
    arguments = ["--ip", "127.0.0.1", "--port", str(port), "--conf", str(configuration)]
    with _started(THUMBOR.name, arguments, {}, folder, THUMBOR.command, port) as pid:
        yield Server(THUMBOR.name, f"http://127.0.0.1:{port}", lambda width: f"/unsafe/{width}x0/{picture.name}", [pid])


@contextmanager
def imgproxy_server(pictures: Path, settings: dict[str, str]) -> Iterator[tuple[str, int]]:
    """Yields the address and the process id of an imgproxy that reads the folder. Like ours, it logs only warnings."""
    port = free_port()
    own = {"IMGPROXY_BIND": f"127.0.0.1:{port}", "IMGPROXY_LOCAL_FILESYSTEM_ROOT": str(pictures), "IMGPROXY_LOG_LEVEL": "warn"}
    with _started(IMGPROXY, [], settings | own, pictures.parent, [IMGPROXY], port) as pid:
        yield f"http://127.0.0.1:{port}", pid


@contextmanager
def _imgproxy(picture: Path) -> Iterator[Server]:
    with imgproxy_server(picture.parent, {"IMGPROXY_QUALITY": str(QUALITY)}) as (url, pid):
        yield Server(IMGPROXY, url, lambda width: f"/insecure/rs:fit:{width}:0/plain/local:///{picture.name}@jpg", [pid])


@contextmanager
def _cache(folder: Path, server: Server) -> Iterator[str]:
    """nginx in front of a server, with a cache on disk. Yields its address."""
    port = free_port()
    configuration = folder / f"nginx-{server.name}.conf"
    configuration.write_text(
        f"""daemon off; master_process off; pid {folder}/nginx.pid; error_log stderr;
        events {{}}
        http {{
            access_log off; keepalive_requests 1000000;
            proxy_cache_path {folder}/cache-{server.name} keys_zone=pictures:1m;
            proxy_temp_path {folder}/nginx-temporary;
            client_body_temp_path {folder}/nginx-temporary;
            fastcgi_temp_path {folder}/nginx-temporary;
            uwsgi_temp_path {folder}/nginx-temporary;
            scgi_temp_path {folder}/nginx-temporary;
            server {{
                listen 127.0.0.1:{port};
                location / {{ proxy_pass {server.url}; proxy_cache pictures; proxy_cache_valid 200 1h; }}
            }}
        }}""",
        encoding="utf-8",
    )
    with _started(NGINX.name, ["-c", str(configuration)], {}, folder, NGINX.command, port):
        yield f"http://127.0.0.1:{port}"


@contextmanager
def _started(
    name: str, arguments: list[str], environment: dict[str, str], folder: Path, program: list[str], port: int
) -> Iterator[int]:
    """Yields the process id of a program that listens on the port."""
    process = Process(arguments, environment, folder / f"{name}.log", program)

    def listens() -> bool:
        if not process.is_running():
            raise RuntimeError(f"{name} ended while it started:\n{process.log.read_text()[-2000:]}")
        return processes.listening(port) is not None

    try:
        wait_until(listens, f"{name}; its log: {process.log}", 60)
        yield process.pid
    finally:
        with suppress(Exception):
            process.stop()
        process.kill()


def _table(servers: list[Server]) -> Table:
    table = Table(title="A JPEG of 800 pixels from one of 12 megapixels", title_justify="left")
    measures = {
        "first request: p50 ms": ("first_ms", 0),
        "first request: CPU ms": ("first_cpu_ms", 0),
        "again: requests a CPU second": ("per_cpu_second", 0),
        "again: p50 ms": ("again_ms", 1),
        "again, from nginx's cache: p50 ms": ("cached_ms", 1),
    }
    for column in ("", *(server.name for server in servers)):
        table.add_column(column, justify="right" if column else "left")
    for title, (name, digits) in measures.items():
        found = [getattr(server, name) for server in servers]
        table.add_row(title, *(f"{statistics.median(values):.{digits}f}" if values else "" for values in found))
    return table

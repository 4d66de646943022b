"""What an honest client sees beside floods and beside another account's bursts, with and without nginx. Linux alone.

docs/operations/limits.md has the method. All load goes to programs that this starts on loopback, and ends by itself.
"""

import itertools
import multiprocessing
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from urllib.parse import urlsplit

import httpx
from rich.console import Console
from rich.table import Table

from bench import crowds, processes
from bench.crowds import Crowd
from bench.results import show, write_results
from bench.running import Running, running
from common.runtime.http_server import allow_open_files
from tests.support.nginx import nginx_before
from tests.support.pictures import photo_jpeg
from tests.support.stack import Process

# Of the gateway's container and of nginx's, in docker-compose.prod.yml.
MEMORY_LIMIT_BYTES = 1 << 30
TIMEOUT_SECONDS = 10
# The service has recovered when three requests in a row succeed within this time each.
RECOVERED_SECONDS = 0.25
LONGEST_SECONDS = 60
UPLOAD = "/api/v1/images"
PART = b'--x\r\nContent-Disposition: form-data; name="image"; filename="cat.jpg"\r\n\r\n'


@dataclass(frozen=True, kw_only=True)
class Row:
    """`requests`, `errors` and the milliseconds are the honest client's; `statuses` and `seconds` the crowd's.

    `peak_mib`: of the gateway, and of nginx if it ran. `recovery_seconds` is None if the service didn't recover."""

    case: str
    proxy: str
    requests: int
    errors: int
    p99_ms: float
    longest_ms: float
    peak_mib: list[int]
    recovery_seconds: float | None
    statuses: dict[int, int]
    seconds: float


class Honest:
    """The account `other`. It uploads, reads a status and downloads in rotation, each time on a new connection."""

    def __init__(self, http: httpx.Client, *, only_uploads: bool) -> None:
        self._http, self._files = http, {"image": ("cat.jpg", photo_jpeg(640, 480))}
        links = http.post(UPLOAD, files=self._files).raise_for_status().json()["links"]
        self._paths = itertools.cycle([UPLOAD] if only_uploads else [UPLOAD, links["status"], links["original"]])

    def ask(self) -> tuple[bool, float]:
        """Returns whether the next request succeeded, and its seconds."""
        time.sleep(0.02)
        path, began = next(self._paths), time.monotonic()
        try:
            is_good = (self._http.post(path, files=self._files) if path == UPLOAD else self._http.get(path)).is_success
        except httpx.TransportError:
            is_good = False
        return is_good, time.monotonic() - began

    def recovery_seconds(self) -> float | None:
        began = time.monotonic()
        while (waited := time.monotonic() - began) < LONGEST_SECONDS:
            if all(is_good and seconds < RECOVERED_SECONDS for is_good, seconds in (self.ask() for _ in range(3))):
                return waited
        return None


def run(out: Path, *, quick: bool) -> None:
    console, share, seconds = Console(), 20 if quick else 1, 3 if quick else 16
    allow_open_files()
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as folder,
        running(Path(folder), gateways=0, log_level="info") as system,
        ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool,
    ):
        system.environment["PYTHONMALLOC"] = "malloc"  # as in the container
        with _front(system, "none") as (port, programs), _client(port, system.as_user()) as http:
            large = http.post(UPLOAD, files={"image": ("a.jpg", photo_jpeg(64, 48) + bytes(9_000_000))}).json()["links"]["original"]
            pool.submit(crowds.run, Crowd("once", [], 1), port).result()
            bursts = [
                _measure(system, pool, case, crowd, port, programs, only_uploads=True)
                for case, crowd in _bursts(system, http, share)
            ]
        floods = []
        for case, crowd in _floods(system, large, share, seconds):
            for proxy in ("nginx", "none"):
                console.print(f"{case}, proxy: {proxy}")
                with _front(system, proxy) as (port, programs):
                    floods.append(_measure(system, pool, case, crowd, port, programs, only_uploads=False))
    show(console, out, "floods", [_flood_table(floods), _burst_table(bursts)])
    console.print(f"Written: {write_results(out, 'floods', [*map(asdict, floods + bursts)], x='case', y='p99_ms', by='proxy')}")


def _client(port: int, token: dict[str, str]) -> httpx.Client:
    headers = token | {"Connection": "close"}
    return httpx.Client(base_url=f"http://127.0.0.1:{port}", headers=headers, timeout=TIMEOUT_SECONDS, trust_env=False)


@contextmanager
def _front(system: Running, proxy: str) -> Iterator[tuple[int, list[Process]]]:
    """Yields the port for clients, and its programs. They are new, so no earlier flood counts towards their memory."""
    with ExitStack() as started:
        gateway = system.start_gateway()
        started.callback(gateway.stop)
        port = int(gateway.url.rpartition(":")[2])
        if proxy == "nginx":
            nginx = started.enter_context(nginx_before(port, system.folder))
            yield nginx.port, [gateway, nginx.process]
        else:
            yield port, [gateway]


def _head(path: str, token: dict[str, str], body_bytes: int = 0) -> bytes:
    form = f"Content-Type: multipart/form-data; boundary=x\r\nContent-Length: {body_bytes}\r\n" if body_bytes else ""
    headers = "".join(f"{name}: {value}\r\n" for name, value in token.items())
    return f"{'POST' if body_bytes else 'GET'} {path} HTTP/1.1\r\nHost: localhost\r\n{headers}{form}\r\n".encode()


def _stalled(system: Running) -> bytes:
    return _head(UPLOAD, system.as_user(), 9_000_000) + PART + bytes(1_000_000)


def _floods(system: Running, large: str, share: int, seconds: float) -> Iterator[tuple[str, Crowd]]:
    yield f"{5000 // share:,} idle connections", Crowd("idle", [b""] * (5000 // share), seconds)
    yield f"{500 // share} slow senders", Crowd("slow", [_stalled(system)] * (500 // share), seconds)
    yield f"{500 // share} readers that never read", Crowd("deaf", [_head(large, system.as_user())] * (500 // share), seconds)
    # Only the signature is wrong, which takes longest to find out.
    token, count = system.as_user()["Authorization"], int(2000 // share * crowds.REPEAT_SECONDS)
    wrong = [_head(UPLOAD, {"Authorization": f"{token[:-20]}{number:010}{token[-10:]}"}) for number in range(count)]
    yield f"{2000 // share:,} wrong tokens a second", Crowd("again", wrong, seconds)


def _bursts(system: Running, http: httpx.Client, share: int) -> Iterator[tuple[str, Crowd]]:
    photo, links, count = photo_jpeg(2000, 1500), [], 300 // share
    for _ in range(60 // share):
        image = http.post(UPLOAD, files={"image": ("cat.jpg", photo)}, data={"processing": "resize:16"}).json()["links"]["self"]
        http.get(image, headers={"Prefer": "wait=5"}).raise_for_status()
        links.append(_head(urlsplit(http.post(f"{image}/links", json={"processing": "resize:1280"}).json()["url"]).path, {}))
    yield f"{len(links)} new links of 1280 px", Crowd("once", links, LONGEST_SECONDS)
    yield f"{count} searches", Crowd("once", [_head(f"{UPLOAD}?name=cat", system.as_user())] * count, LONGEST_SECONDS)
    form = PART + photo + b"\r\n--x--\r\n"
    yield (
        f"{count} uploads of {len(photo) // 1000} KB",
        Crowd("once", [_head(UPLOAD, system.as_user(), len(form)) + form] * count, LONGEST_SECONDS),
    )
    yield f"{count} stalled uploads", Crowd("slow", [_stalled(system)] * count, 3 * crowds.RAMP_SECONDS)


def _measure(
    system: Running, pool: Executor, case: str, crowd: Crowd, port: int, programs: list[Process], *, only_uploads: bool
) -> Row:
    with _client(port, system.as_user("other")) as http:
        honest, peaks, measured_at = Honest(http, only_uploads=only_uploads), [0] * len(programs), 0.0
        flood = pool.submit(crowds.run, crowd, port)
        responses = [honest.ask()]
        while not flood.done():
            if time.monotonic() - measured_at > 1:
                peaks = [max(peak, _limited_bytes(program)) for peak, program in zip(peaks, programs, strict=True)]
                measured_at = time.monotonic()
            responses.append(honest.ask())
        recovery_seconds = honest.recovery_seconds()
    statuses, seconds = flood.result()
    if crowd.manner == "once":
        statuses += Counter({0: len(crowd.requests) - statuses.total()})
    times = sorted(1000 * took for _, took in responses)
    return Row(
        case=case,
        proxy="nginx" if len(programs) > 1 else "none",
        requests=len(responses),
        errors=sum(not is_good for is_good, _ in responses),
        p99_ms=times[len(times) * 99 // 100],
        longest_ms=times[-1],
        peak_mib=[peak >> 20 for peak in peaks],
        recovery_seconds=recovery_seconds,
        statuses=dict(statuses),
        seconds=seconds,
    )


def _limited_bytes(program: Process) -> int:
    """Returns the program's memory. Ends the program if that is more than its container allows."""
    size = processes.rss_bytes(program.pid) + processes.socket_bytes(program.pid)
    if size > MEMORY_LIMIT_BYTES:
        program.stop()
    return size


def _responses(row: Row) -> str:
    counts = ", ".join(f"{count:,} × {status or 'no answer'}" for status, count in sorted(row.statuses.items()))
    return f"{counts} in {row.seconds:.1f} s" if counts else ""


def _flood_table(rows: list[Row]) -> Table:
    table = Table(
        "flood", "proxy", "honest errors", "honest p99, ms", "peak MiB (+ nginx)", "recovery, s", "the flood got", title="Floods"
    )
    for row in rows:
        recovery = "never" if row.recovery_seconds is None else f"{row.recovery_seconds:.1f}"
        memory = " + ".join(map(str, row.peak_mib))
        table.add_row(
            row.case, row.proxy, f"{row.errors} of {row.requests}", f"{row.p99_ms:,.0f}", memory, recovery, _responses(row)
        )
    return table


def _burst_table(rows: list[Row]) -> Table:
    table = Table("one account, at once", "it got", "other account's errors", "its slowest upload, ms", title="Bursts, no proxy")
    for row in rows:
        table.add_row(row.case, _responses(row), f"{row.errors} of {row.requests}", f"{row.longest_ms:,.0f}")
    return table

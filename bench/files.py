"""A source's other files: throughput beside nginx, and what stalled downloads cost.

One `serve` and one nginx with `sendfile` take turns to send a large file over loopback. Then many clients ask the
server for that file and read none of it, while it makes new sizes of a photo.
"""

import json
import os
import socket
import statistics
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path

from rich.console import Console
from rich.table import Column, Table

from bench import processes
from bench.results import median_ratio, show, write_results
from bench.running import stopped_by_signals
from tests.support.deployment.nginx import NGINX
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.stack import OneServer, Process
from tests.support.servers.sockets import free_port

STALLED = 200
_FILM = "/s/media/film.mp4"


def run(out: Path, *, quick: bool) -> None:
    megabytes, turns = (20, 1) if quick else (500, 7)
    with stopped_by_signals(), tempfile.TemporaryDirectory() as name, ExitStack() as cleanup:
        media = Path(name, "s/media")
        media.mkdir(parents=True)
        (media / "film.mp4").write_bytes(os.urandom(1_000_000) * megabytes)
        (media / "cat.jpg").write_bytes(photo_jpeg(1200, 800))
        source = {"origin": str(media), "public": True, "files": ["mp4"], "new_per_minute": 100_000}
        server = cleanup.enter_context(closing(OneServer(Path(name), {"SOURCES": json.dumps({"media": source})})))
        server.start()
        nginx_port = _start_nginx(Path(name), cleanup)
        speeds = [[_megabytes_a_second(port) for port in (server.port, nginx_port)] for _ in range(turns)]
        ours = [each[0] for each in speeds]
        theirs = [each[1] for each in speeds]
        pid = server.processes()[0].pid
        widths = iter(range(300, 1000))

        def state() -> tuple[float, float]:
            times = [
                server.http.get(f"/s/media/cat.jpg?w={next(widths)}").raise_for_status().elapsed
                for _ in range(5 * turns)
            ]
            return statistics.median(each.total_seconds() for each in times) * 1000, processes.rss_bytes(pid) / 1e6

        state()  # starts the render process
        before = state()
        for _ in range(STALLED):
            cleanup.enter_context(_asking(server.port))
        processes.wait_until_idle(pid)
        during = state()
    table = Table("", *(Column(each, justify="right") for each in ("ours", "compared with", "ratio")))
    rows = []
    for label, figure, base, ratio in (
        (
            "MB a second of one download, beside nginx",
            statistics.median(ours),
            statistics.median(theirs),
            median_ratio(ours, theirs),
        ),
        (
            f"ms for a new picture, with {STALLED} stalled downloads and without",
            during[0],
            before[0],
            during[0] / before[0],
        ),
        ("MB of memory, with them and without", during[1], before[1], during[1] / before[1]),
    ):
        table.add_row(label, f"{figure:.0f}", f"{base:.0f}", f"{ratio:.2f}")
        rows.append({"what": label, "ours": figure, "compared_with": base, "ratio": ratio, "system": "serve"})
    show(console := Console(), out, "files", [table])
    console.print(f"Written: {write_results(out, 'files', rows, x='what', y='ratio', by='system')}")


def _start_nginx(root: Path, cleanup: ExitStack) -> int:
    port = free_port()
    temporary = "".join(f"{each}_temp_path t;" for each in ("client_body", "proxy", "fastcgi", "scgi", "uwsgi"))
    (root / "nginx.conf").write_text(
        "daemon off; master_process off; pid nginx.pid; events {}"
        f"http {{ access_log off; sendfile on; {temporary} server {{ listen 127.0.0.1:{port}; root {root}; }} }}"
    )
    cleanup.callback(
        Process(["-e", "stderr", "-p", f"{root}/", "-c", "nginx.conf"], {}, root / "nginx.log", [str(NGINX)]).stop
    )
    wait_until((root / "nginx.pid").exists, "nginx to listen")
    return port


def _asking(port: int) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", port), timeout=60)
    connection.sendall(f"GET {_FILM} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
    if (status := connection.recv(12)) != b"HTTP/1.1 200":
        raise RuntimeError(f"the download began with {status!r}")
    return connection


def _megabytes_a_second(port: int) -> float:
    buffer = bytearray(1 << 20)
    count = 0
    began = time.perf_counter()
    with _asking(port) as connection:
        while received := connection.recv_into(buffer):
            count += received
    return count / 1e6 / (time.perf_counter() - began)

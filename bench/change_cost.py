"""The CPU time of changing an image, as a ratio to its upload, in all processes and services.

Each round uploads some pictures, and then does one thing after another to all of them. So a machine that gets busier
affects all rows alike. The client's CPU time isn't counted.
"""

import tempfile
from collections import Counter, defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
from rich.console import Console
from rich.table import Column, Table

from bench.everyday.sites import System
from bench.results import show, write_rows
from bench.running import THIS_CHECKOUT, stopped_by_signals
from bench.upload_cost import Side, cpu_seconds, serve_side, stack_side
from common.resources import IMAGES
from tests.support.files.pictures import jpeg, photo

ROUNDS = 4
IMAGES_PER_ROUND = 40
UPLOAD = "upload"
# Each takes a client and an image's path. They run in this order.
CHANGES: dict[str, Callable[[httpx.Client, str], httpx.Response]] = {
    "tag": lambda http, path: http.patch(path, json={"tags": ["sale"]}),
    "give a key": lambda http, path: http.patch(path, json={"key": _new_key()}),
    "move": lambda http, path: http.patch(path, json={"key": _new_key()}),
    "trash": lambda http, path: http.patch(path, json={"trashed": True}),
    "restore": lambda http, path: http.patch(path, json={"trashed": False}),
    "delete": lambda http, path: http.delete(path),
}


def run(out: Path, systems: list[System], rounds: int) -> None:
    """Raises NotRunning."""
    console = Console(width=140)
    rows = []
    with stopped_by_signals(), tempfile.TemporaryDirectory(prefix="bench-") as folder:
        for system in systems:
            started = serve_side if system is System.SERVE else stack_side
            with started(THIS_CHECKOUT, Path(folder, system)) as side:
                rows += [{"system": system} | row for row in _measure(side, rounds)]
    show(console, out, "changes", [_table(rows)])
    console.print(f"Written: {write_rows(out, 'changes', rows)}")


def _measure(side: Side, rounds: int) -> list[dict[str, Any]]:
    _round(side)  # prepares the statements
    seconds: dict[str, Counter[str]] = defaultdict(Counter)
    for _ in range(rounds):
        for action, used in _round(side).items():
            seconds[action].update(used)

    images = rounds * IMAGES_PER_ROUND
    return [
        {
            "action": action,
            "ratio": used.total() / seconds[UPLOAD].total(),
            "cpu_ms": {name: 1000 * each / images for name, each in used.items()},
        }
        for action, used in seconds.items()
    ]


def _round(side: Side) -> dict[str, dict[str, float]]:
    """Returns the CPU seconds of each action, by process."""
    picture = jpeg(photo(64, 48))
    before = cpu_seconds(side)
    paths = [_upload(side.http, picture) for _ in range(IMAGES_PER_ROUND)]
    side.http.get(paths[-1], headers={"Prefer": "wait=30"}).raise_for_status()
    used = {UPLOAD: _used_since(before, side)}

    for action, change in CHANGES.items():
        before = cpu_seconds(side)
        for path in paths:
            change(side.http, path).raise_for_status()
        used[action] = _used_since(before, side)
    return used


def _upload(http: httpx.Client, picture: bytes) -> str:
    """Uploads a picture without a key, which is the cheapest kind, and returns its path."""
    response = http.post(IMAGES, data={"processing": "resize:32"}, files={"image": picture})
    return f"{IMAGES}/{response.raise_for_status().json()['id']}"


def _new_key() -> str:
    return f"shop/{uuid4().hex}.jpg"


def _used_since(before: dict[str, float], side: Side) -> dict[str, float]:
    return {name: used - before[name] for name, used in cpu_seconds(side).items()}


def _table(rows: list[dict[str, Any]]) -> Table:
    figures = (Column(title, justify="right") for title in ("CPU ms", "to an upload"))
    title = "What one request about a tiny picture costs, in all processes and services"
    table = Table("system", "action", *figures, "each process", title=title, title_justify="left")
    for row in rows:
        used = row["cpu_ms"]
        by_process = ", ".join(f"{name} {each:.1f}" for name, each in used.items())
        table.add_row(row["system"], row["action"], f"{sum(used.values()):.1f}", f"{row['ratio']:.2f}", by_process)
    return table

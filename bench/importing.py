"""Time and memory of `image-processor import` for few and for many files.

The real command sends a folder to a new embedded service. The files are tiny, so what counts is the work for each file.
"""

import csv
import io
import time
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from PIL import Image
from rich.console import Console
from rich.table import Table

from bench.processes import cpu_seconds, rss_bytes
from bench.results import show, write_results
from tests.support.stack import Process, Stack

SAMPLE_SECONDS = 0.25


def run(out: Path, *, quick: bool) -> None:
    few, many = rows = [_measure(count) for count in ((20, 200) if quick else (2_000, 20_000))]
    method = "PNGs of 8 × 8 pixels in one folder, to a new embedded service. CPU and memory are the command's, with its start."
    table = Table(*few, caption=method)
    for row in rows:
        table.add_row(*(f"{round(value, 1):,}" for value in row.values()))
    table.add_row(*(f"× {many[name] / few[name]:.2f}" for name in few))
    console = Console()
    show(console, out, "import", [table])
    console.print(write_results(out, "import", [{**row, "source": "folder"} for row in rows], x="files", y="seconds", by="source"))


def _measure(count: int) -> dict[str, float]:
    picture = io.BytesIO()
    Image.new("RGB", (8, 8)).save(picture, "PNG")
    with TemporaryDirectory() as name, closing(Stack(Path(name), {}, None)) as stack:
        (stack.folder / "in").mkdir()
        for number in range(count):
            (stack.folder / f"in/{number}.png").write_bytes(picture.getvalue())
        stack.environment["LOG_LEVEL"] = "error"
        stack.start()
        started, cpu, peak = time.monotonic(), 0.0, 0
        command = Process(["import", "in", "--url", stack.url], {}, stack.folder / "import.log")
        try:
            while command.is_running():
                cpu, peak = max(cpu, cpu_seconds(command.pid)), max(peak, rss_bytes(command.pid))
                time.sleep(SAMPLE_SECONDS)
        finally:
            command.kill()
        seconds = time.monotonic() - started
        stack.stop()
        if command.wait() or _images(stack.folder / "imported.csv") != count:
            raise RuntimeError(f"Not every file was imported: {command.log.read_text()[-2000:]}")
    return {"files": count, "seconds": seconds, "CPU seconds": cpu, "peak MB": peak / 1e6}


def _images(report: Path) -> int:
    with report.open(encoding="utf-8", newline="") as file:
        return len({row["id"] for row in csv.DictReader(file)})

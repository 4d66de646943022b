"""The CPU time of one picture on one thread, beside libvips.

The two take turns after every picture, because a shared machine's speed changes from second to second by more than they
differ.
"""

import io
import json
import os
import statistics
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.progress import track
from rich.table import Column, Table

from bench.installed import LIBVIPS, OURS, Peer
from bench.results import show, write_results
from tests.support.files.pictures import jpeg, photo, png

TURNS = 11
# bench/peers/vips.py has an equivalent of each.
STEPS = [
    *("resize:320", "resize:800", "resize:1600", "resize:800|grayscale"),
    *("resize:400x400:fill", "resize:800|blur:2", "resize:800|sharpen:1"),
]
# Other formats than JPEG differ only in their decoding, so they get one processing.
USUAL = "resize:800"


def run(out: Path, *, quick: bool) -> None:
    console = Console(width=140)
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        jpegs = make_jpegs(Path(folder), quick=quick)
        others = _make_others(Path(folder), quick=quick)
        cases = [*((steps, picture) for picture in jpegs for steps in STEPS), *((USUAL, picture) for picture in others)]
        turns = 1 if quick else TURNS
        found = [
            compared([LIBVIPS, OURS], picture, steps, turns)
            for steps, picture in track(cases, "steps", console=console)
        ]
    show(console, out, "steps", [comparison_table(found, "libvips", "ours")])
    rows = [row for case in found for row in case]
    console.print(f"Written: {write_results(out, 'steps', rows, x='case', y='cpu_ms', by='contender')}")


def make_jpegs(folder: Path, *, quick: bool) -> list[Path]:
    """Writes seeded, photo-like pictures.

    Their names label the table's rows.
    """
    sizes = {"640 × 480": (640, 480)} if quick else {"1920 × 1280": (1920, 1280), "12 MP": (4000, 3000)}
    return [_written(folder / f"JPEG of {name}.jpg", jpeg(photo(*size))) for name, size in sizes.items()]


def _make_others(folder: Path, *, quick: bool) -> list[Path]:
    middle = photo(1920, 1280)
    middle.save(webp := io.BytesIO(), "WEBP", quality=85)
    contents = {"WebP of 1920 × 1280.webp": webp.getvalue(), "PNG of 1920 × 1280.png": png(middle)}
    if not quick:
        contents["progressive JPEG of 12 MP.jpg"] = jpeg(photo(4000, 3000), progressive=True)
        contents["JPEG of 24 MP.jpg"] = jpeg(photo(6000, 4000))
    return [_written(folder / name, content) for name, content in contents.items()]


def _written(path: Path, content: bytes) -> Path:
    path.write_bytes(content)
    return path


def comparison_table(found: list[list[dict[str, Any]]], base: str, other: str) -> Table:
    """Returns a table of two peers' CPU times.

    `found`: what `compared` returned for each case. `base`, `other`: their names.
    """
    columns = (Column(title, justify="right") for title in (base, other, f"{other} ÷ {base}"))
    table = Table("original", "processing", *columns, title="CPU ms for one picture", title_justify="left")
    for first, second in found:
        figures = f"{first['cpu_ms']:.1f}", f"{second['cpu_ms']:.1f}", f"{second['ratio']:.2f}"
        table.add_row(first["picture"], f"`{first['steps']}`", *figures)
    return table


def compared(peers: list[Peer], picture: Path, steps: str, turns: int) -> list[dict[str, Any]]:
    """Returns a row for each peer.

    Its `ratio` to the first peer is the median of the turns' ratios.
    """
    with ExitStack() as running:
        processes = [running.enter_context(_started(peer, picture, steps, turns)) for peer in peers]
        # The first turn only warms up, and the last one gets the times.
        responses = [_take_turn(process) for process in processes * (turns + 2)]
    said = [json.loads(response) for response in responses[-len(peers) :]]
    return [
        {
            "steps": steps,
            "picture": picture.stem,
            "case": f"{picture.stem}, {steps}",
            "contender": peer.name,
            "version": one["version"],
            "cpu_ms": statistics.median(one["cpu_ms"]),
            "peak_mib": one["peak_mib"],
            "ratio": statistics.median(own / base for own, base in zip(one["cpu_ms"], said[0]["cpu_ms"], strict=True)),
        }
        for peer, one in zip(peers, said, strict=True)
    ]


def _started(peer: Peer, picture: Path, steps: str, turns: int) -> subprocess.Popen[str]:
    command = [*peer.command, str(picture), str(picture.with_name(f"{peer.name}.jpg")), str(turns), steps]
    return subprocess.Popen(
        command, env=os.environ | peer.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )


def _take_turn(process: subprocess.Popen[str]) -> str:
    print(file=process.stdin, flush=True)
    if not process.stdout or not (response := process.stdout.readline()):
        raise RuntimeError(f"{process.args!r} failed")
    return str(response)

"""The CPU time of one picture on stock Pillow, beside pillow-simd. The two take turns after every picture."""

import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from rich.console import Console
from rich.table import Column, Table

from bench.installed import OURS, ROOT
from bench.results import show, write_results
from bench.steps import STEPS, TURNS, compared, make_jpegs


def install_stock(folder: Path) -> Path:
    """Installs stock Pillow within the folder, and returns the entry for PYTHONPATH."""
    install = [sys.executable, "-m", "uv", "pip", "install", "--quiet", "--no-deps", "--require-hashes"]
    subprocess.run([*install, "--target", folder / "stock", "-r", ROOT / "requirements/pillow.txt"], check=True)
    return folder / "stock"


def run(out: Path, *, quick: bool) -> None:
    console = Console(width=140)
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        stock = install_stock(Path(folder))
        peers = [replace(OURS, name="pillow-simd"), replace(OURS, name="stock", environment={"PYTHONPATH": f"{stock}:{ROOT}"})]
        pictures = make_jpegs(Path(folder), quick=quick)
        found = [compared(peers, picture, steps, 1 if quick else TURNS) for picture in pictures for steps in STEPS]
    # Only ratios, because `steps` shows pillow-simd's times.
    columns = (Column(simd["picture"], justify="right") for simd, _ in found[:: len(STEPS)])
    table = Table("processing", *columns, title="Stock Pillow's CPU time, divided by pillow-simd's", title_justify="left")
    for number, steps in enumerate(STEPS):
        table.add_row(f"`{steps}`", *(f"{other['ratio']:.2f}" for _, other in found[number :: len(STEPS)]))
    show(console, out, "pillows", [table])
    rows = [row for case in found for row in case]
    console.print(f"Written: {write_results(out, 'pillows', rows, x='case', y='cpu_ms', by='contender')}")

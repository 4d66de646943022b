"""The CPU time of one picture without pillow-simd's kernels, and with them.

The two take turns after every picture.
"""

import tempfile
from dataclasses import replace
from pathlib import Path

from rich.console import Console
from rich.table import Column, Table

from bench.installed import OURS, ROOT
from bench.results import show, write_results
from bench.steps import STEPS, TURNS, compared, make_jpegs

# On the PYTHONPATH, this folder hides the kernels.
WITHOUT_KERNELS = ROOT / "scripts/lib/without_kernels"


def run(out: Path, *, quick: bool) -> None:
    console = Console(width=140)
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        stock = replace(OURS, name="stock", environment={"PYTHONPATH": f"{WITHOUT_KERNELS}:{ROOT}"})
        peers = [replace(OURS, name="pillow-simd"), stock]
        pictures = make_jpegs(Path(folder), quick=quick)
        found = [compared(peers, picture, steps, 1 if quick else TURNS) for picture in pictures for steps in STEPS]
    # Only ratios, because `steps` shows pillow-simd's times.
    columns = (Column(simd["picture"], justify="right") for simd, _ in found[:: len(STEPS)])
    table = Table(
        "processing", *columns, title="CPU time without the kernels, divided by that with them", title_justify="left"
    )
    for number, steps in enumerate(STEPS):
        table.add_row(f"`{steps}`", *(f"{other['ratio']:.2f}" for _, other in found[number :: len(STEPS)]))
    show(console, out, "pillows", [table])
    rows = [row for case in found for row in case]
    console.print(f"Written: {write_results(out, 'pillows', rows, x='case', y='cpu_ms', by='contender')}")

"""Bytes against CPU time, a panel for each set of pictures and format: JSON PLOT."""

import json
import sys
from pathlib import Path

from matplotlib import pyplot

rows = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["rows"]
cases = list(dict.fromkeys(row["case"] for row in rows))
lines = -(-len(cases) // 4)
figure = pyplot.figure(figsize=(11, 0.8 + 2.2 * lines), layout="constrained")
for number, case in enumerate(cases, 1):
    axes = figure.add_subplot(lines, 4, number, title=case)
    axes.axhline(1, color="lightgray", zorder=0)
    points = [row for row in rows if row["case"] == case]
    for row, marker in zip(points, "soD", strict=True):
        axes.scatter(row["cpu_ms"], row["of_libvips"], marker=marker, label=row["encoder"] if number == 1 else None)
    axes.margins(0.15)
    axes.set_xlim(left=0)
figure.supxlabel("CPU ms")
figure.supylabel("bytes ÷ libvips's")
figure.legend(loc="outside upper center", ncols=3)
figure.savefig(sys.argv[2], dpi=90)

"""Goodput against load, with a panel for each kind of request.

Takes the arguments of plot.py.
"""

import json
import sys
from pathlib import Path

from matplotlib import pyplot

TITLES = {"path": "New pictures by path", "thumbnail": "New thumbnails", "upload": "Uploads", "link": "New links"}
LINES = {
    "serve": ("one server", "o-C0"),
    "stack": ("full stack", "s-C2"),
    "nginx": ("full stack behind nginx", "D-C4"),
    "imgproxy": ("imgproxy", "v--C1"),
    "imgproxy-tuned": ("imgproxy, tuned", "^--C5"),
}

path, plot, x, y, by = sys.argv[1:]
rows = sorted(json.loads(Path(path).read_text(encoding="utf-8"))["rows"], key=lambda row: row[x])
kinds = [kind for kind in TITLES if any(row["kind"] == kind for row in rows)]
pyplot.rcParams["svg.fonttype"] = "none"
figure, (panels,) = pyplot.subplots(1, len(kinds), figsize=(10, 3.4), layout="constrained", sharey=True, squeeze=False)
legend = {}
for kind, axes in zip(kinds, panels, strict=True):
    (legend["ideal"],) = axes.plot([0, 1, max(1, rows[-1][x])], [0, 1, 1], ":", color="gray")
    for system, (label, style) in LINES.items():
        if own := [row for row in rows if (row["kind"], row[by]) == (kind, system)]:
            (legend[label],) = axes.plot([row[x] for row in own], [row[y] for row in own], style)
    axes.set(title=TITLES[kind], xlabel="load ÷ capacity")
panels[0].set_ylabel("served in time ÷ capacity")
figure.legend(legend.values(), legend.keys(), loc="outside lower center", ncols=len(legend), frameon=False)
figure.savefig(plot)

"""Draws the plot of docs/reference/performance.md from the tables in bench/README.md: PAGE PLOT."""

import sys
from pathlib import Path

from matplotlib import pyplot

PICTURES = ("640x480", "1920x1280", "12mp")
MEASURES = {
    "CPU ms an image: all": "CPU ms an image",
    "images a second": "Images a second (more is better)",
    "upload to completed, idle: p50 ms": "ms from upload to completed, idle",
}
OURS, OTHERS = "#1f6fb2", "#a9a9a9"
page = Path(sys.argv[1]).read_text(encoding="utf-8")


def cell(benchmark: str, title: str, row: str, column: str) -> float:
    table = page.split(f"<!-- bench: {benchmark} -->")[1].split(f"**{title}**\n\n")[1].split("\n\n")[0]
    head, *lines = ([text.strip() for text in line.split("|")[1:-1]] for line in table.splitlines())
    return float(next(line for line in lines if line[0] == row)[head.index(column)])


figure = pyplot.figure(figsize=(11, 3.2), layout="constrained")
for number, (row, title) in enumerate(MEASURES.items(), 1):
    axes = figure.add_subplot(1, 3, number, title=title)
    for shift, system, colour in ((-0.2, "ours", OURS), (0.2, "celery", OTHERS)):
        heights = [cell("pipeline", picture, row, system) for picture in PICTURES]
        places = [place + shift for place in range(len(PICTURES))]
        axes.bar_label(axes.bar(places, heights, 0.4, color=colour, label=system), fmt="%.1f")
    axes.set_xticks(range(len(PICTURES)), PICTURES)
    axes.legend(frameon=False)
for axes in figure.axes:
    axes.margins(y=0.12)
    axes.spines[["top", "right"]].set_visible(False)
figure.savefig(sys.argv[2], dpi=90)

"""Shows what was measured, and writes it.

It writes tables as Markdown, rows as JSON, and a chart of them where matplotlib is installed.

`fill` puts the Markdown into a page of the documentation, so that its tables are what a benchmark wrote.
"""

import json
import platform
import re
import statistics
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.table import Table

from bench.installed import PLOT, Peer, run

# A place in a page: <!-- bench: NAME -->, what `fill` puts there, <!-- end -->.
PLACE = re.compile(r"(?<=<!-- bench: )([a-z-]+) -->\n.*?<!-- end -->", re.DOTALL)


def median_ratio(values: list[float], bases: list[float]) -> float:
    """Compares each turn with the one beside it, because a machine's speed drifts."""
    return statistics.median(value / base for value, base in zip(values, bases, strict=True))


def show(console: Console, out: Path, name: str, findings: list[Table | str]) -> None:
    """Tables and sentences."""
    for finding in findings:
        console.print(finding)
    out.mkdir(parents=True, exist_ok=True)
    paragraphs = [_as_markdown(finding) if isinstance(finding, Table) else finding for finding in findings]
    (out / f"{name}.md").write_text("\n\n".join(paragraphs) + "\n", encoding="utf-8")


def write_rows(out: Path, name: str, rows: list[dict[str, Any]]) -> Path:
    """Writes the rows as JSON, with the date and the machine."""
    out.mkdir(parents=True, exist_ok=True)
    path = out / f"{name}.json"
    about = {
        "benchmark": name,
        "at": datetime.now(UTC).isoformat(),
        "python": platform.python_version(),
        "machine": _machine(),
    }
    path.write_text(json.dumps(about | {"rows": rows}, indent=1) + "\n", encoding="utf-8")
    return path


def write_results(
    out: Path, name: str, rows: list[dict[str, Any]], *, x: str, y: str, by: str, chart: Peer = PLOT
) -> str:
    """Writes the rows as JSON, and a chart of them if matplotlib is installed.

    `x`, `y` and `by` are columns: for each value of `by` one series. Returns a line that names the files.
    """
    path = write_rows(out, name, rows)
    if not chart.is_installed:
        return f"{path} (no plot: scripts/bench peers installs matplotlib)"
    plot = out / f"{name}.svg"
    run(chart, path, plot, x, y, by)
    return f"{path} and {plot}"


def fill(page: Path, out: Path) -> list[str]:
    """Returns the benchmarks whose tables are in `page` now.

    If a benchmark wasn't run, its old table stays.
    """
    filled = []

    def found(place: re.Match[str]) -> str:
        name = place[1]
        if not (out / f"{name}.md").exists():
            return place[0]
        filled.append(name)
        about = json.loads((out / f"{name}.json").read_text(encoding="utf-8"))
        tables = (out / f"{name}.md").read_text(encoding="utf-8")
        return (
            f"{name} -->\n{tables}\nMeasured {about['at'][:10]} on {about['machine'].replace('(R)', '')}.\n<!-- end -->"
        )

    page.write_text(PLACE.sub(found, page.read_text(encoding="utf-8")), encoding="utf-8")
    return filled


def _as_markdown(table: Table) -> str:
    lines = [
        [str(column.header) for column in table.columns],
        ["---:" if column.justify == "right" else "---" for column in table.columns],
        *([str(cell) for cell in row] for row in zip(*(column.cells for column in table.columns), strict=True)),
    ]
    text = "\n".join("| " + " | ".join(cell.replace("|", r"\|") for cell in line) + " |" for line in lines)
    return "\n\n".join(
        [*([f"**{table.title}**"] if table.title else []), text, *([str(table.caption)] if table.caption else [])]
    )


def _machine() -> str:
    for line in (
        Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines() if Path("/proc/cpuinfo").exists() else ()
    ):
        if line.startswith("model name"):
            return line.partition(":")[2].strip()
    return platform.machine()

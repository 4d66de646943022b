"""Prints each comparison when it is measured, and then the table and the verdict."""

from pathlib import Path

from rich.console import Console
from rich.table import Table

from bench.everyday.measure import Comparison, measure
from bench.everyday.sites import System
from bench.results import show


def run(out: Path, base: str, candidate: str | None, systems: list[System], names: list[str]) -> bool:
    """Returns whether the candidate is clearly worse in any scenario."""
    out.mkdir(parents=True, exist_ok=True)  # a wrong folder must fail before the long run
    console = Console(width=160)
    latest: dict[tuple[str, System], Comparison] = {}
    judged = candidate or "this checkout"
    title = f"Each cell: {base} → {judged}"
    console.print(title)
    for row in measure(base, candidate, systems, names):
        if (row.scenario, row.system) in latest:
            console.print("Repeated, to rule out chance:")
        latest[row.scenario, row.system] = row
        console.print(" | ".join(f"{name}: {cell}" for name, cell in _cells(row).items() if cell), soft_wrap=True)
    rows = list(latest.values())
    table = Table(*_cells(rows[0]), title=title, title_justify="left")
    for row in rows:
        table.add_row(*_cells(row).values())
    worse = sum(bool(row.worse) for row in rows)
    show(
        console,
        out,
        "everyday",
        [table, f"In {worse or 'none'} of {len(rows)} rows, {judged} is clearly worse than {base}."],
    )
    return worse > 0


def _cells(row: Comparison) -> dict[str, str]:
    base = row.base
    candidate = row.candidate
    return {
        "scenario": row.scenario,
        "system": row.system,
        "failures": f"{base.failures} → {candidate.failures} of {base.sent}",
        "whole pages": f"{base.whole_pages} → {candidate.whole_pages} of {base.pages}" if base.pages else "",
        "top 8, s": f"{base.top_seconds:.1f} → {candidate.top_seconds:.1f}" if base.pages else "",
        "median, s": f"{base.median_seconds:.1f} → {candidate.median_seconds:.1f}",
        "slowest, s": f"{base.slowest_seconds:.1f} → {candidate.slowest_seconds:.1f}",
        "clearly worse": ", ".join(row.worse),
    }

"""Prints each row of a spike when it is measured, and writes the table and the plot."""

from pathlib import Path

from rich.console import Console
from rich.table import Table

from bench.installed import PLOT_SPIKE
from bench.results import show, write_results
from bench.spike.measure import Row, measure
from bench.spike.targets import Kind, System

# The printed rows and the JSON have the other figures too.
COLUMNS = "kind", "system", "load", "goodput", "median wait, s", "recovery, s", "peak MB"


def run(out: Path, cases: list[tuple[System, Kind]], multiples: list[float], seconds: float) -> None:
    console = Console(width=200)
    rows = []
    try:
        for system, kind in cases:
            for row in measure(system, kind, multiples, seconds):
                rows.append(row)
                console.print(" | ".join(f"{name}: {cell}" for name, cell in _cells(row).items()), soft_wrap=True)
    finally:
        if rows:
            table = Table(*COLUMNS, title=f"Spikes of {seconds:g} s", title_justify="left")
            for row in rows:
                table.add_row(*map(_cells(row).get, COLUMNS))
            show(console, out, "spike", [table])
            written = write_results(out, "spike", rows, x="multiple", y="goodput", by="system", chart=PLOT_SPIKE)
            console.print(f"Written: {written}")


def _cells(row: Row) -> dict[str, str]:
    return {
        "kind": row["kind"],
        "system": row["system"],
        "load": f"{row['multiple']:g} × {row['capacity']:.1f}/s",
        "goodput": _number(row["goodput"]),
        "median wait, s": _number(row["median_seconds"]),
        "recovery, s": f"{'' if row['recovered'] else 'over '}{row['recovery_seconds']:.1f}",
        "peak MB": f"{row['peak_mb']:.0f}",
        **{name.replace("_", " "): _bystander(row.get(name)) for name in ("stored", "probes", "second_account")},
        "statuses": ", ".join(f"{count} × {status}" for status, count in row["statuses"].items()),
        "log lines ÷ unserved": _number(row["log_lines_per_unserved"]),
    }


def _bystander(found: Row | None) -> str:
    return f"{found['served']}/{found['sent']} in {_number(found['median_seconds'])} s" if found else "-"


def _number(value: float | None) -> str:
    return "-" if value is None else f"{value:.2f}"

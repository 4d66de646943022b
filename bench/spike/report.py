"""Prints each row of a spike when it is measured, and writes the table and the plot."""

import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from rich.console import Console
from rich.table import Table

from bench.everyday.sites import check_out
from bench.installed import PLOT_SPIKE
from bench.results import show, write_results
from bench.spike.measure import Row, Spikes, measure
from bench.spike.targets import Kind, System

# The printed rows and the JSON have the other figures too.
COLUMNS = "kind", "system", "load", "goodput", "median wait, s", "recovery, s", "peak MB"


def run(out: Path, cases: list[tuple[System, Kind]], spikes: Spikes, base: str | None) -> None:
    console = Console(width=200)
    rows = []
    try:
        for row in _measured(cases, spikes, base):
            rows.append(row)
            console.print(" | ".join(f"{name}: {cell}" for name, cell in _cells(row).items()), soft_wrap=True)
    finally:
        if rows:
            table = Table(*COLUMNS, title=f"Spikes of {spikes.seconds:g} s", title_justify="left")
            for row in rows:
                table.add_row(*map(_cells(row).get, COLUMNS))
            show(console, out, "spike", [table])
            written = write_results(out, "spike", rows, x="multiple", y="goodput", by="system", chart=PLOT_SPIKE)
            console.print(f"Written: {written}")


def _measured(cases: list[tuple[System, Kind]], spikes: Spikes, base: str | None) -> Iterator[Row]:
    """The commit `base` gets this checkout's rates, because two measurements of a capacity differ too much."""
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        base_command = check_out(base, Path(folder, "base")) if base else None
        for system, kind in cases:
            same_rates = spikes
            for row in measure(system, kind, spikes):
                same_rates = replace(spikes, capacity=row["capacity"])
                yield row
            if base_command and system.is_ours:
                for row in measure(system, kind, same_rates, base_command):
                    yield row | {"system": f"{system} at {base}"}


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

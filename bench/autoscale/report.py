"""Runs the scenarios beside each other, and writes their table and the plot."""

import asyncio
import shutil
import tempfile
from contextlib import ExitStack
from dataclasses import asdict
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.table import Table

from bench.autoscale.chart import chart
from bench.autoscale.cluster import control_plane
from bench.autoscale.measure import measure
from bench.autoscale.metrics import external_metrics
from bench.autoscale.scenarios import SCENARIOS
from bench.autoscale.sites import Site, prepared
from bench.autoscale.verdict import Record
from bench.results import show, write_rows
from bench.running import stopped_by_signals
from bench.services import own_postgres

# Two cores suffice for so many scenarios, if their workers don't all start together.
AT_ONCE = 6
STAGGER_SECONDS = 10
PLOTTED = "ramp-paths"
Row = dict[str, Any]


def run(out: Path, names: list[str]) -> bool:
    """Returns whether every aim is met.

    Raises NotRunning.
    """
    console = Console(width=180)
    raw = out / "autoscale"
    raw.mkdir(parents=True, exist_ok=True)
    console.print(f"Each scenario writes its rows to {raw} while it runs. The logs follow at the end.")
    with stopped_by_signals(), ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        cleanup.callback(_save_logs, folder, raw / "logs")
        postgres_url = cleanup.enter_context(own_postgres(folder))
        sites = [cleanup.enter_context(prepared(folder / name, postgres_url)) for name in names]
        rows = sorted(asyncio.run(_measure_all(sites, folder, out, console)), key=lambda row: row["scenario"])
        show(console, out, "autoscale", [_table(rows)])
        console.print(f"Written: {write_rows(out, 'autoscale', rows)}")
    return all(row["is_met"] for row in rows)


async def _measure_all(sites: list[Site], folder: Path, out: Path, console: Console) -> list[Row]:
    slots = asyncio.Semaphore(AT_ONCE)
    async with control_plane(folder) as cluster, external_metrics(cluster, folder) as prometheus:

        async def measure_one(site: Site, delay_seconds: int) -> Row:
            scenario = SCENARIOS[site.namespace]
            await asyncio.sleep(delay_seconds)
            async with slots:
                record = await measure(scenario, site, cluster, prometheus, out / "autoscale")
            if site.namespace == PLOTTED:
                (out / "autoscale.svg").write_text(chart(scenario, record), encoding="utf-8")
            row = _row(site.namespace, record)
            console.print(" | ".join(_cells(row)), soft_wrap=True)
            return row

        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(measure_one(site, number * STAGGER_SECONDS)) for number, site in enumerate(sites)
            ]
    return [task.result() for task in tasks]


def _row(name: str, record: Record) -> Row:
    replicas = [each.replicas for each in record.samples]
    return {"scenario": name, "workers": [replicas[0], max(replicas), replicas[-1]]} | asdict(
        SCENARIOS[name].judge(record)
    )


def _cells(row: Row) -> list[str]:
    return [
        row["scenario"],
        ", ".join(map(str, row["workers"])),
        row["aim"],
        row["figures"],
        "yes" if row["is_met"] else "no",
    ]


def _table(rows: list[Row]) -> Table:
    table = Table("scenario", "workers: first, most, last", "aim", "result", "met")
    for row in rows:
        table.add_row(*_cells(row))
    return table


def _save_logs(folder: Path, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir()
    for log in folder.rglob("*.log"):
        shutil.copy(log, target / "-".join(log.relative_to(folder).parts))

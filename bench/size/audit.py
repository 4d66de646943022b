"""What a page of the audit trail costs, with each filter and each pair, and a search for names.

A figure is the CPU time of the database and Python together, without HTTP. The account and the actor have a third of
all entries, and the picture's file name 1 %. The actor is given without its prefix, which takes four queries.
"""

import asyncio
import tempfile
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from itertools import combinations
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

from rich.console import Console
from rich.table import Column, Table
from sqlalchemy import TextClause, text

from bench.results import show, write_results
from bench.running import stopped_by_signals
from bench.services import own_database
from bench.size.backlog import QUICK_SIZES, SIZES, TIMEOUT_SECONDS, observed
from common.adapters.sql.connections.database import Database
from common.adapters.sql.schema.migrate import upgrade
from common.config.settings import load
from common.domain.accounts.audit import hash_filename, hash_key
from common.ports import Ports
from common.wiring.database import sql_stores
from gateway.audit.list_entries import audit_filter, list_entries

# PostgreSQL may change a statement's plan after five calls.
REQUESTS = 10
PAGE = 100
START = datetime(2026, 1, 1, tzinfo=UTC)
FILTERS = ("account", "actor", "target", "since", "until", "picture")
# One entry a second. Two busy accounts have a third each, and a thousand others share the rest. A target has three
# entries.
# One target in a hundred has the same file name.
_FILL = """
    INSERT INTO audit_entries (id, at, actor, actor_account, action, account, target, \
request_id, filename_hash, key_hash)
    WITH RECURSIVE numbers(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n + 1 < :count),
    named AS (SELECT n, CASE n % 3 WHEN 2 THEN 'small-' || (n % 1000) ELSE 'busy-' || (n % 3) END AS name FROM numbers)
    SELECT {id}, {at}, 'user:' || name, name, 'image.trash', name, 'image-' || (n / 3), 'request-' || n,
        CASE WHEN n / 3 % 100 = :count / 6 % 100 THEN :common ELSE {hash} END, \
CASE n WHEN 0 THEN :rare ELSE {hash} END FROM named
"""
_FILL_NAMES = text("""
    INSERT INTO names (subject, name, folded, due_at)
    WITH RECURSIVE numbers(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n + 1 < :count / 10)
    SELECT 'small-' || n, 'Person ' || n, 'person ' || n, CURRENT_TIMESTAMP FROM numbers
""")
_ON_POSTGRES = {
    "hash": "lpad(to_hex(n / 3), 32, '0')",
    "id": "CAST(lpad(to_hex(n), 32, '0') AS uuid)",
    "at": "to_timestamp(n + :start)",
}
_ON_SQLITE = {
    "hash": "printf('%032x', n / 3)",
    "id": "printf('%032x', n)",
    "at": "datetime(n + :start, 'unixepoch') || '.000000'",
}


def run(out: Path, sizes: list[int] | None, *, quick: bool) -> None:
    console = Console(width=140)
    rows = []
    table = Table(
        "CPU ms for a page", *(Column(title, justify="right") for title in ("entries", "PostgreSQL", "SQLite"))
    )
    for count in sizes or (QUICK_SIZES if quick else SIZES[-1:]):
        found = {"PostgreSQL": _on_postgres(count), "SQLite": _on_sqlite(count)}
        for case in _cases(count):
            table.add_row(case, f"{count:,}", *(f"{times[case]:.1f}" for times in found.values()))
            rows += [
                {"entries": count, "what": f"{kind}, {case}", "value": times[case]} for kind, times in found.items()
            ]
    show(console, out, "audit", [table])
    console.print(f"Written: {write_results(out, 'audit', rows, x='entries', y='value', by='what')}")


def _cases(count: int) -> dict[str, tuple[dict[str, Any], bool]]:
    """Returns each case's filters, and whether they match an entry."""
    since, until = (START + timedelta(seconds=count * share) for share in (0.25, 0.75))
    values = {"account": "busy-0", "actor": "busy-0", "target": f"image-{count // 6}", "since": since, "until": until}
    values["picture"] = "logo.png"
    groups = [names for length in range(3) for names in combinations(FILTERS, length)]
    return {" and ".join(names) or "no filter": ({name: values[name] for name in names}, True) for names in groups} | {
        "a rare picture": ({"picture": "a/rare"}, True),
        "picture and an unknown actor": ({"picture": "logo.png", "actor": "nobody"}, False),
        "names with a common beginning": ({"q": "P"}, True),
        "names with an unknown beginning": ({"q": "nobody"}, False),
        "names of 100 ids": ({"ids": [f"small-{n}" for n in range(0, count // 10, count // 1000)][:PAGE]}, True),
        "a small account": ({"account": "small-2"}, True),
        "an unknown actor": ({"actor": "nobody"}, False),
        "a busy account and another's busy actor": ({"account": "busy-0", "actor": "busy-1"}, False),
    }


def _fill(count: int, expressions: dict[str, str]) -> TextClause:
    hashes = {"common": hash_filename("logo.png"), "rare": hash_key("a/rare")}
    return text(_FILL.format(**expressions)).bindparams(count=count, start=int(START.timestamp()), **hashes)


def _on_postgres(count: int) -> dict[str, float]:
    with stopped_by_signals(), own_database(load(api_keys_only=True)) as url:
        upgrade(url)
        with observed(url) as database:
            database.forbid_parallel_queries()
            database.execute(_FILL_NAMES.bindparams(count=count))
            database.execute(_fill(count, _ON_POSTGRES))
            database.execute(text("ANALYZE audit_entries, names"))
            return _measure(url, count, lambda: database.postgres_cpu_seconds() + time.process_time())


def _on_sqlite(count: int) -> dict[str, float]:
    with stopped_by_signals(), tempfile.TemporaryDirectory(prefix="bench-") as folder:
        url = f"sqlite:///{folder}/images.db"
        upgrade(url)
        with observed(url) as database:
            database.execute(text("PRAGMA cache_size = -200000"))  # KiB, for filling only
            database.execute(_FILL_NAMES.bindparams(count=count))
            database.execute(_fill(count, _ON_SQLITE))
        return _measure(url, count, time.process_time)


def _measure(url: str, count: int, cpu_seconds: Callable[[], float]) -> dict[str, float]:
    database = Database(url, 1, TIMEOUT_SECONDS)
    times = {}
    # searches need only the stores
    ports = cast(Ports, SimpleNamespace(**vars(sql_stores(database))))
    with asyncio.Runner() as runner:
        try:
            for case, (filters, matches) in _cases(count).items():
                read = _read_names if filters.keys() & {"q", "ids"} else _read_pages
                before = cpu_seconds()
                if bool(runner.run(read(ports, filters))) != matches:
                    raise RuntimeError(f"{case} listed the wrong entries")
                times[case] = 1000 * (cpu_seconds() - before) / REQUESTS
        finally:
            runner.run(database.close())
    return times


async def _read_names(ports: Ports, filters: dict[str, Any]) -> int:
    for _ in range(REQUESTS):
        found = await (
            ports.names.find_names(filters["q"], PAGE) if "q" in filters else ports.names.names_of(filters["ids"])
        )
    return len(found)


async def _read_pages(ports: Ports, filters: dict[str, Any]) -> int:
    """Reads page after page, and begins again at the end.

    Returns the number of entries.
    """
    only = audit_filter(*(filters.get(name) for name in FILTERS))
    position = None
    total = 0
    for _ in range(REQUESTS):
        entries, position = await list_entries(ports, only, position, PAGE)
        total += len(entries)
    return total

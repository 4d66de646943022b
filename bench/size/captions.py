"""What searches and pages by date cost PostgreSQL in a large library of photos with captions."""

import asyncio
import tempfile
from functools import partial
from pathlib import Path

import httpx
from rich.console import Console
from rich.table import Column, Table
from sqlalchemy import text

from bench.results import show, write_results
from bench.running import run_command, running, stopped_by_signals
from bench.server import Figures
from bench.services import own_database
from bench.size.backlog import QUICK_SIZES, SIZES, TIMEOUT_SECONDS, Observer, bearer, observed
from bench.size.captioned_images import OLD_EVENT, PHOTOGRAPHERS, WORDS, fill
from bench.size.captioned_uploads import measure_uploads
from bench.size.library import ADD_USER, SETTINGS, median_milliseconds
from common.adapters.sql.schema.migrate import upgrade
from common.config.settings import load
from common.runtime.connections import DIRECT

_MONTH = {"taken_from": "2019-05-01", "taken_until": "2019-05-31"}
_YEAR = {"taken_from": "2019-01-01", "taken_until": "2019-12-31"}
_RARE_WORD = next(word for word in WORDS[20_000:] if len(word) == 8)
QUERIES = {
    "a common word": {"q": WORDS[10]},
    "a rare word": {"q": _RARE_WORD},
    "a rare word of six letters": {"q": next(word for word in WORDS[20_000:] if len(word) == 6)},
    "two words": {"q": f"{WORDS[300]} {WORDS[500]}"},
    "a photographer": {"q": PHOTOGRAPHERS[0]},
    "a keyword of the oldest 2 %": {"q": OLD_EVENT},
    "a word that no photo has": {"q": "zebra"},
    "two letters that no photo has": {"q": "EU"},
    "a phrase of common words that no photo has": {"q": f'"Agency {WORDS[0]}"'},
    "a common keyword, exactly": {"keyword": WORDS[10]},
    "a rare keyword, exactly": {"keyword": _RARE_WORD},
    "a keyword of the oldest 2 %, exactly": {"keyword": OLD_EVENT},
    "a photographer, exactly": {"creator": PHOTOGRAPHERS[0]},
    "a credit of two letters that no photo has": {"credit": "EU"},
    "a keyword that is only every photo's credit": {"keyword": "Agency"},
    "all by date": {"order": "taken"},
    "a month by date": _MONTH | {"order": "taken"},
    "a month, newest upload first": _MONTH,
    "a year, newest upload first": _YEAR,
    "a rare word by date": {"q": _RARE_WORD, "order": "taken"},
    "a keyword of the oldest 2 % by date": {"q": OLD_EVENT, "order": "taken"},
    "a photographer's month by date": _MONTH | {"q": PHOTOGRAPHERS[0], "order": "taken"},
}
_BYTES = {
    "bytes that the row gains": "SELECT avg(pg_column_size(embedded) + pg_column_size(taken_at)) FROM images",
    "bytes in the two indexes by date": "SELECT (pg_relation_size('images_taken') + "
    "pg_relation_size('images_owner_taken')) / count(*) FROM images",
    "bytes in the search index": "SELECT pg_total_relation_size('image_texts') / count(*) FROM images",
}


def run(out: Path, sizes: list[int] | None, *, quick: bool) -> None:
    found: dict[int, Figures] = {}
    for count in sorted(sizes or (QUICK_SIZES if quick else SIZES)):
        with stopped_by_signals(), own_database(load(api_keys_only=True)) as url:
            upgrade(url)
            asyncio.run(fill(url, count))
            found[count] = measure(url)
    write(out, found, measure_uploads(quick=quick))


def measure(url: str) -> Figures:
    """Returns PostgreSQL's CPU time for each first page, and the bytes for each image. No worker runs."""
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as folder,
        running(Path(folder), gateways=0, workers=0, api_keys_only=True, postgres_url=url, **SETTINGS) as system,
        observed(url) as database,
    ):
        headers = bearer(run_command(Path(folder), *ADD_USER, environment=system.environment))
        database.forbid_parallel_queries()
        gateway = system.start_gateway().url
        with httpx.Client(base_url=gateway, headers=headers, mounts=DIRECT, timeout=TIMEOUT_SECONDS) as http:
            return _times(http, database) | _sizes(database)


def _times(http: httpx.Client, database: Observer) -> Figures:
    requests = {what: partial(http.get, "/api/v1/images", params=query) for what, query in QUERIES.items()}
    return {
        f"{what}, CPU ms": median_milliseconds(database.postgres_cpu_seconds, request)
        for what, request in requests.items()
    }


def _sizes(database: Observer) -> Figures:
    return {what: float(database.execute(text(query)).scalar_one()) for what, query in _BYTES.items()}


def write(out: Path, found: dict[int, Figures], uploads: str) -> None:
    console = Console(width=140)
    table = Table("images", *(Column(f"{count:,}", justify="right") for count in found))
    rows = []
    for what in next(iter(found.values())):
        table.add_row(what, *(f"{each[what]:,.{0 if each[what] >= 100 else 1}f}" for each in found.values()))
        rows += [{"images": count, "what": what, "value": each[what]} for count, each in found.items()]
    show(console, out, "captions", [table, uploads])
    console.print(f"Written: {write_results(out, 'captions', rows, x='images', y='value', by='what')}")

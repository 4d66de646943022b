"""Pages by tag and key, compared with the page without a filter, for `scale`. scale_rows.py says which images have which."""

import statistics
import time
from typing import Any

from rich.table import Table

from common.adapters.sql import SqlImageStore

FILTERS: dict[str, dict[str, Any]] = {
    "no filter": {},
    "rare tag": {"tags": ["rare"]},
    "common tag": {"tags": ["common"]},
    "two tags, common and rare": {"tags": ["common", "rare"]},
    "two common tags": {"tags": ["common", "sale"]},
    "two tags that never meet": {"tags": ["common", "apart"]},
    "key": {"key": "products/7"},
}
OWNERS = {"owner": "owner-7", "admin": None}
WARM_UP = 10


async def pages(database: str, url: str, count: int, calls: int) -> list[dict[str, Any]]:
    """The filters are called in turn, so that a busy moment slows all of them alike."""
    store = SqlImageStore(url, 1, 60)
    times: dict[tuple[str, str], list[float]] = {(who, name): [] for who in OWNERS for name in FILTERS}
    found = {}
    try:
        for _ in range(WARM_UP + calls):
            for who, name in times:
                began = time.perf_counter()
                found[who, name] = len(await store.page(owner=OWNERS[who], status=None, before=None, limit=21, **FILTERS[name]))
                times[who, name].append(time.perf_counter() - began)
    finally:
        await store.close()
    medians = {case: statistics.median(seconds[WARM_UP:]) for case, seconds in times.items()}
    return [
        {
            "what": f"{database}, {who}: {name}",
            "there": f"{count:,} rows",
            "median_ms": median * 1000,
            "images": found[who, name],
            "ratio": median / medians[who, "no filter"],
        }
        for (who, name), median in medians.items()
    ]


def pages_table(rows: list[dict[str, Any]]) -> Table:
    table = Table("a page", "there are", "images", "median ms", "× no filter")
    for row in rows:
        table.add_row(row["what"], row["there"], str(row["images"]), f"{row['median_ms']:.2f}", f"{row['ratio']:.2f}")
    return table

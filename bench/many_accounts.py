"""What many accounts cost the render pool, whose processes each work for one account only.

Each pattern of accounts has a pool of its own, as a worker opens it, and they take turns.
By Zipf's law, the second busiest account sends half as many pictures as the busiest, the third a third, and so on.
Accounts that take turns are the worst case. A ratio compares with our own time for one account.
"""

import os
import statistics
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from itertools import cycle, islice, repeat
from pathlib import Path

import uvloop
from rich.console import Console
from rich.table import Column, Table

from bench import processes
from bench.accounts import ACCOUNTS, by_zipf
from bench.results import median_ratio, show, write_results
from common.config.settings import load
from common.domain.processings.processing import parse
from common.ports.renderer import Renderer, ResultBuffer
from tests.support.files.pictures import jpeg, photo
from worker.app import open_renderer

TURNS = 7
RENDERS = 100
QUICK_TURNS = 1
QUICK_RENDERS = 10
ONE = "one account"
STEPS = parse("resize:800|grayscale")


@dataclass
class Pool:
    """A render pool, and what was measured of it.

    `pids`: the processes that the pool has started. Its other processes descend from them.
    """

    renderer: Renderer
    owners: Iterator[str]
    pids: set[int]
    cpu_ms: list[float] = field(default_factory=list)
    pss_mb: float = 0


def run(out: Path, *, quick: bool) -> None:
    console = Console()
    with console.status("measuring"):
        pools = uvloop.run(_measure(*((QUICK_TURNS, QUICK_RENDERS) if quick else (TURNS, RENDERS))))
    columns = (Column(title, justify="right") for title in ("CPU ms a picture", "÷ one account's", "PSS, MB"))
    table = Table("", *columns, title="The render pool, with pictures of 640 × 480", title_justify="left")
    rows = []
    for name, pool in pools.items():
        cpu_ms = statistics.median(pool.cpu_ms)
        ratio = median_ratio(pool.cpu_ms, pools[ONE].cpu_ms)
        table.add_row(name, f"{cpu_ms:.1f}", f"{ratio:.2f}", f"{pool.pss_mb:.0f}")
        rows.append(
            {"picture": "640x480", "accounts": name, "cpu_ms": cpu_ms, "to_one_account": ratio, "pss_mb": pool.pss_mb}
        )
    show(console, out, "accounts", [table])
    console.print(f"Written: {write_results(out, 'accounts', rows, x='accounts', y='cpu_ms', by='picture')}")


async def _measure(turns: int, renders: int) -> dict[str, Pool]:
    picture = jpeg(photo(640, 480))
    names = [f"account-{number}" for number in range(ACCOUNTS)]
    patterns: dict[str, Iterator[str]] = {
        ONE: repeat(names[0]),
        f"{ACCOUNTS} accounts by Zipf's law": by_zipf(names),
        f"{ACCOUNTS} accounts in turn": cycle(names),
    }
    pools = {}
    async with AsyncExitStack() as stack:
        for name, owners in patterns.items():
            before = processes.children(os.getpid())
            renderer = await stack.enter_async_context(open_renderer(load(worker_processes=1)))
            pools[name] = Pool(renderer, owners, processes.children(os.getpid()) - before)
            await _take_turn(pools[name], picture, renders)  # warms it up
        for _ in range(turns):
            for pool in pools.values():
                pool.cpu_ms.append(await _take_turn(pool, picture, renders))
                pool.pss_mb = max(pool.pss_mb, processes.pss_bytes(*pool.pids) / 1e6)
    return pools


def _no_file() -> Path:
    raise RuntimeError("a result this small should stay in memory")


async def _take_turn(pool: Pool, picture: bytes, renders: int) -> float:
    """Returns the CPU ms of a picture, in this process and in the pool's."""
    children = processes.cpu_seconds(*pool.pids)
    own = time.process_time()
    for owner in islice(pool.owners, renders):
        await pool.renderer.render(picture, ResultBuffer(_no_file), STEPS, owner)
    own = time.process_time() - own
    processes.wait_until_idle(*pool.pids)
    return 1000 * (own + processes.cpu_seconds(*pool.pids) - children) / renders
